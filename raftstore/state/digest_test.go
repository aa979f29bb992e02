package state_test

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// A digest stays the same after a snapshot, and Differs names the parts that differ.
func TestDigest(t *testing.T) {
	t.Parallel()
	v := storyBefore(t)
	d := v.Digest()
	if d.Index != v.Index || d.Form == "" || d.Parts["cluster"] == "" || d.Parts["member"] == "" {
		t.Errorf("the digest is %+v, want the View's index, a form, and parts for the cluster and the members", d)
	}
	var file bytes.Buffer
	if err := v.WriteSnapshot(&file); err != nil {
		t.Fatal(err)
	}
	text := file.String()
	read := func(text string) spec.Digest {
		t.Helper()
		back, err := state.ReadSnapshot(strings.NewReader(text))
		if err != nil {
			t.Fatal(err)
		}
		return back.Digest()
	}
	if back := read(text); back.Index != d.Index || back.Form != d.Form || len(back.Differs(d)) != 0 {
		t.Errorf("after a snapshot: got the digest %+v, want %+v", back, d)
	}
	// A change to one table changes only that table's part.
	tables := slices.Collect(maps.Keys(d.Parts))
	for _, table := range tables {
		mark := `{"t":"` + table + `"`
		if table == "cluster" {
			mark = `{"t":"header"`
		}
		var lines []string
		for line := range strings.Lines(text) {
			if strings.HasPrefix(line, mark) {
				line = strings.Replace(strings.Replace(line, "2026", "2027", 1), `"default"`, `"other"`, 1)
				line = strings.Replace(strings.Replace(line, `:"n1`, `:"n9`, 1), `:"c1"`, `:"c9"`, 1)
			}
			lines = append(lines, line)
		}
		if got := read(strings.Join(lines, "")).Differs(d); !slices.Equal(got, []string{table}) {
			t.Errorf("after changing the table %s, the parts %q differ, want only that one", table, got)
		}
	}
	for _, table := range []string{"node", "set", "member", "volume", "service", "revision", "event"} {
		if !slices.Contains(tables, table) {
			t.Errorf("no part %s in %q", table, tables)
		}
	}
	if got := (spec.Digest{Parts: map[string]string{"a": "1", "b": "2"}}).Differs(spec.Digest{Parts: map[string]string{"a": "1", "c": "3"}}); !slices.Equal(got, []string{"b", "c"}) {
		t.Errorf("with parts that only one digest has: got the differences %q, want b and c", got)
	}
}

// BenchmarkDigest measures a digest of 10,000 members. Each node computes one a minute, in a separate goroutine.
func BenchmarkDigest(b *testing.B) {
	v := crowd(b, 1000, 10)
	b.ReportAllocs()
	for b.Loop() {
		v.Digest()
	}
}

// Nodes that were upgraded at different times may have stored the same change in different words.
func TestDigestIgnoresMessages(t *testing.T) {
	t.Parallel()
	v := storyBefore(t)
	v, _ = v.Apply(v.Index+1, state.Entry{At: at(100), Why: "maintenance", Cmd: &state.SetFrozen{Frozen: true}})
	var file bytes.Buffer
	if err := v.WriteSnapshot(&file); err != nil {
		t.Fatal(err)
	}
	read := func(text string) *state.View {
		t.Helper()
		back, err := state.ReadSnapshot(strings.NewReader(text))
		if err != nil {
			t.Fatal(err)
		}
		return back
	}
	for _, c := range []struct{ name, old, with string }{ // WORDS differs between the two Views
		{"an event", `"message":"`, `"message":"WORDS `},
		{"an observation", `"seen":{`, `"seen":{"message":"WORDS",`},
		{"an earlier observation", `"seen":{`, `"before":{"message":"WORDS"},"seen":{`},
		{"the outcome of a move", `"seen":{`, `"lastMove":{"failure":"WORDS"},"seen":{`},
		{"the outcome of a snapshot", `"scaledAt":`, `"lastCopy":{"failure":"WORDS"},"scaledAt":`},
		{"a freeze", `"why":"maintenance"`, `"why":"WORDS"`},
	} {
		text := strings.ReplaceAll(file.String(), c.old, c.with)
		a, b := read(text), read(strings.ReplaceAll(text, "WORDS", "other words"))
		before := a.Hash()
		if parts := a.Digest().Differs(b.Digest()); len(parts) > 0 {
			t.Errorf("with other words in %s, the parts %q differ", c.name, parts)
		}
		if before == b.Hash() {
			t.Errorf("with other words in %s, the snapshots have the same hash", c.name)
		}
		if a.Hash() != before {
			t.Errorf("Digest changed the text of %s in the View", c.name)
		}
	}
}
