package manualtest

import (
	"regexp"
	"strings"
	"testing"
)

// Block is a piece of code that a page shows.
type Block struct {
	Page string
	Line int    // of its first line, from 1
	Lang string // "hcl", "yaml", ...; "" for an indented one
	Text string

	Heading string // of its section, which begins with "## "; "" before the first
	Printed bool   // it is in a part that the code prints
}

// Blocks returns the code blocks of a page, which are fenced or indented by four spaces.
func Blocks(t testing.TB, page string) []Block {
	t.Helper()
	var out []Block
	var open *Block
	heading, printed := "", false
	fence, blank := "", true

	for i, line := range strings.Split(Page(t, page), "\n") {
		word := strings.TrimSpace(line)
		switch {
		case fence != "":
			if word == fence {
				fence, open = "", nil
			} else {
				open.Text += line + "\n"
			}
		case strings.HasPrefix(word, "```"):
			fence = "```"
			out = append(out, Block{Page: page, Heading: heading, Printed: printed, Line: i + 2, Lang: strings.TrimPrefix(word, "```")})
			open = &out[len(out)-1]
		case strings.HasPrefix(line, "    ") && (open != nil || blank):
			if open == nil {
				out = append(out, Block{Page: page, Heading: heading, Printed: printed, Line: i + 1})
				open = &out[len(out)-1]
			}
			open.Text += line[4:] + "\n"
		case word == "" && open != nil:
			open.Text += "\n"
		default:
			open = nil
			if h, ok := strings.CutPrefix(line, "## "); ok {
				heading = h
			}
			printed = strings.HasPrefix(line, "<!-- printed: ") || (printed && line != "<!-- end -->")
		}
		blank = word == ""
	}
	return out
}

var productionSet = regexp.MustCompile(`\bpg\b`)

// ForSet returns the block for a test in which another set, defined in SET.hcl, stands in for the production guide's.
func (b Block) ForSet(set string) Block {
	b.Text = strings.ReplaceAll(b.Text, "postgres.hcl", set+".hcl")
	b.Text = productionSet.ReplaceAllLiteralString(b.Text, set)
	return b
}

// Typed is a command of a block, and the lines that the page shows below it.
type Typed struct {
	Command string
	Output  []string // "..." stands for any text
}

// Typed returns the block's commands. If it begins with a prompt, "$ " or "# ", lines without one are output. Otherwise
// each line is a command.
func (b Block) Typed() (all []Typed) {
	prompt := func(s string) bool {
		return b.Lang != "sh" && (strings.HasPrefix(s, "$ ") || strings.HasPrefix(s, "# "))
	}
	for line := range strings.Lines(b.Text) {
		command, _, _ := strings.Cut(line, "  # ")
		switch {
		case strings.TrimSpace(line) == "":
		case prompt(line):
			all = append(all, Typed{Command: strings.TrimSpace(command[2:])})
		case prompt(b.Text):
			last := &all[len(all)-1]
			last.Output = append(last.Output, strings.TrimSpace(line))
		default:
			all = append(all, Typed{Command: strings.TrimSpace(command)})
		}
	}
	return all
}

// Missing returns the lines of c.Output that out lacks. The width of columns does not count.
func (c Typed) Missing(out string) (lines []string) {
	for _, line := range c.Output {
		want := strings.Join(strings.Fields(regexp.QuoteMeta(line)), " +")
		if !regexp.MustCompile("(?m)^ *" + strings.ReplaceAll(want, `\.\.\.`, ".*") + " *$").MatchString(out) {
			lines = append(lines, line)
		}
	}
	return lines
}

var wholeHCL = regexp.MustCompile(`(?m)^(statefulset|service|program|namespace|webhook) "`)

// File returns the block as a file. A piece of HCL is put into a set of that name, which has a volume "data". Unless the
// piece has a process, the set runs PostgreSQL. A piece with an access rule for TLS gets TLS.
func (b Block) File(set string) string {
	if b.Lang != "hcl" || wholeHCL.MatchString(b.Text) {
		return b.Text
	}
	text := b.Text
	if !strings.Contains(text, `process "`) {
		text += "process \"postgres\" { image = \"postgres\" }\n"
	}
	if strings.Contains(text, `"hostssl `) && !strings.Contains(text, "tls {") {
		text += "tls {}\n"
	}
	return "statefulset \"" + set + "\" {\nvolume \"data\" {}\n" + text + "}\n"
}

// Commands returns the commands of all blocks in a section of a page.
func Commands(t *testing.T, page, heading string) (commands []string) {
	t.Helper()
	for _, b := range Blocks(t, page) {
		if b.Heading == heading && (b.Lang == "" || b.Lang == "sh") {
			for _, c := range b.Typed() {
				commands = append(commands, c.Command)
			}
		}
	}
	if len(commands) == 0 {
		t.Fatalf("%s has no commands below %q", page, heading)
	}
	return commands
}
