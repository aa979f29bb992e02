package copier

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/agent/render"
	"supd/supervisor/api"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
	"supd/volumes"
)

var errNoTools = errors.New("this keeper runs no tools")

// refusingKeeper ends a pass just before its rsync would start.
type refusingKeeper struct{ Keeper }

func (refusingKeeper) Hello(context.Context) (keeper.Info, error) {
	return keeper.Info{Protocol: keeper.ToolProtocol}, nil
}

func (refusingKeeper) RunTool(context.Context, keeper.Tool, ...*os.File) (*keeper.OpenSession, error) {
	return nil, errNoTools
}

// dialOffer returns a Dial whose source makes one offer.
func dialOffer(t *testing.T, o offer) Dial {
	return func(context.Context, string, api.CopyRequest) (io.ReadWriteCloser, error) {
		ours, theirs := net.Pipe()
		source := openLink(t.Context(), theirs, "target")
		t.Cleanup(source.close)
		source.tasks.Go(func() {
			if err := source.send(o); err != nil {
				t.Errorf("cannot send the offer: %v", err)
			}
		})
		return ours, nil
	}
}

// newFinalAttempt returns the final pass of a move whose copy has one file. The source offers to compare only the changed files.
func newFinalAttempt(t *testing.T, report func(state.VolumeReport)) attempt {
	t.Helper()
	pool, err := volumes.OpenPools(volumes.Options{Dir: filepath.Join(t.TempDir(), "volumes")}, nil)
	if err != nil {
		t.Fatal(err)
	}
	c := New(Options{
		Host: render.Host{Node: "target"}, Pools: pool, Views: &laggingViews{}, Keeper: refusingKeeper{},
		Dial:   dialOffer(t, offer{Comparison: &comparison{Baseline: "first", StaleTime: 1}}),
		Report: report, Logger: slog.New(slog.DiscardHandler),
	})

	source := state.Volume{Namespace: "default", Set: "db", Template: "data", UID: "aaaaaaaa", Phase: spec.VolumeRetained}
	target := source
	target.UID, target.Phase, target.Copy = "bbbbbbbb", spec.VolumeCopying, &state.Copy{Purpose: state.ForMove}
	task := state.CopyTask{Source: &source, Target: &target, Member: source.FormerMember(), Final: true}
	a := attempt{job: &job{Copier: c}, CopyTask: task, view: state.New()}
	a.view.Cluster.ID = "cluster"

	dir, _, err := a.pool().BeginCopy(t.Context(), a.claim(), volumes.Pass{})
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir.Data, "table"), []byte(strings.Repeat("row", 4096)), 0o600); err != nil {
		t.Fatal(err)
	}
	return a
}

func TestFinalPassReportsAClockStepOnTheDestination(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath(rsyncName); err != nil {
		t.Skip("rsync is not installed")
	}
	for name, x := range map[string]struct {
		idle volumes.Moment
		want string
	}{
		"the clock was not set":           {volumes.Now(), ""},
		"the clock was set from year one": {volumes.Moment{}, "the clock of the destination node was set during the move"},
	} {
		t.Run(name, func(t *testing.T) {
			got := "no report"
			a := newFinalAttempt(t, func(r state.VolumeReport) { got = r.Forecast.Fallback })
			a.baselines.held[a.Target.UID] = heldBaseline{id: "first", idle: x.idle}

			if err := a.pull(t.Context()); !errors.Is(err, errNoTools) {
				t.Fatalf("got error %v, want %v", err, errNoTools)
			}
			if got != x.want {
				t.Errorf("the reported fallback is %q, want %q", got, x.want)
			}
		})
	}
}
