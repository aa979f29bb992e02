package mariadb

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"supd/supervisor/programs/dbmanager/settings"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// noValue is what the help text shows for an option that is NULL.
const noValue = "(No default value)"

// normalizeSettings writes booleans as words that options with further choices, such as event_scheduler, also accept.
func normalizeSettings(declared settings.Values) settings.Values {
	words := map[string]string{"true": "ON", "false": "OFF"}
	normalized := settings.Values{}
	for name, value := range declared {
		normalized[spec.SettingKey(name)] = cmp.Or(words[value], value)
	}
	return normalized
}

func optionsFor(values settings.Values) (options []string) {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		options = append(options, "--"+name+"="+values[name])
	}
	return options
}

// helpText is what the server prints for --verbose --help.
type helpText struct {
	// options has every option, and values those whose value the server shows.
	options map[string]bool
	values  settings.Values
}

var describedOption = regexp.MustCompile(`(?m)^  (?:-., )?--([\w-]+)`)

func parseHelp(text string) helpText {
	help := helpText{options: map[string]bool{}, values: settings.Values{}}
	descriptions, table, _ := strings.Cut(text, "\n--------")
	for _, match := range describedOption.FindAllStringSubmatch(descriptions, -1) {
		help.options[spec.SettingKey(match[1])] = true
	}

	table, _, _ = strings.Cut(table, "\n\n")
	for _, line := range strings.Split(table, "\n")[1:] {
		name, value, _ := strings.Cut(line, " ")
		help.options[spec.SettingKey(name)] = true
		help.values[spec.SettingKey(name)] = plainValue(strings.TrimLeft(value, " "))
	}
	if help.values["default_time_zone"] == noValue { // DEFAULT would be the value of the last start
		help.values["default_time_zone"] = "SYSTEM"
	}
	return help
}

var fraction = regexp.MustCompile(`^\d+\.\d+$|^[\d.]+e[+-]\d+$`)

// plainValue removes the differences between a value in the help text and in a running server.
func plainValue(value string) string {
	if number, err := strconv.ParseFloat(value, 64); err == nil && fraction.MatchString(value) {
		return strconv.FormatFloat(number, 'f', -1, 64)
	}
	return cmp.Or(map[string]string{"TRUE": "ON", "FALSE": "OFF"}[value], value)
}

var (
	logLine = regexp.MustCompile(`^(?:[\d: -]+\[(\w+)\] )?(?:Buffered \w+: )?(?:\S*(?:mariadbd|mysqld): )?(.*)`)
	// ignoredValue matches the warnings with which the server replaces a wrong value. They are in English in every locale.
	ignoredValue = regexp.MustCompile(`^option '`)
)

// complaints returns the messages about wrong options in the server's log. The exit status does not show all of them.
// Plugins print harmless lines without a severity, so those count only if the server has failed.
func complaints(log string, hasFailed bool) (messages []string) {
	for line := range strings.SplitSeq(log, "\n") {
		match := logLine.FindStringSubmatch(line)
		severity, message := match[1], strings.TrimSpace(match[2])
		isComplaint := (severity == "" && hasFailed) || severity == "ERROR" || ignoredValue.MatchString(message)
		if isComplaint && message != "" && !slices.Contains(messages, message) {
			messages = append(messages, message)
		}
	}
	return messages
}

// variablesFor returns the names that the global variable of an option can have, with the preferred one first.
func variablesFor(option string) []string {
	others := map[string][]string{
		"default_time_zone":     {"time_zone"},
		"transaction_isolation": {"tx_isolation"},
		"transaction_read_only": {"tx_read_only"},
	}
	return append([]string{option}, others[option]...)
}

var decimal = regexp.MustCompile(`^-?\d+(\.\d+)?$`)

// assignment returns the statement that gives a value from the help text to a row of SYSTEM_VARIABLES.
func assignment(variable row, value string) string {
	isNumeric := strings.Contains(variable["type"], "INT") || variable["type"] == "DOUBLE"
	switch {
	case value == noValue:
		value = "DEFAULT"
	case !isNumeric || !decimal.MatchString(value):
		value = literal(value)
	}
	return "SET GLOBAL `" + variable["name"] + "` = " + value
}

// completeFlags adds the last flags of a value, which the help text omits if they are off. current has all flags.
func completeFlags(shown, current string) string {
	flags := strings.Split(strings.ReplaceAll(current, "=on", "=off"), ",")
	if shown != "" {
		copy(flags, strings.Split(shown, ","))
	}
	return strings.Join(flags, ",")
}

// mayBeUnset reports whether a value in the help text may be that of a variable which only a real start initializes.
func mayBeUnset(shown string, variable row) bool {
	isChoice := variable["type"] == "ENUM" || variable["type"] == "SET"
	return (isChoice || shown == "0") && variable["initial"] != "" && shown != plainValue(variable["initial"])
}

// lastOption returns the value that a list of options gives a setting, or "".
func lastOption(options []string, name string) string {
	for _, option := range slices.Backward(options) {
		key, value, _ := strings.Cut(strings.TrimPrefix(option, "--"), "=")
		if strings.TrimPrefix(spec.SettingKey(key), "loose_") == name {
			return value
		}
	}
	return ""
}

// refusalOfValue takes the outcome of SET GLOBAL. The trial cannot look up names, so only an unknown one proves a value wrong.
func refusalOfValue(err error, warnings []row) error {
	switch errorNumber(err) {
	case unknownCharacterSet, unknownCollation, unknownEngine, unknownTimeZone, unknownLocale:
		return fmt.Errorf("%w: %w", settings.ErrWrongValue, err)
	}
	if warning, isAdjusted := xslices.Find(warnings, func(w row) bool { return w.number("Code") == truncatedValue }); isAdjusted {
		return errors.New(warning["Message"])
	}
	return err
}

// hasIgnored reports whether a variable lacks the value that the server has just accepted. The server rewrites lists and text, and
// resizes buffers in the background, so those prove nothing.
func hasIgnored(variable row, value string) bool {
	if value == noValue { // DEFAULT does not clear every variable
		return variable["value"] != noValue && variable["value"] != ""
	}
	isComparable := slices.Contains([]string{"BOOLEAN", "ENUM", "FLAGSET"}, variable["type"])
	return isComparable && !strings.EqualFold(plainValue(variable["value"]), value)
}
