package copier

import (
	"bytes"
	"cmp"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/keeper"
	"supd/volumes"
)

func TestQuietLinkCarriesDataAndMessages(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a, b := net.Pipe()
		source, target := openLink(t.Context(), a, "target"), openLink(t.Context(), b, "source")
		defer source.close()
		defer target.close()
		sent := bytes.Repeat([]byte("0123456789"), maxData/4)
		go func() { _ = source.receive(io.Discard, new(struct{})) }() // ends with the link
		go func() {
			time.Sleep(10 * stallLimit) // rsync computes checksums
			source.relay(bytes.NewReader(sent))
			_ = source.send(verdict{History: volumes.History{Epoch: 7}})
		}()
		var got bytes.Buffer
		var end verdict
		if err := target.receive(&got, &end); err != nil || end.History.Epoch != 7 || !bytes.Equal(got.Bytes(), sent) {
			t.Errorf("got %d of %d bytes and verdict %+v (error %v), want all bytes and epoch 7", got.Len(), len(sent), end, err)
		}
	})
}

func TestBrokenLinkIsAnInterruption(t *testing.T) {
	t.Parallel()
	for want, sent := range map[string]string{
		"node source has sent nothing for 20s": "\x01\x00\x00\x00\x09half",
		"invalid frame":                        "\x01\xff\xff\xff\xff",
	} {
		synctest.Test(t, func(t *testing.T) {
			a, b := net.Pipe()
			l := openLink(t.Context(), b, "source")
			defer l.close()
			go func() { _, _ = io.WriteString(a, sent) }() // the link may close first
			f := new(Copier).faultOf(l.receive(io.Discard, new(verdict)))
			if f == nil || f.Kind != interrupted || !strings.Contains(f.Message, want) {
				t.Errorf("got %+v, want %q", f, want)
			}
		})
	}
}

func TestOnlyStatusZeroEndsAFinalPass(t *testing.T) {
	t.Parallel()
	const ok faultKind = "ok"
	for _, x := range []struct {
		res          keeper.SessionResult
		first, final faultKind
	}{
		{keeper.SessionResult{}, ok, ok},
		{keeper.SessionResult{Code: rsyncVanished}, ok, permanent},
		{keeper.SessionResult{Code: rsyncPartial}, toolFailed, permanent},
		{keeper.SessionResult{Code: 12}, toolFailed, toolFailed},
		{keeper.SessionResult{Signal: "KILL"}, interrupted, interrupted},
		{keeper.SessionResult{Message: "the keeper is being upgraded"}, interrupted, interrupted},
	} {
		for final, want := range map[bool]faultKind{false: x.first, true: x.final} {
			err := tool{program: rsyncName, task: state.CopyTask{Final: final}}.outcome("n1", x.res, toolMessages{serious: true})
			if got := cmp.Or(new(Copier).faultOf(err), &fault{Kind: ok}); got.Kind != want {
				t.Errorf("%+v with final=%t: got %+v, want %q", x.res, final, got, want)
			}
		}
	}
}

func TestOnlyAPassBesideTheMemberToleratesChangingFiles(t *testing.T) {
	t.Parallel()
	const summary = "rsync error: some files/attrs were not transferred (see previous errors) (code 23) at main.c(1865) [generator=3.2.7]\n"
	for line, tolerated := range map[string]bool{
		`rsync: [sender] read errors mapping "/data/db-wal": No data available (61)`:   true,
		`ERROR: db-wal failed verification -- update retained.`:                        true,
		`rsync: [sender] read errors mapping "/data/db": Input/output error (5)`:       false,
		`rsync: [sender] send_files failed to open "/data/db": Permission denied (13)`: false,
	} {
		for _, final := range []bool{false, true} {
			output := readOutput(strings.NewReader(line + "\n" + summary))
			err := tool{program: rsyncName, task: state.CopyTask{Final: final}}.outcome("n1", keeper.SessionResult{Code: rsyncPartial}, output)
			if want := tolerated && !final; (err == nil) != want {
				t.Errorf("%s with final=%t: got %v, want success %t", line, final, err, want)
			}
		}
	}
}

func TestCopyLeavesTheReserveFree(t *testing.T) {
	t.Parallel()
	for _, x := range []struct {
		free, bytes int64
		fits        bool
	}{{300, 250, true}, {300, 251, false}, {50, 0, true}, {49, 0, false}} {
		if err := roomFor("n1", volumes.Space{Size: 1000, Free: x.free}, x.bytes); (err == nil) != x.fits {
			t.Errorf("%+v: got error %v, want an error only if the copy does not fit", x, err)
		}
	}
}

func TestMissingToolIsRefused(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	c := New(Options{})
	if f := c.faultOf(c.checkTool(t.Context(), rsyncName)); f == nil || f.Kind != permanent || !strings.Contains(f.Message, "rsync is not installed") {
		t.Errorf("got fault %+v, want a permanent one because rsync is not installed", f)
	}
}

func TestRateIgnoresEarlierAttempts(t *testing.T) {
	t.Parallel()
	var p progress
	began := time.Now()
	p.begin(began, 500, 1000)
	p.add(600)
	if got := p.read(began.Add(2 * time.Second)); got.Done != 1000 || got.Total != 1000 || got.Rate != 300 {
		t.Errorf("got %+v, want 1000 of 1000 bytes at a rate of 300", got)
	}
}

// laggingViews applies one more entry each time it is read.
type laggingViews struct{ index uint64 }

func (l *laggingViews) View() *state.View {
	v := state.New()
	l.index++
	v.Index = l.index
	return v
}

func (*laggingViews) Changed() <-chan struct{} {
	changed := make(chan struct{})
	close(changed)
	return changed
}

func TestCheckWaitsForTheRequestedIndex(t *testing.T) {
	t.Parallel()
	views := &laggingViews{}
	c := &Copier{opts: Options{Views: views}}
	if _, err := c.Check(t.Context(), api.CopyQuestion{Set: "db", Index: 5}); err == nil || views.index != 5 {
		t.Errorf("got %v at index %d, want a missing member at index 5", err, views.index)
	}
}
