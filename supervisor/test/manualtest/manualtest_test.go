package manualtest

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const root = "../../.."

var (
	links    = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	headings = regexp.MustCompile(`(?m)^#+ (.+)$`)
)

// designPages returns the pages for contributors.
func designPages(t *testing.T) (pages []string) {
	t.Helper()
	for _, pattern := range []string{
		"*/DESIGN.md", "*/*/DESIGN.md", "raftstore/state/*.md", "supervisor/CONTRIBUTING.md", "supervisor/control/FENCING.md", "supervisor/*/*/*.md",
	} {
		found, err := filepath.Glob(filepath.Join(root, pattern))
		if err != nil {
			t.Fatal(err)
		}
		pages = append(pages, found...)
	}
	return pages
}

// Each link in the manual and in the contributors' pages leads to an existing file and heading.
func TestLinks(t *testing.T) {
	t.Parallel()
	anchors := map[string][]string{} // by page
	for _, page := range append(Pages(t, root), designPages(t)...) {
		for _, m := range links.FindAllStringSubmatch(prose(t, page), -1) {
			if strings.Contains(m[1], "://") {
				continue
			}
			target, anchor, _ := strings.Cut(m[1], "#")
			path := page
			if target != "" {
				path = filepath.Join(filepath.Dir(page), target)
			}
			if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
				t.Errorf("%s: %s does not exist", page, m[1])
				continue
			}
			if anchor == "" {
				continue
			}
			if _, known := anchors[path]; !known {
				anchors[path] = anchorsOf(t, path)
			}
			if !slices.Contains(anchors[path], anchor) {
				t.Errorf("%s: %s has no heading for #%s", page, path, anchor)
			}
		}
	}
}

func anchorsOf(t *testing.T, page string) (anchors []string) {
	t.Helper()
	for _, m := range headings.FindAllStringSubmatch(prose(t, page), -1) {
		anchors = append(anchors, Anchor(strings.ReplaceAll(m[1], "`", "")))
	}
	return anchors
}

// Each page of the manual is linked from another page.
func TestEveryPageIsFound(t *testing.T) {
	t.Parallel()
	found := map[string]bool{}
	for _, page := range Pages(t, root) {
		for _, m := range links.FindAllStringSubmatch(prose(t, page), -1) {
			target, _, _ := strings.Cut(m[1], "#")
			if path := filepath.Join(filepath.Dir(page), target); path != page {
				found[path] = true
			}
		}
	}
	pages, err := filepath.Glob(filepath.Join(root, "configs/docs/*/*.md"))
	if err != nil || len(pages) == 0 {
		t.Fatalf("no pages: %v", err)
	}
	for _, page := range pages {
		if !found[page] {
			t.Errorf("no page leads to %s: list it in configs/docs/README.md", page)
		}
	}
}

func TestShellCommands(t *testing.T) {
	t.Parallel()
	for in, want := range map[string][][]string{
		`supctl get m web-0 -o 'jsonpath={.status.x}'`: {{"supctl", "get", "m", "web-0", "-o", "jsonpath={.status.x}"}},
		`rm "$(supctl get vol a)/ready"; echo $?`:      {{"supctl", "get", "vol", "a"}, {"rm", "VALUE/ready"}, {"echo", "$?"}},
		`supctl auth create ci > ci.token  # once`:     {{"supctl", "auth", "create", "ci"}},
		`supctl wait a && supctl scale a --wait &`:     {{"supctl", "wait", "a"}, {"supctl", "scale", "a", "--wait"}},
	} {
		if got := shellCommands(in); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %q, want %q", in, got, want)
		}
	}
}
