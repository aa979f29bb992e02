package agent

import (
	"context"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// ownIDs is the owner of the directories that the tests create.
var ownIDs = fmt.Sprintf("%d:%d", os.Geteuid(), os.Getegid())

// If a member crashes and its directory belongs to another user, its message names the owner and the chown command, until the
// member can write to the directory.
func TestCrashNamesTheVolumeOwner(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		w.put(withVolume, sleeper("main"))
		w.reserve(1)
		defer w.running(nil)()
		crash := func() string {
			t.Helper()
			if err := w.keeper.crash("default/web-0", "main", time.Minute); err != nil {
				t.Fatal(err)
			}
			settle(time.Second)
			if m := w.member(0); m.Seen.Reason != "CrashLoop" {
				t.Fatalf("web-0 has reason %s (%s), want CrashLoop", m.Seen.Reason, m.Seen.Message)
			}
			return w.member(0).Seen.Message
		}
		w.start(0)
		settle(time.Second)
		if got := crash(); strings.Contains(got, "is owned by") {
			t.Errorf("with its own directory: got message %q, want no mention of the owner", got)
		}

		other := sleeper("main")
		other.User = "4321"
		w.put(withVolume, other)
		w.stop(0)
		settle(time.Second)
		w.start(0)
		settle(time.Second)
		path := w.View().Volume("default", "data-web-0").Path
		want := "Volume data-web-0 is owned by " + ownIDs + " with mode 0700, but the process runs as 4321:4321 (to fix this, run on node n1: chown -R 4321:4321 " + path + ")"
		if got := crash(); !strings.Contains(got, want) {
			t.Errorf("got message %q, want %q", got, want)
		}
		if err := grantAccess(path, 4321); err != nil {
			t.Fatal(err)
		}
		w.keeper.again("default/web-0", "main")
		settle(time.Second)
		if got := crash(); strings.Contains(got, "is owned by") {
			t.Errorf("with access: got message %q, want no mention of the owner", got)
		}
	})
}

// grantAccess lets a user write to a directory. Only root can give it away.
func grantAccess(dir string, id int) error {
	if os.Geteuid() != 0 {
		return os.Chmod(dir, 0o777)
	}
	return os.Chown(dir, id, id)
}

// The message of a failed init step also names the owner of a directory that the step cannot write to.
func TestInitFailureNamesTheVolumeOwner(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		step := spec.InitStep{Name: "mk", Exec: spec.Exec{Command: []string{"mkdir", "${volume.data}/x"}, User: "4321"}}
		w.put(withInit(step), sleeper("main"))
		w.reserve(1)
		w.keeper.runs(func(context.Context, keeper.Run) (keeper.RunResult, error) {
			return keeper.RunResult{Code: 1, Output: []byte("Permission denied\n")}, nil
		})
		defer w.running(nil)()
		w.start(0)
		settle(time.Second)
		w.wantReason(0, spec.ReasonInitFailed, "init step mk exited with status 1. Volume data-web-0 is owned by "+ownIDs+" with mode 0700, but the process runs as 4321:4321. Output: Permission denied")
	})
}

// The message of a program that is denied access to its working directory also has the chown command.
func TestExecFailureNamesTheVolumeOwner(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		defer w.oneStarting(withVolume, sleeper("main"))()
		settle(time.Second)
		other := sleeper("main")
		other.User, other.WorkingDir = "4321", "${volume.data}"
		w.put(withVolume, other)
		w.stop(0)
		settle(time.Second)
		w.keeper.startsWith(&keeper.ErrExec{Step: "chdir", Err: syscall.EACCES})
		w.start(0)
		settle(time.Second)
		w.wantReason(0, spec.ReasonExecFailed, "chown -R 4321:4321 ")
	})
}
