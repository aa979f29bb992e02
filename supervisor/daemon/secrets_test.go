package daemon_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/daemon"
	"supd/supervisor/node/recovery"
	"supd/supervisor/pki"
	"supd/supervisor/server"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// reveals reports whether b contains the value, plain or in base64 at any alignment.
func reveals(b []byte, value string) bool {
	forms := []string{value}
	for shift := range 3 {
		text := base64.StdEncoding.EncodeToString([]byte(strings.Repeat("x", shift) + value))
		forms = append(forms, text[4:len(text)-4])
	}
	return slices.ContainsFunc(forms, func(form string) bool { return bytes.Contains(b, []byte(form)) })
}

// filesWith returns the files below dir that reveal the value, relative to dir.
func filesWith(t *testing.T, dir, value string) (found []string) {
	t.Helper()
	must(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			var b []byte
			if b, err = os.ReadFile(path); reveals(b, value) {
				found = append(found, strings.TrimPrefix(path, dir+"/"))
			}
		}
		if errors.Is(err, fs.ErrNotExist) { // a temporary file of the running daemon
			return nil
		}
		return err
	}))
	return found
}

// allAnswers returns the responses of all GET routes on a node's socket, by path.
func allAnswers(t *testing.T, n *node) map[string][]byte {
	t.Helper()
	socket, done, err := client.ShortSocketPath(n.cfg.Socket)
	must(t, err)
	defer done()
	hc := &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}}}
	defer hc.CloseIdleConnections()
	out := map[string][]byte{}
	for _, rt := range server.Routes() {
		for _, name := range []string{"test-db", "app", "app-0", "used"} {
			path := strings.NewReplacer("{ns}", spec.DefaultNS, "{name}", name).Replace(rt.Pattern)
			if rt.Method != http.MethodGet || out[path] != nil {
				continue
			}
			req, err := http.NewRequestWithContext(t.Context(), rt.Method, "http://localhost"+path, nil)
			must(t, err)
			resp, err := hc.Do(req)
			must(t, err)
			body, err := io.ReadAll(resp.Body)
			must(t, errors.Join(err, resp.Body.Close()))
			out[path] = fmt.Append(body, resp.Header)
		}
	}
	return out
}

func (n *node) createSecret(t *testing.T, name string, data map[string][]byte) {
	t.Helper()
	_, _, err := n.api.CreateSecret(t.Context(), &spec.Secret{Metadata: spec.Meta{Namespace: spec.DefaultNS, Name: name}, Data: data}, client.WriteOptions{})
	must(t, err)
}

func (n *node) setPassword(ctx context.Context, name, value string) (client.Written, error) {
	_, res, err := n.api.UpdateSecret(ctx, spec.DefaultNS, name, client.SecretChange{Set: map[string][]byte{"password": []byte(value)}}, client.WriteOptions{})
	return res, err
}

// savedSnapshot saves a snapshot in a new file.
func (n *node) savedSnapshot(t *testing.T) (path string, content []byte) {
	t.Helper()
	var b bytes.Buffer
	path = filepath.Join(t.TempDir(), "saved")
	must(t, n.api.SaveSnapshot(t.Context(), &b, false))
	must(t, os.WriteFile(path, b.Bytes(), 0o600))
	return path, b.Bytes()
}

