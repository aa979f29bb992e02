package agent

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// copiedVolume is the directory of web-0's volume, and the place of a copy.
type copiedVolume struct {
	t          *testing.T
	dir, other string
}

func (w *fixture) copyVolume(t *testing.T) copiedVolume {
	t.Helper()
	c := copiedVolume{t, filepath.Dir(w.View().Volume("default", "data-web-0").Path), filepath.Join(t.TempDir(), "copy")}

	// The kernel's clock advances in ticks, and the copy must not be as old as the original.
	for c.copy(); sameBirth(t, c.dir, c.other); c.copy() {
	}
	return c
}

func (c copiedVolume) copy() {
	c.t.Helper()
	if err := errors.Join(os.RemoveAll(c.other), os.CopyFS(c.other, os.DirFS(c.dir)), os.Chmod(c.other, 0o711)); err != nil {
		c.t.Fatal(err)
	}
}

// swap exchanges the two directories.
func (c copiedVolume) swap() {
	c.t.Helper()
	if err := unix.Renameat2(unix.AT_FDCWD, c.dir, unix.AT_FDCWD, c.other, unix.RENAME_EXCHANGE); err != nil {
		c.t.Fatal(err)
	}
}

func sameBirth(t *testing.T, a, b string) bool {
	t.Helper()
	var first, second unix.Statx_t
	if err := errors.Join(unix.Statx(unix.AT_FDCWD, a, 0, unix.STATX_BTIME, &first), unix.Statx(unix.AT_FDCWD, b, 0, unix.STATX_BTIME, &second)); err != nil {
		t.Fatal(err)
	}
	if first.Mask&unix.STATX_BTIME == 0 {
		t.Skip("copies are NOT TESTED: the temporary directory's file system records no creation times")
	}
	return first.Btime == second.Btime
}

func (w *fixture) stopSettled() {
	w.stop(0)
	settle(5 * time.Second)
	w.want(0, spec.MemberStopped, false)
}

// wantStart starts web-0, and expects it to run, or else to fail for this reason.
func (w *fixture) wantStart(t *testing.T, reason string) {
	t.Helper()
	w.start(0)
	settle(2 * time.Second)
	if seen := w.member(0).Seen; seen.Ready != (reason == "") || seen.Reason != reason {
		t.Fatalf("the member is ready: %t, with the reason %q (%s), want the reason %q", seen.Ready, seen.Reason, seen.Message, reason)
	}
}

func TestACopyOfAStoppedMemberIsCurrentUntilItsNextRun(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		defer w.oneRunning(withVolume, sleeper("main"))()
		w.stopSettled()
		c := w.copyVolume(t)
		c.swap()
		w.wantStart(t, "")

		w.stopSettled()
		c.swap()
		w.wantStart(t, spec.ReasonVolumeOutdated)

		c.swap()
		settle(time.Minute)
		w.want(0, spec.MemberRunning, true)
	})
}

func TestACopyOfARunningMemberNeedsAnAcceptance(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		defer w.oneRunning(withVolume, sleeper("main"))()
		c := w.copyVolume(t)
		w.stopSettled()
		c.swap()
		w.wantStart(t, spec.ReasonVolumeOutdated)

		if err := os.WriteFile(filepath.Join(c.dir, "accept"), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		settle(time.Minute)
		w.want(0, spec.MemberRunning, true)
	})
}

func TestAnOlderCopyIsReportedWhileItsMemberIsStopped(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		defer w.oneRunning(withVolume, sleeper("main"))()
		c := w.copyVolume(t)
		w.stopSettled()
		for _, want := range []string{spec.ReasonVolumeOutdated, ""} {
			c.swap()
			settle(10 * time.Second)
			if got := w.View().Volume("default", "data-web-0").Reason; got != want {
				t.Fatalf("the volume has the reason %q, want %q", got, want)
			}
		}
	})
}

func TestARunningMemberWhoseDirectoryWasReplacedIsReported(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		end := w.oneRunning(withVolume, sleeper("main"))
		c := w.copyVolume(t)
		for _, want := range []string{spec.ReasonVolumeOutdated, "", spec.ReasonVolumeOutdated} {
			c.swap()
			settle(10 * time.Second)
			end()
			end = w.running(nil)
			settle(10 * time.Second)

			w.want(0, spec.MemberRunning, true)
			if got := w.View().Volume("default", "data-web-0").Reason; got != want {
				t.Fatalf("the volume has the reason %q, want %q", got, want)
			}
		}
		defer end()

		w.stopSettled()
		w.wantStart(t, spec.ReasonVolumeOutdated)
	})
}

