package manualtest

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Play describes how the blocks of a page are run. It is the file testdata/PAGE.play, which TestLabManual in package system performs
// as root on the first of three hosts. There the set web runs, and its definition is ./web.hcl. In typed commands,
// web stands in for the production guide's set pg.
//
// Below "## HEADING", each block of that section has one of these lines, in the page's order:
//
//	@type [OLD => NEW; ...]  type its commands, with a placeholder OLD replaced by shell text, and compare their output
//	@save FILE               write it to a file; a piece of HCL is put into a set that is named after the file
//	@by TEST                 that test reads it from the page and runs it
//	@skip REASON             nothing runs it
//
// The other lines prepare and check:
//
//	COMMAND                  must succeed
//	@until COMMAND           is repeated until it succeeds
//	@host N                  continue on that host, until the section ends
//	@lab ARGS                run configs/lab.sh
//	# TEXT                   is a comment
type Play struct {
	Name  string // the page's, without ".md"
	Steps []Step
}

// Step is a line of a Play.
type Step struct {
	Heading string
	Verb    string // "@type", ...; "" for a command
	Arg     string
	Block   Block // for the verbs that take one
}

// Plays returns the plays of the README and of configs/docs below root. The test fails if one does not fit its page.
func Plays(t *testing.T, root string) (plays []Play) {
	t.Helper()
	for _, page := range Pages(t, root) {
		if page != filepath.Join(root, "README.md") && !strings.HasPrefix(page, filepath.Join(root, "configs/docs")) {
			continue
		}
		name := strings.TrimSuffix(filepath.Base(page), ".md")
		if page == filepath.Join(root, "configs/docs/README.md") {
			name = "index" // the top README has the same base name
		}

		file := filepath.Join("supervisor/test/manualtest/testdata", name+".play")
		text, err := os.ReadFile(filepath.Join(root, file))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			t.Fatal(err)
		}
		steps, err := parsePlay(string(text), Blocks(t, page))
		if err != nil {
			t.Errorf("%s does not fit its page; see go doc ./supervisor/test/manualtest Play:\n%v", file, err)
		}
		plays = append(plays, Play{name, steps})
	}
	return plays
}

// parsePlay pairs the lines of a play with the blocks of its page. Printed blocks need no line.
func parsePlay(text string, blocks []Block) (steps []Step, err error) {
	blocks = slices.DeleteFunc(slices.Clone(blocks), func(b Block) bool { return b.Printed })
	var errs []error
	heading := ""
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		s := Step{Heading: heading}
		s.Verb, s.Arg, _ = strings.Cut(line, " ")
		switch s.Verb {
		case "", "#":
			continue
		case "##":
			heading = s.Arg
			continue
		case "@type", "@save", "@by", "@skip":
			i := slices.IndexFunc(blocks, func(b Block) bool { return b.Heading == heading })
			if i < 0 {
				errs = append(errs, fmt.Errorf("section %q has no block left for %q", heading, line))
				continue
			}
			s.Block = blocks[i]
			blocks = slices.Delete(blocks, i, i+1)
		case "@until", "@host", "@lab":
		default:
			s.Verb, s.Arg = "", line
		}
		if (s.Arg == "" && s.Verb != "@type") || strings.HasPrefix(s.Arg, "@") {
			errs = append(errs, fmt.Errorf("%q has an unknown verb or no argument", line))
		}
		steps = append(steps, s)
	}

	for _, b := range blocks {
		errs = append(errs, fmt.Errorf("%s:%d: no test runs this block of section %q", b.Page, b.Line, b.Heading))
	}
	return steps, errors.Join(errs...)
}
