package main

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// reregister changes what the nodes report about themselves.
func (o *operator) reregister(change func(*state.Node)) {
	for _, n := range slices.Collect(o.n.View().Nodes()) {
		changed := *n
		change(&changed)
		o.n.Do(&state.RegisterNode{Node: changed})
	}
	o.settle()
}

func TestAdviceAfterARefusedAbandonSaysWhetherTheVolumeIsTheOnlyCopy(t *testing.T) {
	t.Parallel()
	o := newOperator(t, webWith(2, "data"))
	retained := o.volume("data-web-1")
	o.run("scale web --replicas 1")

	refusal := o.refused("volume abandon data-web-1 --confirm data-web-1")
	o.wantText(refusal, "data-web-1 is the only copy of its data")
	o.follow(refusal, "volume release")
	o.wantPhase(retained, spec.VolumeReleasing)
}

func TestAdviceToReleaseASnapshotSaysThatItIsTheOnlyCopy(t *testing.T) {
	t.Parallel()
	for name, advise := range map[string]func(*operator) string{
		"the name is taken":  func(o *operator) string { o.run(stopWeb); return o.refused(snapshotWeb) },
		"the set is deleted": func(o *operator) string { return o.run("delete sts web") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o, _ := afterSnapshot(t, webWith(1, "data"))
			part := o.n.View().Snapshots(shop, "web")[0].Stored[0]

			advice := advise(o)
			o.wantText(advice, "only copy")
			released := o.follow(advice[strings.Index(advice, "only copy"):], "volume release")
			o.wantText(released, "snapshot before is the only copy")
			o.wantPhase(part, spec.VolumeReleasing)
		})
	}
}

func TestAdviceFreesTheAddressOfADeletedSet(t *testing.T) {
	t.Parallel()
	o := newOperator(t, webWith(1, "data"))
	o.run("delete sts web")

	advice := o.run("cluster status -o wide")
	o.wantText(advice, "the only copy of its data")
	o.follow(advice, "volume release")
	if after := o.run("cluster status -o wide"); strings.Contains(after, "shop/web holds") {
		t.Errorf("got %q, want the address to be free", after)
	}
}

func TestAdviceBesideAnOlderNodeFreesTheNameOfAReleasedVolume(t *testing.T) {
	t.Parallel()
	for _, verb := range []string{"volume release", "volume undo-release"} {
		o := newOperator(t, webWith(1, "data"))
		data := o.served()
		o.n.Do(&state.RegisterNode{Node: state.Node{Name: "older", ID: "older.1", HostIP: "127.0.0.1", Machine: "m", Run: "r"}})
		o.run("node cordon older")
		o.run("scale web --replicas 0", "volume release data-web-0", "scale web --replicas 1")

		advice := o.run("explain web")
		o.wantText(advice, "data-web-0 is the only copy of its data")
		o.follow(advice[strings.Index(advice, "only copy"):], verb)
		if verb == "volume release" {
			data["data-web-0"] = o.volume("data-web-0").UID
		}
		o.wantServed(data)
	}
}

func TestAMoveOfRetainedVolumesRespectsPlacementOrWarns(t *testing.T) {
	t.Parallel()
	for rule, placement := range map[string]spec.Placement{"maxPerNode": {MaxPerNode: 1}, "onePer": {OnePer: "zone"}} {
		t.Run(rule, func(t *testing.T) {
			t.Parallel()
			o := newOperator(t, webWith(0, "data"))
			o.reregister(func(n *state.Node) { n.Labels = map[string]string{"zone": "of-" + n.Name} })
			set := webWith(2, "data")
			set.Spec.Placement = placement
			o.run(o.applying(set))
			data, taken := o.served(), o.volume("data-web-0").Node
			o.run("scale web --replicas 0")

			if moved := o.run("move web-1"); strings.Contains(moved, rule) {
				t.Errorf("got %q, want a move to the free node", moved)
			}
			free := o.volume("data-web-1").Node
			warning := o.run("move web-1 --to " + taken)
			o.wantText(warning, "with web-0, although "+rule)

			o.follow(strings.Replace(warning, "NODE", free, 1), "move")
			o.run("scale web --replicas 2")
			o.wantServed(data)

			o.run("scale web --replicas 3", "scale web --replicas 0")
			o.wantText(o.run("node drain "+taken+" --move --dry-run"), "although "+rule)
		})
	}
}

func TestChangedPathsAreAnnouncedBeforeAnOperationBegins(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(*operator) string{
		"move":    func(*operator) string { return "move web-1 --to node-3" },
		"rebuild": func(*operator) string { return "rebuild web-1 --confirm web-1" },
		"drain":   func(o *operator) string { return "node drain " + o.volume("data-web-1").Node + " --move --wait=false" },
		"retained": func(o *operator) string {
			o.run("scale web --replicas 1")
			return "move volume/data-web-1 --to node-3"
		},
		"restore": func(o *operator) string { o.run(stopWeb, snapshotWeb); return restoreWeb },
		"adoption": func(o *operator) string {
			old := o.volume("data-web-1")
			o.run("move web-1 --to node-3")
			return "volume adopt " + old.AsideName()
		},
		"adoption for a deleted set": func(o *operator) string {
			old := o.volume("data-web-1")
			o.run("move web-1 --to node-3", "delete sts web")
			return "volume adopt " + old.AsideName()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := newOperator(t, webWith(2, "data"))
			command := prepare(o)
			o.reregister(func(n *state.Node) { n.NoMounts = true })
			before := o.volume("data-web-1")

			o.wantText(o.run(command+" --dry-run"), "at new paths")
			if after := o.volume("data-web-1"); after.UID != before.UID {
				t.Errorf("the dry run replaced volume %s with %s", before.UID, after.UID)
			}

			addr := serveThrough(t, o.n, refusingChanges)
			r := call(t, t.Context(), o.n, "", append([]string{"--addr", addr, "--request-timeout", "5m", "-n", shop}, strings.Fields(command)...)...)
			o.wantText(r.stderr, "at new paths")
		})
	}
}

// refusingChanges serves only reads and dry runs, so a command can print only what it knows beforehand.
func refusingChanges(daemon http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet && !r.URL.Query().Has("dryRun") {
			r.URL.Path = "/v1/refused"
		}
		servertest.Trusting(daemon).ServeHTTP(w, r)
	})
}
