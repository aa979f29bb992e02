package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/fstest"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/server"
	"supd/supervisor/test/servertest"
)

// scripted is a simulated cluster against which a test runs supctl as a shell script would.
type scripted struct {
	*testing.T
	n    *servertest.Node
	addr string
}

// script serves the cluster of servertest's story. If between is not nil, it receives each request instead of the server.
func script(t *testing.T, between func(server http.Handler, w http.ResponseWriter, r *http.Request)) scripted {
	t.Helper()
	n := servertest.Story()
	return scriptOf(t, n, n.Options(), between)
}

func scriptOf(t *testing.T, n *servertest.Node, o server.Options, between func(http.Handler, http.ResponseWriter, *http.Request)) scripted {
	t.Helper()
	if between == nil {
		between = http.Handler.ServeHTTP
	}
	h := servertest.Trusting(server.New(o).Handler())
	hs := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { between(h, w, r) }))
	path := filepath.Join(t.TempDir(), "s")
	short, done, err := client.ShortSocketPath(path)
	if err != nil {
		t.Fatal(err)
	}
	defer done()
	hs.Listener.Close()
	if hs.Listener, err = net.Listen("unix", short); err != nil {
		t.Fatal(err)
	}
	hs.Listener.(*net.UnixListener).SetUnlinkOnClose(false)
	hs.Config.ConnContext = server.ConnContext
	hs.Start()
	t.Cleanup(hs.Close)
	return scripted{t, n, "unix://" + path}
}

// do runs supctl, checks its exit status and that either output contains text, and returns standard output.
func (s scripted) do(args, stdin string, status int, text string) string {
	s.Helper()
	r := call(s.T, s.Context(), s.n, stdin, append([]string{"--addr", s.addr, "--request-timeout", "5m"}, strings.Fields(args)...)...)
	if r.status != status || !strings.Contains(r.stdout+r.stderr, text) {
		s.Fatalf("supctl %s = %d, want %d and %q:\n%s%s", args, r.status, status, text, r.stdout, r.stderr)
	}
	return r.stdout
}

func setsNamed(names ...string) (text string) {
	for _, name := range names {
		text += "---\n" + strings.Replace(kvDefinition, "name: kv", "name: "+name, 1)
	}
	return text
}

// withoutApplyRoute responds as the first release does, which lacks the apply route.
func withoutApplyRoute(h http.Handler, w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == client.ApplyPath {
		r.URL.Path = "/v1/unknown"
	}
	body, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(regexp.MustCompile(`,"resourceVersion":\d+`).ReplaceAll(body, nil)))
	h.ServeHTTP(w, r)
}

func TestApplyIsOneRequest(t *testing.T) {
	t.Parallel()
	var requests atomic.Int64
	s := script(t, func(h http.Handler, w http.ResponseWriter, r *http.Request) { requests.Add(1); h.ServeHTTP(w, r) })
	s.do("apply -f - -o jsonpath={.items[*].result}", setsNamed("a", "b", "c", "d"), exitOK, "created created created created")
	if got := requests.Load(); got != 2 {
		t.Errorf("got %d requests, want the empty one and one with all sets", got)
	}
}

func TestApplyChecksObjectsTogether(t *testing.T) {
	t.Parallel()
	s := script(t, nil)
	before := s.n.View().Index
	const quota = "apiVersion: supd/v1\nkind: Namespace\nmetadata: {name: team}\nspec: {privileged: true, quota: {members: 3}}\n"
	const port = "    ports: [{name: p, port: 4711}]\n  network: {mode: Node}\n"
	for _, verb := range []string{"apply", "plan", "apply --dry-run=server"} {
		s.do(verb+" -n team -f -", quota+setsNamed("a", "b"), exitRefused, "quota.members is 3")
		s.do(verb+" -f -", setsNamed("b-c")+"  volumes: [{name: a}]\n"+setsNamed("c")+"  volumes: [{name: a-b}]\n", exitRefused, "both have a volume named a-b-c-0")
		s.do(verb+" -f -", setsNamed("a", "a\n  namespace: team")+setsNamed("a"), exitUsage, "is already defined")
	}
	s.do("apply -n team -f -", setsNamed("a", "a\n  namespace: team"), exitUsage, "twice")
	if got := s.n.View().Index; got != before {
		t.Errorf("%d entries were written, want none", got-before)
	}
	s.do("apply -f -", setsNamed("a")+port+setsNamed("b")+port, exitOK, "port 4711 is also used by statefulset default/a")
}

