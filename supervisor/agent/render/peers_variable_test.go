package render

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/core/template"
	"supd/supervisor/spec"
)

// A script on disk may read SUP_PEERS without the template naming it, so a large set has the variable while it fits.
func TestPeersVariableOfLargeSet(t *testing.T) {
	t.Parallel()
	const linuxLimit = 128 << 10 // for NAME=VALUE and its final zero
	name := func(ordinal int) string { return fmt.Sprintf("web-%d.web.default.svc.cluster.local", ordinal) }
	variable := func(replicas int, annotations map[string]string) string {
		set := &state.Set{Meta: spec.Meta{Namespace: "default", Name: "web", Annotations: annotations}}
		set.Spec.Replicas, set.Spec.ServiceName = &replicas, "web"
		facts := &SetFacts{Set: set, Zone: "cluster.local", Unlisted: true}
		vars := (&template.Facts{Member: template.Member{FQDN: name(0)}, Unlisted: true, DesiredPeers: facts.desiredPeers("web")}).Environment()
		if i := slices.IndexFunc(vars, func(v template.Var) bool { return v.Name == spec.PeersVariable }); i >= 0 {
			return vars[i].Name + "=" + vars[i].Value
		}
		return ""
	}
	most, want := 2, "SUP_PEERS="+name(1)
	for ; len(want)+len(","+name(most)) < linuxLimit; most++ {
		want += "," + name(most)
	}
	if got := variable(most, nil); got != want {
		t.Errorf("%d members: the variable has %d bytes, want %d", most, len(got), len(want))
	}
	if got := variable(most+1, nil); got != "" {
		t.Errorf("%d members: the variable has %d bytes, want no variable because Linux would refuse it", most+1, len(got))
	}
	if got := variable(200, nil); strings.Count(got, ",") != 198 {
		t.Errorf("200 members: got %.80s, want a list of 199 peers", got)
	}
	if got := variable(200, map[string]string{spec.AnnotationOmitPeers: "true"}); got != "" {
		t.Errorf("got %.80s for a set that has opted out, want no variable", got)
	}
}
