package definition

import (
	"fmt"
	"strings"
	"testing"
)

func TestEmptyValuesThatSelectTheWidestBehaviorAreReported(t *testing.T) {
	t.Parallel()
	const (
		service  = "service \"db\" {\naddress = \"auto\"\nallow = %s\nport \"sql\" { port = 5432 }\n}\n"
		set      = "statefulset \"db\" {\nvolume \"data\" {}\nprocess \"main\" { image = \"postgres\" }\n%s\n}\n"
		restore  = "restore {\nfrom = \"/srv\"\nset = \"old\"\ntime = %s\n}"
		yamlSpec = "{volumes: [{name: data}], processes: [{name: main, image: postgres}], restore: {from: /srv, set: old, time: }}"
	)
	for _, c := range []struct{ file, text, want string }{
		{"a.hcl", fmt.Sprintf(service, "[]"), "admits all private addresses"},
		{"a.hcl", fmt.Sprintf(service, `["cluster"]`), ""},
		{"a.hcl", fmt.Sprintf(service, "null"), ""},
		{"a.hcl", fmt.Sprintf(set, "network { allow = [] }"), "the members accept all clients"},
		{"a.hcl", fmt.Sprintf(set, "access = []"), "admits every role that has a password"},
		{"a.hcl", fmt.Sprintf(set, `network { allow = ["cluster"] }`), ""},
		{"a.hcl", fmt.Sprintf(set, fmt.Sprintf(restore, `""`)), "the end of the archive"},
		{"a.hcl", fmt.Sprintf(set, fmt.Sprintf(restore, "null")), ""},
		{"a.hcl", fmt.Sprintf(set, "archive {\nto = \"/srv\"\nsecret = \"\"\n}"), "not be encrypted"},
		{"a.yaml", "apiVersion: supd/v1\nkind: StatefulSet\nmetadata: {name: db}\nspec: " + yamlSpec, "the end of the archive"},
	} {
		_, diags := Decode([]Source{{Name: c.file, Data: []byte(c.text)}})
		got := fmt.Sprint(diags)
		wantsError := c.want == "the end of the archive" || c.want == "not be encrypted"
		if HasErrors(diags) != wantsError || !strings.Contains(got, c.want) || strings.Contains(got, "is empty") != (c.want != "") {
			t.Errorf("%s: got %s, want %q, as an error: %v", c.text, got, c.want, wantsError)
		}
	}
}