func TestExportDoesNotOverwrite(t *testing.T) {
	t.Parallel()
	for _, s := range []scripted{script(t, nil), script(t, withoutApplyRoute)} {
		s.do("apply -f -", setsNamed("kv", "other"), exitOK, "statefulset/other created")
		old := s.do("get sts kv -o yaml", "", exitOK, "")
		edited := strings.Replace(old, "infinity", "forever", 1)
		s.do("apply -f -", edited, exitOK, "configured")
		s.do("apply -f -", edited, exitOK, "unchanged")
		s.do("apply -f -", setsNamed("new")+"---\n"+old, exitRefused, "apply failed (nothing was applied): ")
		s.do("get sts new", "", exitNotFound, "")
		s.do("plan -f -", old, exitRefused, "resourceVersion")
		s.do("diff -f -", old, exitOK, "+    - infinity")
		s.do("apply -f - --force-conflicts", old, exitOK, "configured")
		s.do("delete sts kv", "", exitOK, "")
		s.n.Settle()
		s.do("apply -f -", old, exitOK, "created")
		s.do("apply -f -", edited, exitOK, "configured") // the export's version belongs to another object
	}
}

func TestPlanCanBeGuarded(t *testing.T) {
	t.Parallel()
	s := script(t, nil)
	for i, result := range []string{"created", "configured"} {
		text := strings.Replace(kvDefinition, "replicas: 2", fmt.Sprint("replicas: ", i+2), 1)
		version := s.do("plan -f - -o jsonpath={.ifVersion}", text, exitOK, "")
		s.do("apply -f - --if-version "+version, text, exitOK, result)
		s.do("apply -f - --if-version "+version, text, exitRefused, "resourceVersion")
	}
	saved := s.do("apply -f - --dry-run -o yaml", strings.Replace(kvDefinition, "replicas: 2", "replicas: 4", 1), exitOK, "result: configured")
	s.do("apply -f -", saved, exitOK, "configured")
	s.do("scale kv --replicas 5", "", exitOK, "")
	s.do("apply -f -", saved, exitRefused, "--force-conflicts")
	if out := s.do("plan -f - -o yaml", setsNamed("a", "b"), exitOK, ""); strings.Count(out, "---\n") != 1 {
		t.Errorf("want two YAML documents for two plans, got:\n%s", out)
	}
	script(t, withoutApplyRoute).do("apply -f - --if-version 0", kvDefinition, exitRefused, "newer supd")
}

func TestLostResponseKeepsItsResult(t *testing.T) {
	t.Parallel()
	n := servertest.Story()
	s := scriptOf(t, n, n.Options(), func(h http.Handler, w http.ResponseWriter, r *http.Request) {
		before := n.View().Set("default", "kv")
		h.ServeHTTP(&heldBack{w, func() bool { return n.View().Set("default", "kv") != before }}, r)
	})
	s.do("apply -f -", setsNamed("a"), exitOK, "created")
	s.do("apply -f -", setsNamed("a", "kv"), exitOK, "statefulset/a unchanged\nstatefulset/kv created")
	s.do("apply -f -", strings.Replace(kvDefinition, "replicas: 2", "replicas: 3", 1), exitOK, "configured")
	s.do("scale kv --replicas 4", "", exitOK, "may already have made the change")
}

// heldBack closes the connection instead of responding, if lose returns true.
type heldBack struct {
	http.ResponseWriter
	lose func() bool
}

func (h *heldBack) WriteHeader(status int) {
	if h.lose() {
		panic(http.ErrAbortHandler)
	}
	h.ResponseWriter.WriteHeader(status)
}

// overtaken is a store that commits another writer's entry between the check and the writes.
type overtaken struct{ *servertest.Node }

func (o overtaken) ProposeAll(ctx context.Context, entries []state.Entry) ([]state.Result, error) {
	if _, err := o.Propose(ctx, entries[1]); err != nil {
		return nil, err
	}
	return o.Node.ProposeAll(ctx, entries)
}

func TestApplyPrintsWhatSucceeded(t *testing.T) {
	t.Parallel()
	n := servertest.Story()
	o := n.Options()
	o.Store = overtaken{n}
	out := scriptOf(t, n, o, nil).do("apply -f - --if-version 0 -o jsonpath={.items[*].metadata.name}", setsNamed("a", "b", "c"), exitRefused, "cannot create statefulset b")
	if out != "a c\n" {
		t.Errorf("apply printed %q, want %q", out, "a c\n")
	}
}

