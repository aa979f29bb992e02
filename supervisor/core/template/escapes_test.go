package template

import (
	"testing"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
)

func TestSimpleEscapesAreReadAsHCLReadsThem(t *testing.T) {
	t.Parallel()
	if got, ok := onlySimpleEscapes("$${a%/*} {$$}"); !ok || got != "${a%/*} {$$}" {
		t.Errorf("got %q and %v for a line of a script", got, ok)
	}

	var try func(src string, parts int)
	try = func(src string, parts int) {
		if got, ok := onlySimpleEscapes(src); ok && !plain(src) {
			tokens, diags := hclsyntax.LexTemplate([]byte(src), "", hcl.InitialPos)
			if want, isText := onlyText(tokens, src); diags.HasErrors() || !isText || got != want {
				t.Fatalf("%q: got %q, want %q (text: %v, errors: %v)", src, got, want, isText, diags)
			}
		}
		if parts == 0 {
			return
		}
		for _, part := range []string{"$${", "%%{", "$", "%", "{", "}", "~", "a", "\\", "\r\n"} {
			try(src+part, parts-1)
		}
	}
	try("", 5)
}
