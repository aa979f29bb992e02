package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/ideal"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// reportCopies makes the nodes report the same event for all copies.
func reportCopies(n *servertest.Node, event, reason, message string) {
	for _, vol := range slices.Collect(n.View().Copies()) {
		r, _ := ideal.CopyEvent(n.View(), vol, "/copy")
		r.Event, r.Reason, r.Message = event, reason, message
		n.Do(ideal.Report(n.View().Node(vol.Node), r))
	}
	n.Settle()
}

// stoppedWeb returns a stopped set of three members whose nodes copy nothing until reportCopies.
func stoppedWeb() *servertest.Node {
	n := threeOfWeb()
	n.Do(&state.SetStopped{Namespace: spec.DefaultNS, Set: "web", Stopped: true})
	n.Settle()
	for node := range n.View().Nodes() {
		n.Sleep(node.Name, true)
	}
	return n
}

var copySuffix = regexp.MustCompile(`(data-web-\d)\.[0-9a-f]{8}`)

func TestVolumeSnapshotOutput(t *testing.T) {
	t.Parallel()
	n := stoppedWeb()
	var out strings.Builder
	run := func(lines string) { out.WriteString(typeLines(t, n, "FILE", lines)) }
	run(`volume snapshot web
		volume snapshot wbe --name before
		volume snapshot web --cancel
		volume snapshots
		volume snapshot web --name before --dry-run
		volume snapshot web --name before --wait=false
		volume snapshot web --name before --wait=false
		volume snapshot web --name other
		volume restore web --cancel
		volume release --snapshot before web
		volume snapshots web
		status
		explain web`)
	reportCopies(n, state.VolumeCopied, "", "")
	n.Advance(2 * time.Hour)
	run(`volume snapshots -A
		volume restore web --snapshot befor --confirm web
		volume restore web --snapshot before --dry-run
		volume restore web --snapshot before
		volume restore web --snapshot before --confirm db
		volume restore web --snapshot before --confirm web --wait=false
		volume restore web --cancel
		volume restore web --snapshot before --confirm web --wait=false`)
	reportCopies(n, state.VolumeTrouble, spec.ReasonCopyInterrupted, "the keeper is not responding")
	run("status")
	reportCopies(n, state.VolumeCopyFailed, spec.ReasonCopyFailed, "the disk is full")
	run(`status
		volume undo-release --snapshot before web
		volume release --snapshot before web --now
		volume release --snapshot before web`)
	for node := range n.View().Nodes() {
		n.Sleep(node.Name, false)
	}
	run(`volume snapshots
		volume undo-release --snapshot before web`)
	kept := n.View().Snapshots(spec.DefaultNS, "web")[0].Stored[0].Name()
	run("explain volume/" + kept + "\nvolume release " + kept + "\nvolume snapshots\ndelete sts web")
	golden(t, "output/volume-snapshot.txt", copySuffix.ReplaceAllString(out.String(), "$1.UID8"))
}

func TestStartWarnsThatItCancelsARestore(t *testing.T) {
	t.Parallel()
	n := stoppedWeb()
	typeLines(t, n, "FILE", "volume snapshot web --name before --wait=false")
	reportCopies(n, state.VolumeCopied, "", "")
	out := typeLines(t, n, "FILE", "volume restore web --snapshot before --confirm web --wait=false\nstart web --wait=false")
	if !strings.Contains(out, "warning: this start cancels the restore of snapshot before") {
		t.Errorf("the start printed no warning:\n%s", out)
	}
}

func TestSnapshotWaitsForItsOutcome(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		event, says string
		status      int
	}{
		{state.VolumeCopied, "snapshot before is complete (3 volumes)", exitOK},
		{state.VolumeCopyFailed, "snapshot before failed, and the set's volumes are unchanged. Cause: the disk is full", exitFailed},
	} {
		t.Run(c.event, func(t *testing.T) {
			t.Parallel()
			n := stoppedWeb()
			addr, begun, done := serve(t, n), n.Changed(), make(chan result, 1)
			go func() {
				done <- call(t, t.Context(), n, "", "--addr", addr, "--request-timeout", "5m", "volume", "snapshot", "web", "--name", "before")
			}()
			select {
			case <-begun:
			case r := <-done:
				t.Fatalf("the command returned before the snapshot began: %+v", r)
			}
			reportCopies(n, c.event, spec.ReasonCopyFailed, "the disk is full")
			if r := <-done; r.status != c.status || !strings.Contains(r.stdout+r.stderr, c.says) {
				t.Errorf("got %+v, want status %d and %q", r, c.status, c.says)
			}
		})
	}
}

func TestSnapshotIsRefusedWhileANodeIsTooOld(t *testing.T) {
	t.Parallel()
	n := stoppedWeb()
	n.Do(&state.RegisterNode{Node: state.Node{Name: "old", ID: "old.00000009", HostIP: "127.0.0.1", Machine: "m", Run: "r", Version: "9afc05b"}})
	out := typeLines(t, n, "FILE", "volume snapshot web --name before --dry-run\nvolume snapshot web --name before")
	if strings.Count(out, "node old (supd 9afc05b) does not support") != 2 || n.View().SetCopyOf(spec.DefaultNS, "web") != nil {
		t.Errorf("want two refusals that name the old node:\n%s", out)
	}
}