// For any text in the objects, their export applies as unchanged, and creates the same objects in another cluster.
func TestExportsRoundTrip(t *testing.T) {
	t.Parallel()
	pieces := []string{
		`\t`, `\n`, `\n`, `\r`, ` `, `a`, `\ud83d\ude00`, "😀", `\/`, `\\`, `\"`, `'`, `#`, `: `, `- `, `---`, `...`, `|`, `\u001b`,
		"\u007f", "\u0085", "\u2028", "\ufeff", "\u00a0", `null`, `010`, `<<`, `&`, `é`,
	}
	s := script(t, nil)
	for seed := range uint64(4) {
		rnd, notes := rand.New(rand.NewPCG(seed, 0)), []string{}
		text := func() (out string) {
			for range rnd.IntN(7) {
				out += pieces[rnd.IntN(len(pieces))]
			}
			return `"` + out + `"`
		}
		for i := range 100 {
			notes = append(notes, fmt.Sprintf(`"k%d": %s`, i, text()))
		}
		annotations := "{" + strings.Join(notes, ",\n\t") + "}"
		s.do("apply -n own -f -", fmt.Sprintf(`
	{"apiVersion": "supd/v1", "kind": "Namespace", "metadata": {"name": "own", "annotations": %[1]s}, "spec": {"privileged": true}}
	{"apiVersion": "supd/v1", "kind": "Service", "metadata": {"name": "more"}, "spec": {"publishNotReadyAddresses": true}}
	{"apiVersion": "supd/v1", "kind": "Program", "metadata": {"name": "p"}, "spec": {"env": [{"name": "A", "value": %[2]s}]}}
	{"apiVersion": "supd/v1", "kind": "StatefulSet", "metadata": {"name": "kv", "annotations": %[1]s}, "spec": {"processes": [{"name": "main", "command": ["echo", %[2]s]}]}}`,
			annotations, text()), exitOK, "")
		var want map[string]string
		if err := json.Unmarshal([]byte(annotations), &want); err != nil {
			t.Fatal(err)
		}
		other := script(t, nil)
		for _, kind := range []string{"ns", "prog -n own", "sts -n own", "svc -A"} {
			export := s.do("get "+kind+" -o "+[]string{"yaml", "json"}[seed%2], "", exitOK, "")
			if out := s.do("apply -f -", export, exitOK, ""); strings.Count(out, " unchanged\n") != strings.Count(out, "\n") {
				t.Errorf("seed %d: the export of %s does not apply as unchanged:\n%s", seed, kind, out)
			}
			other.do("apply -f -", export, exitOK, "")
		}
		if got := other.n.View().Set("own", "kv").Meta.Annotations; !maps.Equal(got, want) {
			t.Errorf("seed %d: got %q, want %q", seed, got, want)
		}
	}
	if v := s.n.View(); !v.Service("own", "kv").Auto || v.Namespace("default") != nil {
		t.Error("applying an export stored an object that no user defined")
	}
}

func TestApplyTakesKubectlsFlags(t *testing.T) {
	t.Parallel()
	s := script(t, nil)
	dir := filepath.Dir(write(t, "a.yaml", setsNamed("a")))
	if err := os.CopyFS(dir, fstest.MapFS{"x/y/b.yaml": {Data: []byte(setsNamed("b"))}, ".git/c.yaml": {Data: []byte("{")}}); err != nil {
		t.Fatal(err)
	}
	s.do("apply -R --dry-run=client -f "+dir, "", exitOK, "statefulset/b created (dry run)")
	s.do("apply --dry-run=true -f "+dir, "", exitOK, "(dry run)")
	s.do("apply --dry-run=false -f "+dir, "", exitOK, "statefulset/a created\n")
	s.do("get sts b", "", exitNotFound, "")
	s.do("apply --dry-run=perhaps -f "+dir, "", exitUsage, "expected server")
	s.do("apply --prune -l app=web -f "+dir, "", exitUsage, "Delete sets by name")
	hs := httptest.NewServer(http.NotFoundHandler())
	defer hs.Close()
	s.do("apply -f "+hs.URL, "", exitUsage, "curl")
}
