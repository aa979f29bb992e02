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
	"supd/supervisor/test/waittest"
)

const changesHead = `# Effects of changing a definition

This page shows what happens to running members when you change a field in a set's definition. To preview the effect of a specific change
before you apply it, run ` + "`supctl plan -f FILE`" + `.

A change has one of four effects:

- **No restart:** Members keep running. The new value reaches all members at the same time.
- **Rolling restart:** Members restart in turn, starting with the highest ordinal.
- **Rolling probe update:** Members keep running, and switch to the new probe in turn, starting with the highest ordinal.
- **Refused:** supd rejects the definition, and nothing changes.

During a rolling restart or probe update, supd continues with the next member once the previous one has been ready for ` + "`minReady`" + ` (10 seconds
by default). It never makes more than ` + "`maxUnavailable`" + ` members unavailable.

In the following table, a nested field that is not listed has the same effect as its parent. The table uses the YAML field names. HCL uses underscores and singular
block names, as in ` + "`update_strategy { rolling_update { max_unavailable = 2 } }`" + ` and ` + "`process \"main\" { env = {...} }`" + `.

| Field | Effect | Notes |
|---|---|---|
`

// TestChanges checks that the manual's table of fields matches the plan of each change.
func TestChanges(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	const page = "../../configs/docs/reference/changes.md"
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
	for i, ch := range servertest.Changes("w", "https://files.invalid/app") {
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
		t.Errorf("the changes cover the fields\n%s\nwant\n%s", strings.Join(fields, "\n"), strings.Join(want, "\n"))
	}
	if *update {
		if err := os.WriteFile(page, out.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if is, err := os.ReadFile(page); err != nil || !bytes.Equal(is, out.Bytes()) {
		t.Errorf("%s does not match the plans (go test ./supervisor/server -run TestChanges -update): %v", page, err)
	}
}