// A known value is found only on the worker whose member uses it: not in a Raft directory, a snapshot, a log or a response.
func TestLongASecretIsOnlyWhereItIsUsed(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	must(t, err)
	t.Cleanup(func() { log.Close() })
	first := togetherWith(t, 1, func(o *daemon.Options) {
		o.Logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	})[0]
	used, idle := joinWorker(t, first, "used"), joinWorker(t, first, "idle")
	runKeeper(t, used)
	eventually(t, "the workers have joined", func(ctx context.Context) error { return allReady(ctx, idle, 3) })
	old, next, unused := rand.Text(), rand.Text(), rand.Text()
	first.createSecret(t, "test-db", map[string][]byte{"password": []byte(old), "unused": []byte(unused)})

	sum := filepath.Join(t.TempDir(), "sum")
	set := &spec.StatefulSet{Metadata: spec.Meta{Namespace: spec.DefaultNS, Name: "app"}}
	set.Spec.Placement.NodeSelector = map[string]string{"kubernetes.io/hostname": "used"}
	set.Spec.Processes = []spec.Process{{Name: "main", Exec: spec.Exec{
		Command: []string{"sh", "-c", `printf %s "$PW" | sha256sum >"$0"; exec sleep 1000`, sum},
		Env:     spec.Env{{Name: "PW", FromSecret: "test-db/password"}},
	}}}
	_, _, err = first.api.PutStatefulSet(t.Context(), set, client.WriteOptions{})
	must(t, err)
	runsWith := func(value string, stale int) {
		t.Helper()
		eventually(t, "the member runs with the value", func(ctx context.Context) error {
			m, _, err := client.Get[spec.Member](ctx, first.api, client.Members, spec.DefaultNS, "app-0", client.ReadOptions{})
			b, readErr := os.ReadFile(sum)
			if err = errors.Join(err, readErr); err == nil && (!m.Status.Ready || len(m.Status.StaleSecrets) != stale || !bytes.HasPrefix(b, fmt.Appendf(nil, "%x", sha256.Sum256([]byte(value))))) {
				err = fmt.Errorf("the sum is %q, and the status %+v", b, m.Status)
			}
			return err
		})
	}
	const copied = "run/default/app-0/secrets/test-db/password"
	search := func(inUse string) {
		t.Helper()
		_, file := first.savedSnapshot(t)
		v, _, err := state.ReadFile(bytes.NewReader(file))
		must(t, err)
		if v.Secret(spec.DefaultNS, "test-db") == nil {
			t.Error("the snapshot lacks the secret")
		}
		var unpacked bytes.Buffer
		must(t, v.WriteSnapshot(&unpacked))
		logged, err := os.ReadFile(log.Name())
		must(t, err)
		texts := map[string][]byte{"the snapshot file": file, "the unpacked snapshot": unpacked.Bytes(), "the leader's log": logged}
		for _, n := range []*node{first, used, idle} {
			for path, answer := range allAnswers(t, n) {
				texts[n.cfg.Name+path] = answer
			}
		}
		for _, value := range []string{old, next, unused} {
			for where, text := range texts {
				if reveals(text, value) {
					t.Errorf("%s reveals a secret value", where)
				}
			}
			for _, n := range []*node{first, used, idle} {
				var want []string
				if n == used && value == inUse {
					want = []string{copied}
				}
				if got := filesWith(t, n.cfg.DataDir, value); !slices.Equal(got, want) {
					t.Errorf("%s has a value in %q, want %q", n.cfg.Name, got, want)
				}
			}
		}
	}
	runsWith(old, 0)
	search(old)
	if len(filesWith(t, filepath.Join(idle.cfg.DataDir, "raft"), "PutSecret")) == 0 {
		t.Error("the search cannot read the entries of a Raft directory")
	}

	in := rotationTo(t, first, "")
	for n, want := range map[*node]int{used: 1, idle: 0} {
		c, err := client.New(first.cfg.API, client.Options{TLS: tlsOf(t, n, in.From)})
		must(t, err)
		if got, err := c.NodeSecret(t.Context(), spec.DefaultNS, "test-db"); err != nil || len(got) != want {
			t.Errorf("%s gets %d values, %v, want %d", n.cfg.Name, len(got), err, want)
		}
		c.Close()
	}

	_, err = first.setPassword(t.Context(), "test-db", next)
	must(t, err)
	runsWith(old, 1)
	eventually(t, "the CA is changed", func(ctx context.Context) error { return first.rotate(ctx, in) })
	eventually(t, "the set is restarted", func(ctx context.Context) error {
		_, err := first.api.RestartSet(ctx, spec.DefaultNS, "app", client.RestartRequest{}, client.WriteOptions{})
		return err
	})
	runsWith(next, 0)
	search(next)
}

func TestLongSecretsSurviveRotationsAndRecoveries(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	// A leader reports a write of the same value as unchanged only if it can decrypt the stored one.
	readable := func(n *node, when string, names ...string) {
		t.Helper()
		for _, name := range names {
			var res client.Written
			eventually(t, when, func(ctx context.Context) (err error) { res, err = n.setPassword(ctx, name, name); return err })
			if res.Result != client.Unchanged {
				t.Errorf("%s, the leader cannot decrypt secret %s", when, name)
			}
		}
	}
	first := togetherWith(t, 1, shortLease)[0]
	first.createSecret(t, "a", map[string][]byte{"password": []byte("a")})
	file, _ := first.savedSnapshot(t)
	for name, secret := range map[string]string{"b": "", "c": pki.NewSecret()} {
		in := rotationTo(t, first, secret)
		eventually(t, "the CA is changed", func(ctx context.Context) error { return first.rotate(ctx, in) })
		first.createSecret(t, name, map[string][]byte{"password": []byte(name)})
	}
	readable(first, "after two rotations", "a", "b", "c")

	second := joinByToken(t, first, "node-2")
	eventually(t, "the new node has the seed and the log", func(ctx context.Context) error {
		_, err := os.Stat(seedFile(second))
		return errors.Join(err, allReady(ctx, second, 2))
	})
	first.end()
	second.end()
	second, _ = recoverAlone(t, second)
	readable(second, "on a node that joined later and recovered the cluster", "a", "b", "c")
	second.end()

	exported, err := recovery.Secrets(file, filepath.Join(first.cfg.DataDir, "pki"))
	if err != nil || len(exported) != 1 || string(exported[0].Data["password"]) != "a" {
		t.Errorf("the export is %+v, %v, want secret a with its password", exported, err)
	}
	must(t, os.RemoveAll(filepath.Join(first.cfg.DataDir, "raft")))
	_, err = recovery.FromSnapshot(recovery.Options{DataDir: first.cfg.DataDir, Alone: true, Confirm: idOf(t, first.cfg.DataDir)}, file)
	must(t, err)
	readable(start(t, first.cfg), "after a recovery from a snapshot of the first CA", "a")
}
