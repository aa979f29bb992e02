package storage

import (
	"slices"
	"strconv"
	"testing"

	"supd/raftstore/state"
	"supd/volumes"
)

func poolPath(uid string) string { return "/var/lib/supd/volumes/default/data-db-0." + uid + "/data" }

var dataClaim = volumes.Claim{Namespace: "default", Name: "data-db-0"}

func TestPathsOfAVolume(t *testing.T) {
	first, second, host := poolPath("1"), poolPath("2"), poolPath("3")
	for name, c := range map[string]struct {
		evidence pathEvidence
		want     []string
	}{
		"a new volume has the host's path": {
			pathEvidence{volume: &state.Volume{}}, []string{host},
		},
		"an adopted volume takes the member's path and keeps its own": {
			pathEvidence{volume: &state.Volume{MemberPath: first, Path: host}, recorded: []string{second, host}}, []string{first, second, host},
		},
		"a snapshot keeps its path in a recreated set, whose path leads to it too": {
			pathEvidence{volume: &state.Volume{MemberPath: first}, predecessors: []*state.Volume{{Path: second}}}, []string{first, second, host},
		},
		"a new cluster uses the record in the volume's directory": {
			pathEvidence{volume: &state.Volume{Path: host}, recorded: []string{first, host}}, []string{first, host},
		},
		"a volume that c4f07b1 copied keeps its present path and regains the former ones": {
			pathEvidence{volume: &state.Volume{Path: host}, predecessors: []*state.Volume{{Path: second}}, saved: []string{first}}, []string{host, second, first},
		},
		"an empty volume takes the path of the abandoned one": {
			pathEvidence{volume: &state.Volume{}, predecessors: []*state.Volume{{MemberPath: first, Path: second}}}, []string{first, second, host},
		},
		"a volume keeps its path when the node's data directory moves": {
			pathEvidence{volume: &state.Volume{Path: "/old" + host}}, []string{"/old" + host, host},
		},
		"paths that are not this volume's are ignored": {
			pathEvidence{volume: &state.Volume{MemberPath: "/etc"}, saved: []string{
				"/var/lib/supd/volumes/default/data-db-1.1/data", "/var/lib/supd/volumes/shop/data-db-0.1/data", "/etc/default/data-db-0.1/data", "/etc/.." + first, first[1:],
			}},
			[]string{host},
		},
	} {
		c.evidence.claim, c.evidence.host = dataClaim, host
		if got := c.evidence.paths(); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestManyMovesKeepTheFirstPath(t *testing.T) {
	e := pathEvidence{volume: &state.Volume{}, claim: dataClaim}
	for move := range 2 * maxPaths {
		e.host = poolPath(strconv.Itoa(move))
		e.recorded = e.paths()
	}
	if len(e.recorded) != maxPaths || e.recorded[0] != poolPath("0") || !slices.Contains(e.recorded, e.host) {
		t.Errorf("got %q, want %d paths from the first to the host's", e.recorded, maxPaths)
	}
}
