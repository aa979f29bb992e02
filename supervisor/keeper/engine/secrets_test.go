package engine_test

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
)

// withSecret returns the start of a script whose variable PW comes from a new file with that value.
func (r *fixture) withSecret(t *testing.T, value, script string, args ...string) (s keeper.Start, file string) {
	t.Helper()
	file = filepath.Join(t.TempDir(), "password")
	write(t, file, value+"\n")
	s = r.shell("d/a-0", script, args...)
	s.Secrets = []keeper.SecretEnv{{Name: "PW", File: file}}
	return s, file
}

// wantSecret checks the value of PW in a probe and in a session beside s.
func (r *fixture) wantSecret(t *testing.T, when string, s keeper.Start, want string) {
	t.Helper()
	run := keeper.Run{Member: s.Member, Process: s.Process, Exec: s.Exec}
	run.Argv = []string{"/bin/sh", "-c", `printf %s "$PW"`}
	if res, err := r.Run(t.Context(), run); err != nil || string(res.Output) != want {
		t.Errorf("%s, a probe gets %q, %v; want %q", when, res.Output, err, want)
	}
	if e, err := r.tryExec(keeper.Session{Member: s.Member, Process: s.Process, Argv: run.Argv}, ""); err != nil || e.out != want {
		t.Errorf("%s, a session gets %q, %v; want %q", when, e.out, err, want)
	}
}

// secretsCopy returns the path of the copy that the only exec record names.
func (r *fixture) secretsCopy(t *testing.T) string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(r.dir, "records", "*.life"))
	if err != nil || len(paths) != 1 {
		t.Fatalf("got exec records %v, %v, want one", paths, err)
	}
	b, err := os.ReadFile(paths[0])
	if err != nil {
		t.Fatal(err)
	}
	line, _, _ := strings.Cut(string(b), "\n")
	var saved struct{ Secrets string }
	if err := json.Unmarshal([]byte(line), &saved); err != nil || saved.Secrets == "" {
		t.Fatalf("the exec record %s names no copy: %v", line, err)
	}
	return filepath.Join("/dev/shm", saved.Secrets)
}

// forgetsEnv is a program that loses its environment, as programs do that set their process title.
const forgetsEnv = `exec env -i /bin/sh -c 'echo up; exec /bin/sleep 1000'`

func TestCommandsBesideAProcessKeepItsSecrets(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		const old = "old \xff value"
		s, file := r.withSecret(t, old, forgetsEnv)
		r.mustStart(s)
		r.logHas("up")
		write(t, file, "new\n")
		r.wantSecret(t, "after a change", s, old)
		r.mustUpgrade()
		r.wantSecret(t, "after an upgrade", s, old)
		r.crash()
		r.up()
		r.wantSecret(t, "after a crash of the keeper", s, old)
		if err := os.Remove(file); err != nil {
			t.Fatal(err)
		}
		r.wantSecret(t, "without the file", s, old)
	})
}

func TestPreStopOfAHaltKeepsTheSecrets(t *testing.T) {
	t.Parallel()
	r := newFixture(t, "")
	s, file := r.withSecret(t, "old", forgetsEnv)
	out := filepath.Join(t.TempDir(), "out")
	s.PreStop = &keeper.PreStop{Argv: []string{"/bin/sh", "-c", `printf %s "$PW" >$1`, "sh", out}}
	r.mustStart(s)
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	r.halt()
	if b, err := os.ReadFile(out); err != nil || string(b) != "old" {
		t.Errorf("the hook got %q, %v, want the value from the start", b, err)
	}
}

func TestRestartOmitsAVariableWhoseOriginIsGone(t *testing.T) {
	t.Parallel()
	r := newFixture(t, "")
	s, file := r.withSecret(t, "bootstrap", `echo "flag ${PW-unset}"; exec sleep 1000`)
	s.Secrets[0].Origin = file + ".origin"
	write(t, s.Secrets[0].Origin, "")
	pid := r.mustStart(s).PID
	r.logHas("flag bootstrap")

	if err := errors.Join(os.Remove(s.Secrets[0].Origin), unix.Kill(pid, unix.SIGKILL)); err != nil {
		t.Fatal(err)
	}
	r.logHas("flag unset")
}

