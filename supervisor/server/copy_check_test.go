package server_test

import (
	"context"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/client"
	"supd/supervisor/server"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// fixedCopier answers every check in the same way.
type fixedCopier struct {
	server.Copier
	check api.CopyCheck
}

func (f fixedCopier) Check(context.Context, api.CopyQuestion) (api.CopyCheck, error) {
	return f.check, nil
}

// stoppedWithSnapshot returns a cluster in which two stopped members share a node, which answers every check with check.
func stoppedWithSnapshot(t *testing.T, check api.CopyCheck) (*servertest.Node, *client.Client) {
	t.Helper()
	n := servertest.New("node-1")
	n.Form(1)
	n.Put(servertest.Web(2))
	n.Settle()
	n.Advance(time.Minute)
	n.Settle()
	n.Do(&state.SetStopped{Namespace: spec.DefaultNS, Set: "web", Stopped: true})
	n.Settle()
	n.Do(&state.BeginSnapshot{Namespace: spec.DefaultNS, Set: "web", Name: "old", Operation: "old"})
	finishPass(n)

	options := n.Options()
	options.Copier = fixedCopier{check: check}
	listener := httptest.NewServer(servertest.Trusting(server.New(options).Handler()))
	t.Cleanup(listener.Close)
	c, err := client.New(listener.URL, client.Options{RequestTimeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return n, c
}

// dryRunCopies tries a snapshot and a restore of two members that share a node.
func dryRunCopies(t *testing.T, check api.CopyCheck, judge func(client.Written, error)) {
	t.Helper()
	_, c := stoppedWithSnapshot(t, check)

	dry := client.WriteOptions{DryRun: true}
	_, res, err := c.SnapshotVolumes(t.Context(), spec.DefaultNS, "web", client.SetCopyRequest{Snapshot: "new", Copy: true}, dry)
	judge(res, err)
	_, res, err = c.RestoreVolumes(t.Context(), spec.DefaultNS, "web", client.SetCopyRequest{Snapshot: "old", Copy: true}, dry)
	judge(res, err)
}

func TestCopiesOnOneDiskMustFitTogether(t *testing.T) {
	t.Parallel()
	for needed, fits := range map[int64]bool{0: true, 50: true, 51: false} {
		check := api.CopyCheck{Bytes: 80, Free: 110, Disk: api.CopyDisk{ID: "disk", Needed: needed, Available: 100}}
		dryRunCopies(t, check, func(_ client.Written, err error) {
			if (err == nil) != fits || (err != nil && !strings.Contains(err.Error(), "102 B together")) {
				t.Errorf("two copies of %d bytes: got %v, want fits=%t", needed, err, fits)
			}
		})
	}
}

func TestIncompleteCheckOfACopyIsReported(t *testing.T) {
	t.Parallel()
	for coverage, want := range map[api.CopyCoverage]string{api.CheckedSome: "too many files", api.CheckedByOlderNode: "older supd"} {
		dryRunCopies(t, api.CopyCheck{Coverage: coverage}, func(res client.Written, err error) {
			if err != nil || !strings.Contains(strings.Join(res.Warnings, "\n"), want) {
				t.Errorf("got the warnings %q and %v, want %q", res.Warnings, err, want)
			}
		})
	}
}

func TestOutsideDataIsAcceptedBesideAnOlderNode(t *testing.T) {
	t.Parallel()
	n, c := stoppedWithSnapshot(t, api.CopyCheck{Coverage: api.CheckedAll, LeftOut: []string{"/srv/logs"}})
	older := state.Node{Name: "older", ID: "older.1", HostIP: "127.0.0.1", Machine: "m", Run: "r", Level: state.OwnLevel()}
	older.Level.Fields = state.FirstFields + slices.Index(state.Fields(), "BeginSnapshot acceptOutside")
	n.Do(&state.RegisterNode{Node: older})

	begin := func(request client.SetCopyRequest) (res client.Written, err error) {
		if request.Confirm == "" {
			_, res, err = c.SnapshotVolumes(t.Context(), spec.DefaultNS, "web", request, client.WriteOptions{})
		} else {
			_, res, err = c.RestoreVolumes(t.Context(), spec.DefaultNS, "web", request, client.WriteOptions{})
		}
		return res, err
	}
	for _, request := range []client.SetCopyRequest{{Snapshot: "new"}, {Snapshot: "old", Confirm: "web"}} {
		_, err := begin(request)
		wantText(t, fmt.Sprint(err), "--accept-outside /srv/logs")

		request.Accept = &client.CopyAcceptance{Outside: []string{"/srv"}}
		res, err := begin(request)
		if err != nil {
			t.Fatal(err)
		}
		wantText(t, strings.Join(res.Warnings, "\n"), "does not include /srv/logs")
		finishPass(n)
	}
}
