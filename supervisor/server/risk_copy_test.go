package server_test

import (
	"context"
	"net/http/httptest"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/client"
	"supd/supervisor/server"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// copyRiskCases are the rows of riskCases for switchovers, moves and releases.
var copyRiskCases = []riskCase{
	{"a switchover follows an edit of pg_hba.conf", api.RiskHandoverLoss, "other access rules", func(l riskLab) (riskRequest, func()) {
		l.runWithFiles("edited b", "a b", "a b")
		return l.switchOver(""), func() { l.reportFiles(0, "a b"); l.must(l.switchOver("")) }
	}},
	{"a switchover names the one replica that lacks a setting", api.RiskHandoverLoss, "web-1 has other settings", func(l riskLab) (riskRequest, func()) {
		l.runWithFiles("a altered", "a b", "a altered")
		return l.switchOver("web-1"), func() { l.must(l.switchOver("")) }
	}},
	{"a switchover names a replica on an upgraded host", api.RiskHandoverLoss, "sorts text differently", func(l riskLab) (riskRequest, func()) {
		l.must(l.applySet(servertest.Replicated()))
		l.observe(1, func(seen *state.Observation) { seen.Program.Warning = state.CollationWarning + "shop" })
		return l.switchOver("web-1"), func() { l.must(l.switchOver("web-2")) }
	}},
	{"a switchover drops a logical slot", api.RiskHandoverLoss, "would miss changes", func(l riskLab) (riskRequest, func()) {
		l.must(l.applySet(servertest.Replicated()))
		report := func(notice string) {
			l.observe(0, func(seen *state.Observation) { seen.Replication.Status.Findings.Notice = notice })
		}
		report(state.NoticeLocalSlots)
		return l.switchOver(""), func() { report(""); l.must(l.switchOver("")) }
	}},

	{"a database moves to another glibc", api.RiskLibcDiffers, "glibc 2.36, and node node-2 has 2.41", func(l riskLab) (riskRequest, func()) {
		l = l.runBesideNewerLibc()
		return l.move("node-2"), func() { l.must(l.move("node-3")) }
	}},
	{"a drain moves a database to another glibc", api.RiskLibcDiffers, "node node-2 has 2.41", func(l riskLab) (riskRequest, func()) {
		l = l.runBesideNewerLibc()
		drain := func(o client.WriteOptions) ([]client.Risk, error) {
			_, w, err := l.api.DrainMove(l.t.Context(), "node-1", client.MoveLimits{}, o)
			return w.Risks, err
		}
		return drain, func() { l.Do(&state.CordonNode{Name: "node-2", Cordon: true}); l.must(drain) }
	}},

	{"an old volume with new writes is released", api.RiskOldVolumeWritten, "was modified", func(l riskLab) (riskRequest, func()) {
		old := l.writeToOldVolume()
		release := func(o client.WriteOptions) ([]client.Risk, error) {
			_, w, err := l.api.ReleaseVolume(l.t.Context(), spec.DefaultNS, old, client.ReleaseRequest{}, o)
			return w.Risks, err
		}
		adopt := func(o client.WriteOptions) ([]client.Risk, error) {
			_, w, err := l.api.AdoptVolume(l.t.Context(), spec.DefaultNS, old, o)
			return w.Risks, err
		}
		return release, func() { l.must(adopt) }
	}},
}

// observe changes the report of a member of the set web.
func (l riskLab) observe(ordinal int, change func(*state.Observation)) {
	m := l.View().Member(spec.DefaultNS, "web", ordinal)
	seen := m.Seen
	change(&seen)
	l.See(m, seen)
}

func (l riskLab) reportFiles(ordinal int, digests string) {
	l.observe(ordinal, func(seen *state.Observation) {
		seen.Program.Notices = state.NoticeList("").With(state.FilesNotice, digests)
	})
}

// runWithFiles runs a set with failover, whose members report these digests. The first is the primary.
func (l riskLab) runWithFiles(digests ...string) {
	l.t.Helper()
	l.must(l.applySet(servertest.Replicated()))
	for ordinal, own := range digests {
		l.reportFiles(ordinal, own)
	}
}

func (l riskLab) switchOver(to string) riskRequest {
	return func(o client.WriteOptions) ([]client.Risk, error) {
		w, err := l.api.Switchover(l.t.Context(), spec.DefaultNS, "web", client.SwitchoverRequest{To: to}, o)
		return w.Risks, err
	}
}

func (l riskLab) move(to string) riskRequest {
	return func(o client.WriteOptions) ([]client.Risk, error) {
		_, w, err := l.api.MoveMember(l.t.Context(), spec.DefaultNS, "web-0", client.MoveRequest{To: to}, o)
		return w.Risks, err
	}
}

// libcCopier answers for all nodes. The databases depend on glibc 2.36, which every node but node-2 has.
type libcCopier struct{ server.Copier }

func (libcCopier) Check(_ context.Context, q api.CopyQuestion) (api.CopyCheck, error) {
	check := api.CopyCheck{Coverage: api.CheckedAll, SortingLibc: "2.36", Libc: "2.36"}
	if q.To == "node-2" {
		check.Libc = "2.41"
	}
	return check, nil
}

// runBesideNewerLibc runs a database on node-1, and returns a lab whose nodes have a libcCopier.
func (l riskLab) runBesideNewerLibc() riskLab {
	l.t.Helper()
	l.must(l.applySet(postgresSet()))

	options := l.Options()
	options.Copier = libcCopier{}
	listener := httptest.NewServer(servertest.Trusting(server.New(options).Handler()))
	l.t.Cleanup(listener.Close)
	for _, node := range []string{"node-2", "node-3"} {
		l.SetAPI(node, listener.Listener.Addr().String())
	}

	c, err := client.New(listener.URL, client.Options{RequestTimeout: time.Minute})
	if err != nil {
		l.t.Fatal(err)
	}
	l.t.Cleanup(c.Close)
	l.api = c
	return l
}

// writeToOldVolume moves a member, lets its former node report a later write, and returns the name of that volume.
func (l riskLab) writeToOldVolume() string {
	l.t.Helper()
	l.must(l.applySet(postgresSet()))
	old := l.View().Volume(spec.DefaultNS, "data-web-0")
	l.must(l.move("node-2"))
	for l.View().Member(spec.DefaultNS, "web", 0).Move != nil {
		before := l.View().Index
		finishPass(l.Node)
		if l.View().Index == before {
			l.t.Fatal("the move makes no progress")
		}
	}

	name, node := l.View().RecordOf(old).Name(), l.View().Node(old.Node)
	l.Do(&state.Report{Node: node.Name, Run: node.Run, Seq: node.Seq + 1, Volumes: []state.VolumeReport{{
		Namespace: spec.DefaultNS, Name: name, UID: old.UID,
		Event: state.VolumeTrouble, Reason: spec.ReasonOldVolumeWritten, Message: `"row" was modified after the volume was abandoned`,
	}}})
	return name
}
