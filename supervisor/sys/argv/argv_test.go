package argv_test

import (
	"encoding/json"
	"slices"
	"testing"

	"supd/supervisor/sys/argv"
)

func TestJSON(t *testing.T) {
	t.Parallel()
	for text, list := range map[string]argv.List{`null`: nil, `["ls","é",""]`: {"ls", "é", ""}, `["ls",{"base64":"buk="}]`: {"ls", "n\xe9"}} {
		if b, err := json.Marshal(list); err != nil || string(b) != text {
			t.Errorf("%q is written %s, %v; want %s", list, b, err, text)
		}
		var got argv.List
		if err := json.Unmarshal([]byte(text), &got); err != nil || !slices.Equal(got, list) {
			t.Errorf("%s is read as %q, %v; want %q", text, got, err, list)
		}
	}
	for _, text := range []string{`"ls"`, `[1]`, `[{}]`, `[{"base64":"!"}]`} {
		if json.Unmarshal([]byte(text), new(argv.List)) == nil {
			t.Errorf("%s was accepted, want an error", text)
		}
	}
}
