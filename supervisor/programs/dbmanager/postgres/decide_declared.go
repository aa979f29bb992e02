package postgres

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"supd/supervisor/programs/dbmanager/wire"
	"supd/supervisor/sys/xslices"
)

var (
	settingName = regexp.MustCompile(`^[a-z_][a-z0-9_]*(\.[a-z_][a-z0-9_]*)?$`)
	// locationNames select files instead of values, so a trial could not vouch for them.
	locationNames = []string{"include", "include_dir", "include_if_exists", "config_file", "data_directory", "hba_file", "ident_file"}
	// assignment matches a line of a configuration file, and captures the setting's name.
	assignment = regexp.MustCompile(`^\s*([\w.]+)`)
)

// noSettings stands for the lack of settings where an empty file would mean that nothing is known.
const noSettings = "# The set no longer declares settings.\n"

// quoteSetting quotes a value for a configuration file.
func quoteSetting(value string) string {
	return "'" + strings.NewReplacer(`\`, `\\`, `'`, `''`, "\n", `\n`, "\r", `\r`).Replace(value) + "'"
}

// renderSettings returns the text of a configuration file.
func renderSettings(settings map[string]string) (string, error) {
	var text strings.Builder
	for _, spelling := range slices.Sorted(maps.Keys(settings)) {
		name, value := strings.ToLower(spelling), settings[spelling]
		switch {
		case !settingName.MatchString(name):
			return "", fmt.Errorf("%q is not the name of a setting", spelling)
		case slices.Contains(locationNames, name):
			return "", fmt.Errorf("settings cannot contain %s. Remove it", name)
		case strings.ContainsRune(value, 0):
			return "", fmt.Errorf("the value of %s contains a zero byte", name)
		}
		fmt.Fprintf(&text, "%s = %s\n", name, quoteSetting(value))
	}
	return text.String(), nil
}

// nameIn returns the setting of a line in a configuration file, or "".
func nameIn(line string) string {
	if match := assignment.FindStringSubmatch(line); match != nil {
		return strings.ToLower(match[1])
	}
	return ""
}

// namesIn returns the settings of a configuration file.
func namesIn(text string) []string {
	names := xslices.Map(slices.Collect(strings.Lines(text)), nameIn)
	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}

// withoutLines returns a text without the lines that match.
func withoutLines(text string, matches func(line string) bool) string {
	return strings.Join(slices.DeleteFunc(slices.Collect(strings.Lines(text)), matches), "")
}

// withoutSettings returns a configuration file without the settings that another one has.
func withoutSettings(text, other string) string {
	names := namesIn(other)
	return withoutLines(text, func(line string) bool { return slices.Contains(names, nameIn(line)) })
}

// withoutLine returns a text without one line.
func withoutLine(text, unwanted string) string {
	return withoutLines(text, func(line string) bool { return strings.TrimSpace(line) == unwanted })
}

// withLastLine returns a text that has a line only at its end.
func withLastLine(text, line string) string {
	text = withoutLine(text, line)
	if text != "" && !strings.HasSuffix(text, "\n") {
		text += "\n"
	}
	return text + line + "\n"
}

// startHistory is what is known about the settings of earlier starts.
type startHistory struct {
	// lastGood has the settings of the last start that has succeeded.
	lastGood string
	// unconfirmed has the settings of the previous start in this run directory, unless supd has seen that server running.
	unconfirmed string
	// hasAccepted means that the latest server accepts connections, or did so until it was killed.
	hasAccepted bool
}

// failedWith reports whether these settings may be why the previous start has failed. No trial finds every such value, because the
// running server holds the memory and the ports. If the cause is another, the last good settings fail too, and these get another turn.
func (h startHistory) failedWith(settings string) bool {
	return settings == h.unconfirmed && settings != h.lastGood && !h.hasAccepted
}

// splitRaisedLimits separates a server's arguments from the limits that the entry point has raised to those of the primary.
// They follow the argument that names the configuration file of a set with failover.
func splitRaisedLimits(args []string, failoverConf string) (own, raised []string) {
	first := slices.Index(args, "config_file="+failoverConf)
	for i, arg := range args {
		name, _, _ := strings.Cut(arg, "=")
		if isRaised := first >= 0 && i > first && slices.Contains(sharedLimits, name); isRaised {
			own, raised = own[:len(own)-1], append(raised, name) // without its -c
			continue
		}
		own = append(own, arg)
	}
	return own, raised
}

// accessMark ends the lines of pg_hba.conf that enforce a set's access rules. Copies and backups of the database contain them too.
const accessMark = "# added by supd while the set declares access"

// accessBlock returns the lines that admit only the replicas and the clients of these rules over the network.
func accessBlock(access []string, hasFailover bool) string {
	var rules []string
	if hasFailover {
		rules = append(rules, replicasRule)
	}
	rules = append(rules, access...)
	rules = append(rules, "host all all all reject", "host replication all all reject")
	return strings.Join(rules, " "+accessMark+"\n") + " " + accessMark + "\n"
}

// withAccess returns pg_hba.conf with a result of accessBlock, or without one if block is empty. Only supd's own rules precede the
// block. The user's rules stay below it, where they apply only to the Unix socket.
func withAccess(text, block string, hasFailover bool) string {
	if block == "" && !strings.Contains(text, accessMark) {
		return text
	}

	var own, others strings.Builder
	for line := range strings.Lines(text) {
		switch {
		case strings.Contains(line, accessMark):
		case strings.Contains(line, tlsMark), strings.TrimSpace(line) == localRule:
			own.WriteString(strings.TrimSuffix(line, "\n") + "\n")
		default:
			others.WriteString(line)
		}
	}

	if hasFailover && !admitsReplicas(others.String()) { // the entry point would take the rule in the block for a permanent one
		others.WriteString("\n" + replicasRule + "\n")
	}
	return own.String() + block + others.String()
}

// checkRuleLines refuses a rule that would not be one line of the file.
func checkRuleLines(access []string) error {
	for i, rule := range access {
		if strings.ContainsAny(rule, "\r\n\x00") || strings.HasSuffix(rule, `\`) {
			return fmt.Errorf("access rule %d is not one line", i+1)
		}
	}
	return nil
}

var (
	// logMessage matches a line of the server's log in the C locale, and captures the severity and the message.
	logMessage = regexp.MustCompile(`(?m)\b(LOG|FATAL|PANIC|DETAIL|HINT|CONTEXT):  (.*)$`)
	// filePosition is the part of a message that refers to a generated file.
	filePosition = regexp.MustCompile(` in file "[^"]*` + trialSettings + `" line \d+`)
	// uninformative matches the messages of a trial that do not explain a failure.
	uninformative = regexp.MustCompile(`^(configuration file .* contains errors|database system is shut down|skipping missing|` +
		`starting PostgreSQL|listening on|could not load pg_hba|could not load /|hostssl record cannot match|Set "?ssl = on)`)
	ruleNumber = regexp.MustCompile(`^line (\d+) of configuration file`)
)

// trialMessages returns the server's reasons for the failure of a trial, on one line.
func trialMessages(log string) string {
	var messages []string
	var isExplained bool // whether the message to which a context belongs has been kept
	for _, match := range logMessage.FindAllStringSubmatch(log, -1) {
		severity, message := match[1], strings.TrimSuffix(filePosition.ReplaceAllString(match[2], ""), ".")
		if severity != "CONTEXT" {
			isExplained = !uninformative.MatchString(message)
		}

		rule := ruleNumber.FindStringSubmatch(message)
		switch {
		case !isExplained:
		case rule != nil:
			messages[len(messages)-1] += " in access rule " + rule[1]
		default:
			messages = append(messages, message)
		}
	}

	if len(messages) == 0 {
		return strings.Join(strings.Fields(log), " ")
	}
	return strings.Join(messages, ". ")
}

// identifier quotes a name for SQL.
func identifier(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

// loginStatement returns the statement that gives a login its declared state, or "". existing is the result of loginQuery.
func loginStatement(login wire.Login, existing Row) string {
	attributes := identifier(login.Name) + " LOGIN PASSWORD " + literal(login.Verifier)
	switch {
	case len(existing) == 0:
		return "CREATE ROLE " + attributes
	case !existing.is("rolcanlogin"), existing["rolpassword"] != login.Verifier:
		return "ALTER ROLE " + attributes
	}
	return ""
}

// databaseStatement returns the statement that gives a database its declared state, or "". existing is the result of databaseQuery.
func databaseStatement(database wire.Database, existing Row) string {
	name := identifier(database.Name)
	switch {
	case len(existing) == 0 && database.Owner == "":
		return "CREATE DATABASE " + name
	case len(existing) == 0:
		return "CREATE DATABASE " + name + " OWNER " + identifier(database.Owner)
	case database.Owner != "" && !existing.is("has_owner"):
		return "ALTER DATABASE " + name + " OWNER TO " + identifier(database.Owner)
	}
	return ""
}

// databaseHistory tells the databases that a change of the configuration declares or alters from those that it leaves alone.
type databaseHistory struct {
	// Digest identifies the latest configuration. Latest has its databases, and Previous those of the one before.
	Digest   string          `json:"digest"`
	Latest   []wire.Database `json:"latest"`
	Previous []wire.Database `json:"previous"`
}

// after returns the history of a server that has been given a configuration.
func (h databaseHistory) after(declared wire.Configuration) databaseHistory {
	digest := fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q", declared)))
	if digest == h.Digest {
		return h
	}
	return databaseHistory{Digest: digest, Latest: declared.Databases, Previous: h.Latest}
}

func (h databaseHistory) isUnchanged(database wire.Database) bool {
	return slices.ContainsFunc(h.Previous, func(other wire.Database) bool { return reflect.DeepEqual(other, database) })
}
