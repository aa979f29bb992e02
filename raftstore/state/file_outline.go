package state

import "io"

// The supctl of 0.1.0 and of 0.2.0 decodes a snapshot before it saves it, and refuses fields that it does not know.
// It ignores unknown fields in the file's header, though. So a file for such a client has the real state in its header,
// and an outline as its body: the same number of objects of each kind, all empty. An older supd cannot recover from the
// outline by mistake, because it names no cluster and no node.

// fileHead is the second line of a snapshot file.
type fileHead struct {
	SnapshotMeta

	Real *realState `json:"real,omitempty"`
	// EventFacts cannot be in the body, because older versions check Hash by encoding the objects again.
	EventFacts factsBySeq `json:"eventFacts,omitzero"`
}

// realState is the state of a file whose body is only an outline.
type realState struct {
	Hash    string `json:"hash"`
	Payload []byte `json:"payload"`
}

// WriteOutlinedFile is WriteFile for a client of an earlier release. ReadFile returns the same View from either file.
func (v *View) WriteOutlinedFile(w io.Writer, meta SnapshotMeta) error {
	payload, hash, err := v.pack()
	if err != nil {
		return err
	}
	return writeFile(w, fileHead{v.describedBy(meta), &realState{hash, payload}, v.eventFacts()}, v.outline())
}

func (v *View) outline() *View {
	o := New()
	o.Index = v.Index
	o.nodes = emptied(v.nodes)
	o.sets = emptied(v.sets)
	o.volumes = emptied(v.volumes)
	o.services = emptied(v.services)
	o.programs = emptied(v.programs)
	o.revisions = emptied(v.revisions)
	for m := range v.Members("") {
		o.putMember(&Member{Namespace: m.Namespace, Set: m.Set, Ordinal: m.Ordinal})
	}
	for e := range v.Events() {
		o.setEventLog("", o.eventLogOf("").add(&Event{Seq: e.Seq}))
	}
	return o
}
