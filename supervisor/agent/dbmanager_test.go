package agent

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
)

// runningBuild runs an agent whose supd-db has the given content. opened counts how often the agent has opened it.
func (w *fixture) runningBuild(content string) (end func(), opened *int) {
	w.t.Helper()
	binary := filepath.Join(w.t.TempDir(), builtin.DBManager)
	if err := os.WriteFile(binary, []byte(content), 0o600); err != nil {
		w.t.Fatal(err)
	}

	opened = new(int)
	return w.running(func(o *Options) {
		o.OpenDBManager = func(context.Context) (*os.File, error) {
			*opened++
			return os.Open(binary)
		}
	}), opened
}

// dbManagerOf returns the content of the supd-db that a process of web-0 sees, or "" if it has no such mount.
func (w *fixture) dbManagerOf(process string) string {
	w.t.Helper()
	mounts := w.keeper.startOf("default/web-0", process).Mounts
	i := slices.IndexFunc(mounts, func(m keeper.Mount) bool { return m.Target == builtin.DBManagerDir })
	if i < 0 {
		return ""
	}
	content, err := os.ReadFile(filepath.Join(mounts[i].Source, builtin.DBManager))
	if err != nil || !mounts[i].ReadOnly {
		w.t.Fatalf("mount %+v must be read-only and contain supd-db: %v", mounts[i], err)
	}
	return string(content)
}

func (w *fixture) wantDBManagers(when, seen string, copies int) {
	w.t.Helper()
	if got := w.dbManagerOf("main"); got != seen {
		w.t.Errorf("%s: the member sees supd-db %q, want %q", when, got, seen)
	}
	if stored, _ := filepath.Glob(filepath.Join(w.dir, "run/.supd-db/*")); len(stored) != copies {
		w.t.Errorf("%s: the node stores %v, want %d copies", when, stored, copies)
	}
}

func TestMemberKeepsItsDBManagerUntilItsNextStart(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		w.put(withRedis(t, builtin.For("redis").Spec()),
			spec.Process{Name: "main", Exec: spec.Exec{Image: "redis"}},
			spec.Process{Name: "plain", Exec: spec.Exec{Command: []string{"/bin/true"}}})
		w.reserve(1)
		end, _ := w.runningBuild("first")
		w.start(0)
		settle(2 * time.Second)
		w.wantDBManagers("after the first start", "first", 1)
		if got := w.dbManagerOf("plain"); got != "" {
			t.Errorf("a process without a Program sees supd-db %q", got)
		}

		end()
		end, _ = w.runningBuild("second")
		defer end()
		settle(5 * time.Second)
		w.wantDBManagers("after the upgrade", "first", 1)

		for _, when := range []string{"after the next start", "after another start"} {
			w.stop(0)
			settle(time.Second)
			w.start(0)
			settle(2 * time.Second)
			w.wantDBManagers(when, "second", 1)
		}
	})
}

func TestOnlyDatabasesGetTheDBManager(t *testing.T) {
	t.Parallel()
	for image, want := range map[string]string{"memcached": "", "edited-redis": "binary"} {
		inBubble(t, func(t *testing.T, w *fixture) {
			w.put(withRedis(t, builtin.For("redis").Spec()), spec.Process{Name: "main", Exec: spec.Exec{Image: image}})
			w.reserve(1)
			end, opened := w.runningBuild("binary")
			w.start(0)
			settle(2 * time.Second)
			end()

			if got := w.dbManagerOf("main"); got != want || (*opened > 0) != (want != "") {
				t.Errorf("image %s sees supd-db %q, which was opened %d times, want %q", image, got, *opened, want)
			}
		})
	}
}