// delayMarks makes every rename of a run mark take this long.
func (w *fixture) delayMarks(delay time.Duration) {
	w.setFault(func(op, path string) error {
		if op == "rename" && strings.Contains(path, "-mark/") {
			<-time.After(delay)
		}
		return nil
	})
}

// stopByRequest returns as soon as the log shows the stop, as supctl stop does.
func (w *fixture) stopByRequest() {
	w.apply(&state.SetStopped{Namespace: "default", Set: "web", Stopped: true, AcceptUnhealthy: []string{"web-1", "web-2"}})
	w.apply(&state.StopMember{
		Namespace: "default", Set: "web", Why: state.WhyRequested,
		IfEpoch: w.member(0).Epoch, IfGeneration: w.member(0).Generation,
	})
	for range 150 {
		if settle(100 * time.Millisecond); w.member(0).Down() {
			return
		}
	}
	w.t.Fatal("the member has not stopped after 15 seconds")
}

func TestACopyThatBeginsAfterAStopIsCurrentOnASlowDisk(t *testing.T) {
	t.Parallel()
	for delay, wantWarning := range map[time.Duration]string{2 * time.Second: "", 7 * time.Second: spec.ReasonStopNotMarked, time.Hour: spec.ReasonStopNotMarked} {
		t.Run(delay.String(), func(t *testing.T) {
			t.Parallel()
			inBubble(t, func(t *testing.T, w *fixture) {
				end := w.oneRunning(withVolume, sleeper("main"))
				w.delayMarks(delay)
				w.stopByRequest()
				c := w.copyVolume(t)

				vol := w.View().Volume("default", "data-web-0")
				if vol.Reason != wantWarning || vol.Run.Ended != (wantWarning == "") {
					t.Errorf("the volume has the reason %q and the mark %+v, want the reason %q, or else the end", vol.Reason, vol.Run, wantWarning)
				}

				// Neither the late mark nor the next daemon may outdate the copy.
				w.setFault(nil)
				end()
				settle(delay)
				defer w.running(nil)()
				settle(time.Minute)
				c.swap()
				w.apply(&state.SetStopped{Namespace: "default", Set: "web"})
				w.wantStart(t, "")
				if got := w.View().Volume("default", "data-web-0").Reason; got != "" {
					t.Errorf("after the start, the volume has the reason %q, want none", got)
				}
			})
		})
	}
}

func TestAMixedCopyIsRefusedUntilItIsExact(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		defer w.oneRunning(withVolume, sleeper("main"))()
		w.stopSettled()
		exact := w.copyVolume(t)
		leftover := filepath.Join(w.View().Volume("default", "data-web-0").Path, "..", "a-mark", "0.running")
		if err := os.WriteFile(leftover, nil, 0o644); err != nil {
			t.Fatal(err)
		}

		settle(10 * time.Second)
		if got := w.View().Volume("default", "data-web-0").Reason; got != spec.ReasonVolumeOutdated {
			t.Errorf("before the start, the volume has the reason %q, want %s", got, spec.ReasonVolumeOutdated)
		}
		w.wantStart(t, spec.ReasonVolumeOutdated)

		exact.swap()
		settle(time.Minute)
		w.want(0, spec.MemberRunning, true)
	})
}

func TestTheStoredWarningAboutAMixedCopyEnds(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		w.oneRunning(withVolume, sleeper("main"))()
		reason := func() string { return w.View().Volume("default", "data-web-0").Reason }
		vol := w.View().Volume("default", "data-web-0")
		warning := state.VolumeReport{Namespace: "default", Name: vol.Name(), UID: vol.UID, Event: state.VolumeTrouble, Reason: "MixedCopy"}
		node := w.View().Node("n1")
		w.propose(&state.Report{Node: "n1", Run: node.Run, Seq: node.Seq + 1, Volumes: []state.VolumeReport{warning}})
		if reason() != "MixedCopy" {
			t.Fatalf("the volume has the reason %q, want the one that release 0.9.0 has reported", reason())
		}

		defer w.running(nil)()
		settle(20 * time.Second)
		if reason() != "" || !w.member(0).Ready() {
			t.Errorf("the volume has the reason %q, and its member is %+v. Want no reason, and a ready member", reason(), w.member(0).Seen)
		}
	})
}
