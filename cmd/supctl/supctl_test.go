package main

import (
	"bytes"
	"context"
	"flag"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"supd/supervisor/client"
	"supd/supervisor/server"
	"supd/supervisor/test/manualtest"
	"supd/supervisor/test/servertest"
)

var update = flag.Bool("update", false, "rewrite golden files")

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m)
}

// serve starts a server on a simulated node and returns its address.
func serve(t *testing.T, n *servertest.Node) string {
	t.Helper()
	return serveThrough(t, n, servertest.Trusting)
}

// serveThrough is serve with a wrapper around the daemon's handler.
func serveThrough(t *testing.T, n *servertest.Node, wrap func(http.Handler) http.Handler) string {
	t.Helper()
	s := server.New(n.Options())
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	hs := httptest.NewUnstartedServer(wrap(s.Handler()))
	path := filepath.Join(t.TempDir(), "supd.sock")
	short, named, err := client.ShortSocketPath(path)
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("unix", short)
	named()
	if err != nil {
		t.Fatal(err)
	}
	if err := hs.Listener.Close(); err != nil {
		t.Fatal(err)
	}
	hs.Listener = l
	hs.Config.ConnContext = server.ConnContext
	hs.Start()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("Run = %v", err)
		}
		hs.Close()
	})
	return "unix://" + path
}

// result is the outcome of one call of supctl.
type result struct {
	status         int
	stdout, stderr string
}

// call runs supctl at the simulated time of n. n may be nil if the command needs no daemon.
func call(t *testing.T, ctx context.Context, n *servertest.Node, stdin string, args ...string) result {
	t.Helper()
	var out, errs bytes.Buffer
	a := &app{stdin: strings.NewReader(stdin), stdout: &out, stderr: &errs, now: servertest.Epoch.UTC}
	if n != nil {
		a.now = n.Now
	}
	status := a.run(ctx, args)
	return result{status, out.String(), errs.String()}
}

func golden(t *testing.T, name, got string) {
	t.Helper()
	path := filepath.Join("testdata", name)
	if *update {
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("%s differs (go test -update rewrites it); got:\n%s\nwant:\n%s", path, got, want)
	}
}

var viewHash = regexp.MustCompile(`[0-9a-f]{64}`)

// TestGoldenOutput compares every table and output format with its golden file.
func TestGoldenOutput(t *testing.T) {
	t.Parallel()
	n := servertest.Story()
	addr := serve(t, n)
	other := httptest.NewServer(servertest.Trusting(server.New(n.Options()).Handler())) // nodes reach each other by TCP
	t.Cleanup(other.Close)
	n.SetAPI("node-2", strings.TrimPrefix(other.URL, "http://"))
	for name, args := range map[string]string{
		"get-sts":          "get sts",
		"get-sts-wide":     "get statefulsets -o wide",
		"get-sts-all":      "get sts -A",
		"get-sts-name":     "get sts -o name",
		"get-sts-json":     "get sts web -o json",
		"get-sts-yaml":     "get sts web -o yaml",
		"get-sts-label":    "get sts -l app=db",
		"get-none":         "get sts -n nowhere",
		"get-members":      "get members",
		"get-members-wide": "get pods -o wide",
		"get-members-all":  "get m -A",
		"get-member-path":  "get m web-1 -o jsonpath={.status.reason}",
		"get-names-path":   "get m -o jsonpath={.items[*].metadata.name}",
		"get-two":          "get m web-0 db-0",
		"get-volumes":      "get pvc",
		"get-volumes-wide": "get vol -o wide",
		"get-services":     "get svc",
		"get-programs":     "get prog",
		"get-revisions":    "get rev",
		"rollout-history":  "rollout history db",
		"get-nodes":        "get no",
		"get-nodes-wide":   "get nodes -o wide",
		"get-events":       "get ev",
		"get-slash":        "get sts/web",
		"volume-list":      "volume list",
		"node-list":        "node list",
		"events-for":       "events --for m/web-1",
		"events-wide":      "events --for no/node-3 -o wide",
		"describe-sts":     "describe sts web",
		"describe-rollout": "describe sts db",
		"describe-member":  "describe m web-1",
		"describe-volume":  "volume describe data-web-2",
		"describe-node":    "describe node node-3",
		"describe-service": "describe svc db",
		"describe-program": "describe prog mysql:5.7",
		"explain-set":      "explain web",
		"explain-member":   "explain web-1",
		"explain-volume":   "explain data-web-2",
		"explain-node":     "explain node-3",
		"explain-json":     "explain web-1 -o json",
		"cluster-status":   "cluster status",
		"cluster-json":     "cluster status -o json",
		"logs":             "logs web-0 --tail 2",
		"logs-all":         "logs web --all-members --prefix --tail 1",
		"wait":             "wait sts/web --for=replicas=2",
	} {
		r := call(t, t.Context(), n, "", append(strings.Fields(args), "--addr", addr)...)
		if r.status != exitOK {
			t.Errorf("supctl %s = %d, want 0: %s", args, r.status, r.stderr)
		}
		golden(t, "output/"+name+".txt", "$ supctl "+args+"\n"+viewHash.ReplaceAllString(r.stdout, "#")+r.stderr)
	}
}

// TestHelp checks that the manual's page of commands matches their --help output.
func TestHelp(t *testing.T) {
	t.Parallel()
	var commands []manualtest.Command
	var walk func(args []string)
	a := &app{}
	walk = func(args []string) {
		r := call(t, t.Context(), nil, "", append(args, "--help")...)
		if r.status != exitOK || r.stderr != "" {
			t.Errorf("supctl %v --help = %d and %q, want 0 and no error", args, r.status, r.stderr)
		}
		cmd, _, err := a.root().Find(args)
		if err != nil {
			t.Fatal(err)
		}
		commands = append(commands, manualtest.Command{Path: cmd.CommandPath(), Short: cmd.Short, Help: r.stdout})
		for _, c := range cmd.Commands() {
			if c.Name() != "completion" && c.Name() != "help" {
				walk(append(append([]string{}, args...), c.Name()))
			}
		}
	}
	walk(nil)
	shared := manualtest.SharedFlags{Title: "Definition flags", Line: `(filename|images|only-sets|recursive|var|var-file)[ []`, Command: "supctl apply"}
	manualtest.Printed(t, *update, "../../configs/docs/reference/supctl.md", "commands", manualtest.CommandPage(commands, shared))
}
