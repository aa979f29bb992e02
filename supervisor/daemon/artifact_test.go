package daemon_test

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"supd/configs/definition"
	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// versionedScript is a version of a program that writes its version to a file.
func versionedScript(version string) string {
	return "#!/bin/sh\necho " + version + " >\"$1\"\nexec sleep 100000\n"
}

func TestLongArtifactsAreRolledOutAndBack(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	files := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, versionedScript(strings.Split(r.URL.Path, "/")[1]))
	}))
	defer files.Close()
	n, out := together(t, 1)[0], filepath.Join(t.TempDir(), "version")
	runKeeper(t, n)
	apply := func(version, content, program string) {
		t.Helper()
		defs, diags := definition.Parse([]definition.Source{{Name: "app.hcl", Data: fmt.Appendf(nil, `statefulset "app" {
  namespace = "default"
  min_ready = "0s"
  artifact "app" {
    url    = "%s/%s/run"
    sha256 = "%x"
  }
  process "main" { command = ["${artifact.app}/%s", %q] }
}`, files.URL, version, sha256.Sum256([]byte(content)), program, out)}})
		if definition.HasErrors(diags) {
			t.Fatal(diags)
		}
		_, _, err := n.api.PutStatefulSet(t.Context(), defs[0].Object.(*spec.StatefulSet), client.WriteOptions{})
		must(t, err)
	}
	undo := func() {
		t.Helper()
		_, _, err := n.api.UndoRollout(t.Context(), spec.DefaultNS, "app", client.UndoRequest{}, client.WriteOptions{})
		must(t, err)
	}
	runs := func(version string) (epoch uint64) {
		t.Helper()
		eventually(t, "the member runs "+version, func(ctx context.Context) error {
			if got, err := os.ReadFile(out); string(got) != version+"\n" {
				return fmt.Errorf("it runs %q (%v)", got, err)
			}
			m, _, err := client.Get[spec.Member](ctx, n.api, client.Members, spec.DefaultNS, "app-0", client.ReadOptions{})
			if err != nil {
				return err
			}
			if epoch = m.Spec.Epoch; !m.Status.Ready {
				return fmt.Errorf("%+v", m.Status)
			}
			return nil
		})
		return epoch
	}

	apply("v1", versionedScript("v1"), "run")
	first := runs("v1")
	for _, c := range []struct{ version, content, program, cause string }{
		{"v2", "another program", "run", "the checksum does not match"},
		{"v2", versionedScript("v2"), "v2/run", "cannot use artifact app: the program v2/run is not in the artifact"},
		{"v1", versionedScript("v1"), "start", "the program start is not in the artifact"},
	} {
		apply(c.version, c.content, c.program)
		eventually(t, "the rollout reports that "+c.cause, func(ctx context.Context) error {
			s, _, err := client.Get[spec.StatefulSet](ctx, n.api, client.StatefulSets, spec.DefaultNS, "app", client.ReadOptions{})
			if err != nil {
				return err
			}
			if w := s.Status.WaitsFor; len(w) != 1 || w[0].Reason != spec.ReasonArtifactFailed || !strings.Contains(w[0].Message, c.cause) {
				return fmt.Errorf("%+v", w)
			}
			return nil
		})
		undo()
		if epoch := runs("v1"); epoch != first {
			t.Errorf("the member has epoch %d although %s, want %d", epoch, c.cause, first)
		}
	}
	apply("v2", versionedScript("v2"), "run")
	runs("v2")
	files.Close()
	undo()
	runs("v1")
}
