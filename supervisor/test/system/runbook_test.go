package system

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"supd/supervisor/sys/build"
	"supd/supervisor/test/manualtest"
	"supd/supervisor/test/waittest"
)

// runbook is a page whose commands are typed on the hosts, and whose output is compared with the real output.
type runbook struct {
	h       *manualHosts
	page    string
	printed map[string]string // the IDs and the join token that commands have printed, by name
}

func (h *manualHosts) runbook(page string) *runbook {
	return &runbook{h: h, page: page, printed: map[string]string{}}
}

// blocks returns the code blocks of a section, and fails unless there are n.
func (r *runbook) blocks(heading string, n int) []manualtest.Block {
	r.h.t.Helper()
	blocks := slices.DeleteFunc(manualtest.Blocks(r.h.t, "../../../configs/docs/"+r.page), func(b manualtest.Block) bool { return b.Heading != heading })
	if len(blocks) != n {
		r.h.t.Fatalf("%s has %d blocks in section %q, but this test expects %d", r.page, len(blocks), heading, n)
	}
	return blocks
}

// follow types the blocks of a section, each on its host.
func (r *runbook) follow(heading string, hosts ...int) {
	r.h.t.Helper()
	for i, b := range r.blocks(heading, len(hosts)) {
		r.enter(hosts[i], b)
	}
}

// readOnlyCommand matches the commands that a reader repeats until the cluster reaches the state that the page shows.
var readOnlyCommand = regexp.MustCompile(`^(supctl (status|get|explain|volume list|cluster status)\b|journalctl |supd recover$)`)

// enter types a block on host n, after replacing the given pairs of old and new text. The set web stands in for pg.
func (r *runbook) enter(n int, b manualtest.Block, replacements ...string) {
	r.h.t.Helper()
	b.Text = inRunbook(strings.NewReplacer(replacements...).Replace(b.Text))
	for _, c := range b.ForSet("web").Typed() {
		command := r.fillIn(c.Command)
		if readOnlyCommand.MatchString(command) {
			waittest.Until(r.h.t, fmt.Sprintf("%s:%d: %s", b.Page, b.Line, command), func() error {
				out, err := r.h.lab.Command(n, "sh", "-c", command).CombinedOutput()
				r.learn(string(out))
				if missing := missingLines(c, string(out)); err != nil || missing != nil {
					return errors.Join(err, fmt.Errorf("missing lines %q in\n%s", missing, out))
				}
				return nil
			})
			continue
		}
		c.Command = command
		r.learn(r.h.typeCommand(n, b, c, missingLines))
	}
}

var (
	suffixedName = regexp.MustCompile(`\b(h\d|data-web-\d)\.[0-9a-f]{8}\b`) // a node's ID or an abandoned volume
	printedToken = regexp.MustCompile(`supd-join-v\S+`)
)

// learn records the values that a reader would copy from out into later commands.
func (r *runbook) learn(out string) {
	for _, m := range suffixedName.FindAllStringSubmatch(out, -1) {
		r.printed[m[1]] = m[0]
	}
	if token := printedToken.FindString(out); token != "" {
		r.printed["TOKEN"] = token
	}
}

// fillIn replaces the example values in a command with those that earlier commands have printed.
func (r *runbook) fillIn(command string) string {
	r.h.t.Helper()
	command = suffixedName.ReplaceAllStringFunc(command, func(shown string) string {
		name, _, _ := strings.Cut(shown, ".")
		if r.printed[name] == "" {
			r.h.t.Fatalf("%s: no earlier command has printed the value for %s", r.page, shown)
		}
		return r.printed[name]
	})
	return strings.Replace(command, "TOKEN", r.printed["TOKEN"], 1)
}

// manualVersion is the version of supd that the manual shows in file names and output.
var manualVersion = build.Version()

// inRunbook replaces a page's node names and addresses with those of the lab, and accepts any version of supd.
func inRunbook(text string) string {
	return strings.NewReplacer("node-", "h", "10.0.0.8", "10.77.0.4", " "+manualVersion+" ", " ... ").Replace(inLab.Replace(text))
}

// varyingValue matches the parts of the output that differ between runs. Names, counts and states must match exactly.
var varyingValue = regexp.MustCompile(strings.Join([]string{
	`\b[0-9a-f]{8,}\b`,                 // IDs
	`\d{4}-\d\d-\d\d`,                  // dates
	`\d+(:\d+)+`,                       // times and log positions
	`\b(\d+[smhd])+\b`,                 // ages
	`(index|seen:) \d+|\d+ bytes`,      // log indexes, terms and file sizes
	`(leader,)?voter\b`,                // any voter can be the leader
	`h\d, h\d, h\d|voters h\d and h\d`, // voters are listed in the order in which they joined
}, "|"))

// missingLines returns the lines that the page shows below c and that out lacks, ignoring varying values.
func missingLines(c manualtest.Typed, out string) []string {
	shown := varyingValue.ReplaceAllString(strings.Join(c.Output, "\n"), "#")
	if shown == "" {
		return nil
	}
	c.Output = strings.Split(shown, "\n")
	return c.Missing(varyingValue.ReplaceAllString(out, "#"))
}
