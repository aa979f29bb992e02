package definition

import (
	"reflect"
	"regexp"
	"strings"
	"testing"

	"supd/supervisor/spec"
)

// TestEveryFieldShowsItsForm gives each field a value of the wrong shape, and then the example from its error.
func TestEveryFieldShowsItsForm(t *testing.T) {
	t.Parallel()
	seen := map[reflect.Type]bool{}
	var walk func(typ reflect.Type, inHCL, inYAML string)
	walk = func(typ reflect.Type, inHCL, inYAML string) {
		for _, f := range fields(typ) {
			wrong := "[]"
			if isComposite(elem(f.typ)) {
				wrong = "7"
			}
			checkExample(t, "a.hcl", inHCL, f.hclName+" = "+wrong)
			checkExample(t, "a.yaml", inYAML, f.name+": "+wrong)

			_, inner := typeWord(f.typ)
			if inner == nil || inner.Kind() != reflect.Struct || seen[inner] {
				continue
			}
			seen[inner] = true
			hcl, yaml := f.hclName+" {\n@\n}", f.name+": {@}"
			if f.typ.Kind() == reflect.Slice {
				hcl, yaml = f.hclName+" = [{\n@\n}]", f.name+": [{@}]"
			}
			if block, _, ok := blockName(f.name); ok {
				checkExample(t, "a.hcl", inHCL, block+" = 7")
				hcl = block + " \"a\" {\n@\n}"
			}
			walk(inner, strings.Replace(inHCL, "@", hcl, 1), strings.Replace(inYAML, "@", yaml, 1))
		}
	}
	for name, root := range rootBlocks {
		walk(root.spec, name+" \"a\" {\n@\n}", "apiVersion: "+spec.APIVersion+"\nkind: "+root.kind+"\nmetadata: {name: a}\nspec: {@}")
	}
}

// checkExample puts a wrong field in place of the @ of a document.
func checkExample(t *testing.T, file, document, wrong string) {
	t.Helper()
	parse := func(field string) (definitions int, messages string) {
		defs, diags := Parse([]Source{{Name: file, Data: []byte(strings.Replace(document, "@", field, 1))}})
		for _, d := range diags {
			messages += d.Message + "\n"
		}
		return len(defs), messages
	}

	_, messages := parse(wrong)
	if isLabel := strings.Contains(messages, "specified more than once"); isLabel {
		return
	}
	_, example, ok := strings.Cut(strings.ReplaceAll(messages, "For example: ", "Write it as: "), "Write it as: ")
	if !ok {
		t.Errorf("%s in %q: got %q, want an example", wrong, document, messages)
		return
	}
	example, _, _ = strings.Cut(example, "\n")
	if n, messages := parse(example); n != 1 || wrongForm.MatchString(messages) {
		t.Errorf("the example %s in %q: got %q, want its form to be accepted", example, document, messages)
	}
}

var wrongForm = regexp.MustCompile(`Write it as|For example: |Put the value in quotes|unknown (field|attribute|block)`)
