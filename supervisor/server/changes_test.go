package server_test

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

const changesHead = `# What a change does to members that run

For each field of a set's definition: what becomes of the members when it is changed on a set that runs. ` + "`supctl plan -f FILE`" + ` says the same of a
whole definition before anything is done. A field stands for all that is in it. In HCL the names are written with underscores, and blocks in the singular:
` + "`update_strategy { rolling_update { max_unavailable = 2 } }`, `process \"main\" { env = {...} }`" + `.

Members are restarted, and take changed probes up, one after the other: the next when the one before has been ready for ` + "`minReady`" + ` (10 s), and never more
than ` + "`maxUnavailable`" + ` are unavailable. What is followed as it is reaches all members at once.

| field | members | |
|---|---|---|
`

// TestChanges: the manual's table of fields says what the plan of each change does.
func TestChanges(t *testing.T) {
	t.Parallel()
	const page = "../../configs/docs/concepts/changes.md"
	n := servertest.New("node-1")
	n.Form(3)
	c, _ := serve(t, n)
	for _, image := range []string{"prepare:1", "main:1"} {
		p := &spec.Program{Metadata: spec.Meta{Namespace: spec.DefaultNS, Name: image}, Spec: spec.ProgramSpec{Command: []string{"true"}}}
		if _, _, err := c.PutProgram(t.Context(), p, client.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	out := bytes.NewBufferString(changesHead)
	var fields []string
	for i, ch := range servertest.Changes("w") {
		fields = append(fields, ch.Field)
		was, is := ch.Definitions(fmt.Sprintf("set%d", i), "w")
		if _, _, err := c.PutStatefulSet(t.Context(), was, client.WriteOptions{}); err != nil {
			t.Fatalf("%s: %v", ch.Field, err)
		}
		n.Settle()
		effect := servertest.Effect(c.Preview(t.Context(), client.PreviewRequest{StatefulSet: is}, client.WriteOptions{}))
		fmt.Fprintf(out, "| `%s` | %s | %s |\n", ch.Field, effect, ch.Note)
	}
	if want := servertest.ChangedFields(); !slices.Equal(fields, want) {
		t.Errorf("changed are\n%s\nthe fields are\n%s", strings.Join(fields, "\n"), strings.Join(want, "\n"))
	}
	if *update {
		if err := os.WriteFile(page, out.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if is, err := os.ReadFile(page); err != nil || !bytes.Equal(is, out.Bytes()) {
		t.Errorf("%s is not what the plan says (go test ./supervisor/server -run TestChanges -update): %v", page, err)
	}
}
