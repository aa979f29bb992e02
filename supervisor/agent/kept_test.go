package agent

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
)

// guardedMember writes the files that the scripts of a built-in Program would write.
type guardedMember struct {
	*fixture
	runDir string
}

const protectedTable = "private/tmp/table\t/tmp/table\n"

// withGuardedMember runs a test on a member whose server has passed the check and then written /tmp/table.
func withGuardedMember(t *testing.T, test func(*testing.T, guardedMember)) {
	t.Helper()
	inBubble(t, func(t *testing.T, w *fixture) {
		defer w.oneRunning(withRedis(t, builtin.For("redis").Spec()), spec.Process{Name: "main", Exec: spec.Exec{Image: "redis"}})()
		g := guardedMember{fixture: w, runDir: filepath.Join(w.dir, "run/default/web-0")}
		g.record(builtin.CheckedFile, "1")
		if err := os.WriteFile(g.runDir+"/private/tmp/table", []byte("rows"), 0o600); err != nil {
			t.Fatal(err)
		}
		test(t, g)
	})
}

func (g guardedMember) record(name, text string) {
	if err := os.WriteFile(filepath.Join(g.runDir, "scratch", spec.ProgramScratch, "main/4", name), []byte(text), 0o600); err != nil {
		g.t.Error(err)
	}
}

func (g guardedMember) restart() {
	g.stop(0)
	settle(time.Second)
	g.start(0)
	settle(2 * programPeriod)
}

func (g guardedMember) wantKept(pattern string, want int) {
	g.t.Helper()
	if got, err := filepath.Glob(filepath.Join(g.runDir, "kept", pattern)); err != nil || len(got) != want {
		g.t.Errorf("kept/%s matches %v (error %v), want %d paths", pattern, got, err, want)
	}
}

func TestPreviousDirectoriesAreKeptUntilTheCheckPasses(t *testing.T) {
	t.Parallel()
	withGuardedMember(t, func(_ *testing.T, g guardedMember) {
		for range 3 {
			g.restart()
		}
		g.wantKept("*", 1)
		g.wantKept("*/private/tmp/table", 1)

		g.record(builtin.CheckedFile, "1")
		settle(2 * programPeriod)
		g.wantKept("*", 0)
	})
}

func TestDataOfARefusedStartOutlivesLaterStartsAndTheSet(t *testing.T) {
	t.Parallel()
	withGuardedMember(t, func(t *testing.T, g guardedMember) {
		g.restart()
		g.record(builtin.ProtectedFile, protectedTable+"../../agent.json\t/elsewhere\n")
		g.restart()
		g.record(builtin.CheckedFile, "1") // the corrected definition starts an empty database
		settle(2 * programPeriod)
		if got, want := g.member(0).Seen.Program.Kept, "/kept/000001/private/tmp/table"; !strings.HasSuffix(got, want) {
			t.Errorf("the member reports kept data in %q, want %s", got, want)
		}

		g.drop()
		settle(time.Minute)
		g.wantKept("*/private/tmp/table", 1)
		g.wantKept("../*", 1)
	})
}

func TestLocationChosenJustBeforeAStopIsReported(t *testing.T) {
	t.Parallel()
	withGuardedMember(t, func(t *testing.T, g guardedMember) {
		g.keeper.runs(func(context.Context, keeper.Run) (keeper.RunResult, error) {
			g.record(builtin.OutsideFile, "movable /tmp/table\n")
			return keeper.RunResult{}, nil
		})
		g.stop(0)
		settle(time.Second)
		if got := g.want(0, spec.MemberStopped, false).Seen.Program; got.AtRisk != "/tmp/table" || got.RescueIn != "main" {
			t.Errorf("got report %+v, want /tmp/table at risk in process main", got)
		}
	})
}

func TestFailingDataCheckIsReported(t *testing.T) {
	t.Parallel()
	withGuardedMember(t, func(t *testing.T, g guardedMember) {
		for _, failure := range []error{errors.New("broken"), nil} {
			g.keeper.runs(func(context.Context, keeper.Run) (keeper.RunResult, error) { return keeper.RunResult{}, failure })
			settle((maxProgramFailures + 1) * programPeriod)
			if got, want := g.member(0).Seen.Program.Unchecked, failure != nil; got != want {
				t.Errorf("with error %v, unchecked is %t, want %t", failure, got, want)
			}
		}
	})
}

// crashAfterWriting writes a file that no check has seen. Redis's snapshots are recognized by their first bytes.
func (g guardedMember) crashAfterWriting(path, content string) {
	g.record(builtin.CheckedUntilFile, "1\n")
	if err := os.WriteFile(filepath.Join(g.runDir, path), []byte(content), 0o600); err != nil {
		g.t.Fatal(err)
	}
}

func TestUncheckedDataOutlivesTheNextStart(t *testing.T) {
	t.Parallel()
	withGuardedMember(t, func(t *testing.T, g guardedMember) {
		g.crashAfterWriting("private/tmp/keys", "REDIS0011")
		g.restart()
		g.record(builtin.CheckedFile, "1")
		settle(2 * programPeriod)
		g.wantKept("*/private/tmp/keys", 1)
		if got, want := g.member(0).Seen.Program.Kept, "/kept/000001/private/tmp/keys"; !strings.HasSuffix(got, want) {
			t.Errorf("the member reports kept data in %q, want %s", got, want)
		}
	})
}

func TestUncheckedDataOutlivesTheMember(t *testing.T) {
	t.Parallel()
	for file, want := range map[string]int{"appendonly.aof": 1, "notes.txt": 0} {
		withGuardedMember(t, func(_ *testing.T, g guardedMember) {
			g.crashAfterWriting("private/var-tmp/"+file, "*2")
			g.drop()
			settle(time.Minute)
			g.wantKept("*/private/var-tmp/"+file, want)
		})
	}
}

func TestDataOfAServerThatRestartedInPlaceIsReported(t *testing.T) {
	t.Parallel()
	withGuardedMember(t, func(t *testing.T, g guardedMember) {
		g.crashAfterWriting("private/tmp/keys", "REDIS0011")
		g.record(builtin.UncheckedFile, "1 9000000000000000\n")
		settle(2 * programPeriod)
		if got, want := g.member(0).Seen.Program.Kept, g.runDir+"/private/tmp/keys"; got != want {
			t.Errorf("the member reports kept data in %q, want %s", got, want)
		}

		if err := os.Remove(g.runDir + "/private/tmp/keys"); err != nil {
			t.Fatal(err)
		}
		settle(2 * programPeriod)
		if got := g.member(0).Seen.Program.Kept; got != "" {
			t.Errorf("the member reports kept data in %q after its deletion, want none", got)
		}
	})
}