func TestRestartRereadsSecrets(t *testing.T) {
	t.Parallel()
	r := newFixture(t, "")
	s, file := r.withSecret(t, "first-value", `exec sleep 1000`)
	pid := r.mustStart(s).PID
	compared := func(when string, changed, missing bool) {
		t.Helper()
		got, err := r.Secrets(t.Context(), s.Member, s.Process)
		if err != nil || len(got) != 1 || got[0].File != file || got[0].Changed != changed || got[0].Missing != missing {
			t.Errorf("%s: got %+v, %v, want Changed %t and Missing %t", when, got, err, changed, missing)
		}
	}
	write(t, file, "first-value")
	compared("with the same value", false, false)
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	compared("without the file", false, true)
	write(t, file, "second-value\n")
	compared("with another value", true, false)

	copies := []string{r.secretsCopy(t)}
	if err := unix.Kill(pid, unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	r.see(s.Member, "the restart", func(st keeper.Status) bool { return st.State == keeper.Running && st.PID != pid })
	r.wantSecret(t, "after a restart in place", s, "second-value")
	compared("after a restart in place", false, false)
	copies = append(copies, r.secretsCopy(t))

	err := filepath.WalkDir(r.dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		b, err := os.ReadFile(path)
		if strings.Contains(string(b), "-value") || strings.Contains(string(b), "c2Vjb25kLXZhbHVl") {
			t.Errorf("%s holds a secret: %s", path, b)
		}
		if errors.Is(err, fs.ErrNotExist) { // a temporary file
			return nil
		}
		return err
	})
	if err := errors.Join(err, r.Stop(t.Context(), s.Member, s.Process)); err != nil {
		t.Fatal(err)
	}
	r.seeState(s.Member, keeper.Stopped)
	for _, path := range copies {
		if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the copy %s outlives its process: %v", path, err)
		}
	}
}

// A start by supd 9afc05b or earlier lacks SecretEnv.Text, so the process has the byte-order mark and the carriage
// return.
func TestAnUntouchedWindowsFileIsTrimmed(t *testing.T) {
	t.Parallel()
	r := newFixture(t, "")
	s, file := r.withSecret(t, "\ufeffold\r", `exec sleep 1000`)
	r.mustStart(s)
	for content, trimmed := range map[string]bool{"\ufeffold\r\n": true, "\ufeffnew\r\n": false} {
		write(t, file, content)
		got, err := r.Secrets(t.Context(), s.Member, s.Process)
		if err != nil || len(got) != 1 || !got[0].Changed || got[0].Trimmed != trimmed {
			t.Errorf("with %q: got %+v, %v, want Changed, and Trimmed %t", content, got, err, trimmed)
		}
	}
}

// Keepers up to release 9afc05b leave no copy of the secrets.
func TestSecretsAreRecoveredWithoutACopy(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ script, meanwhile string }{
		"from the environment": {`echo up; while :; do sleep 1 & wait $!; done`, "changed\n"},
		"from the file":        {forgetsEnv, "old\n"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newFixture(t, "")
			s, file := r.withSecret(t, "old", c.script)
			r.mustStart(s)
			r.logHas("up")
			r.crash()
			if err := os.Remove(r.secretsCopy(t)); err != nil {
				t.Fatal(err)
			}
			write(t, file, c.meanwhile)
			r.up()
			write(t, file, "new\n")
			r.wantSecret(t, "after the recovery", s, "old")
			r.crash()
			r.up()
			r.wantSecret(t, "after the next crash", s, "old")
		})
	}
}

func TestASecretInTheArguments(t *testing.T) {
	t.Parallel()
	r := newFixture(t, "")
	s, _ := r.withSecret(t, "brie", `echo "got $1"; exec sleep 1000`, keeper.SecretArg("PW"))
	r.mustStart(s)
	r.logHas("got brie")
}
