package engine_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
)

// Replacing the directory has the same effect as unmounting a disk that supd still sees.
func TestStartRefusesAReplacedVolume(t *testing.T) {
	t.Parallel()
	r := newFixture(t, "")
	data := filepath.Join(t.TempDir(), "data")
	if err := os.Mkdir(data, 0o700); err != nil {
		t.Fatal(err)
	}
	checked, err := keeper.VolumeAt(data)
	if err != nil {
		t.Fatal(err)
	}
	s := r.shell("a", "exec sleep 1000")
	s.Volumes = []keeper.Volume{checked}
	pid := r.mustStart(s).PID
	if err := errors.Join(os.Rename(data, data+".disk"), os.Symlink("/proc", data)); err != nil {
		t.Fatal(err)
	}
	if got := r.probe(s, "echo ok"); got != "ok\n" {
		t.Errorf("a probe of the running process printed %q", got)
	}
	other := s
	other.Member = "b"
	_, stepErr := r.Run(t.Context(), keeper.Run{Member: "b", Process: "main", Epoch: 1, Exec: s.Exec})
	for what, err := range map[string]error{"start": r.Start(t.Context(), other), "init step": stepErr} {
		if ex, ok := errors.AsType[*keeper.ErrExec](err); !ok || ex.Step != "volume" {
			t.Errorf("%s: got %v, want a refusal because of the volume", what, err)
		}
	}
	if err := unix.Kill(pid, unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	r.see("a", "a refused restart", func(s keeper.Status) bool { return s.PID == 0 && strings.Contains(s.Message, data) })
	if err := errors.Join(os.Remove(data), os.Mkdir(data, 0o700)); err != nil { // restored from a backup
		t.Fatal(err)
	}
	r.seeState("a", keeper.Running)
}
