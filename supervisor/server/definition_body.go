package server

import (
	"bytes"
	"cmp"
	"encoding/json"
	"io"
	"net/http"

	"supd/supervisor/core/template"
	"supd/supervisor/spec"
)

// itemsPerMiB bounds the items of all lists in each MiB of a request with definitions, and in any shorter one. Three
// bytes of JSON can stand for an item that takes hundreds in memory.
const itemsPerMiB = 70_000

// decodeDefinitions is decode for a body with definitions. It returns the checker for their templates, whose budget
// depends on the size of the body.
func decodeDefinitions(r *http.Request, out any) (*template.Checker, error) {
	b, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	if n, most := listItems(b), template.Allowance(itemsPerMiB, len(b)); n > most {
		return nil, spec.Errorf(spec.CodeInvalid,
			"invalid request body: it contains %d list items, and the limit for a request of this size is %d. Apply fewer definitions at a time",
			n, most)
	}
	if err := decodeText(b, out, (*json.Decoder).DisallowUnknownFields); err != nil {
		return nil, cmp.Or(otherFormat(b, out), err)
	}
	return template.NewChecker(len(b)), nil
}

// otherFormat explains why a body could not be decoded into out, if it has a format that only supctl reads. Otherwise it returns nil.
func otherFormat(body []byte, out any) error {
	advice := "The API accepts only native definitions in JSON. To convert HCL, YAML or a Kubernetes manifest, run: supctl convert -f FILE -o json"
	if _, ok := out.(*spec.Secret); ok { // supctl convert skips secrets
		advice = `Send the values as {"data": {"KEY": "BASE64"}}. To store a Kubernetes Secret, run: supctl apply -f FILE`
	}
	if body = bytes.TrimSpace(body); len(body) > 0 && body[0] != '{' {
		return spec.Errorf(spec.CodeInvalid, "invalid request body: the body is not a JSON object. %s", advice)
	}
	var head struct{ APIVersion string }
	if json.Unmarshal(body, &head) == nil && head.APIVersion != "" && head.APIVersion != spec.APIVersion {
		return spec.Errorf(spec.CodeInvalid, "invalid request body: apiVersion %.40q is not supported. %s", head.APIVersion, advice)
	}
	return nil
}

// listItems counts the items of all lists in a JSON text. An empty list counts as one.
func listItems(text []byte) (n int) {
	var open []byte
	quoted := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case quoted && c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '[':
			open = append(open, c)
			n++
		case c == '{':
			open = append(open, c)
		case len(open) == 0:
		case c == ']' || c == '}':
			open = open[:len(open)-1]
		case c == ',' && open[len(open)-1] == '[':
			n++
		}
	}
	return n
}
