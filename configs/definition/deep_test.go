package definition_test

import (
	"fmt"
	"strings"
	"testing"

	"supd/configs/definition"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// TestDeepFiles checks that a file with very deeply nested brackets is refused and does not crash the parser.
func TestDeepFiles(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	for name, pair := range map[string][2]string{"parentheses": {"(", ")"}, "lists": {"[", "]"}, "templates": {`"${`, `}"`}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			src := "statefulset \"a\" {\n  replicas = " + strings.Repeat(pair[0], 100_000) + "1" + strings.Repeat(pair[1], 100_000) + "\n}\n"
			_, diags := definition.Parse([]definition.Source{{Name: "a.hcl", Data: []byte(src)}})
			if len(diags) != 1 || !strings.Contains(diags[0].Message, "brackets are nested more than") || diags[0].Line != 2 {
				t.Errorf("got %.300v, want one error about nesting on line 2", diags)
			}
		})
	}
}

// A long file is parsed in parts. Wherever a part ends, every block must be read and keep its line number.
func TestLargeFilesAreReadWhole(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	const block = "/* not a block:\n}\n}\nservice \"x\" {}\n*/\nprogram \"p%d\" {\n  command = [<<E\n}\n${member.name}\nE\n  ] /* }\n*/\n} # end\n"
	var src strings.Builder
	for i := range 1200 {
		fmt.Fprintf(&src, block, i)
	}
	defs, diags := definition.Parse([]definition.Source{{Name: "a.hcl", Data: []byte(src.String())}})
	if len(defs) != 1200 || len(diags) > 0 {
		t.Fatalf("got %d definitions and %.300v, want 1200 and no diagnostics", len(defs), diags)
	}
	for i, d := range defs {
		if got := d.Object.(*spec.Program).Spec.Command; d.Line != 6+13*i || len(got) != 1 || got[0] != "}\n${member.name}\n" {
			t.Fatalf("definition %d is at line %d with the command %q", i, d.Line, got)
		}
	}
	defs, diags = definition.Parse([]definition.Source{{Name: "a.hcl", Data: []byte("nothing {}\n" + src.String() + "service {")}})
	if len(defs) != 0 || len(diags) != 1 || diags[0].Line != 2+13*1200 {
		t.Errorf("with a syntax error at the end: got %d definitions and %.300v, want only an error on the last line", len(defs), diags)
	}
}
