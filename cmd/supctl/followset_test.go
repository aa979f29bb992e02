package main

import (
	"bufio"
	"bytes"
	"io"
	"net/http/httptest"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/server"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// background is a command that runs while the test continues.
type background struct {
	out    *bufio.Reader
	errs   bytes.Buffer
	status chan int
}

func inBackground(t *testing.T, n *servertest.Node, args ...string) *background {
	t.Helper()
	r, w := io.Pipe()
	f := &background{out: bufio.NewReader(r), status: make(chan int, 1)}
	a := &app{stdin: strings.NewReader(""), stdout: w, stderr: io.MultiWriter(w, &f.errs), now: n.Now}
	go func() {
		f.status <- a.run(t.Context(), args)
		_ = w.Close()
	}()
	t.Cleanup(func() { _ = r.Close() })
	return f
}

// until reads the output up to a line that contains text.
func (f *background) until(t *testing.T, text string) {
	t.Helper()
	for {
		line, err := f.out.ReadString('\n')
		if err != nil {
			t.Fatalf("the output ended without %q: %v", text, err)
		}
		if strings.Contains(line, text) {
			return
		}
	}
}

// end waits for the command, and returns its exit status and its standard error.
func (f *background) end() (int, string) {
	_, _ = io.Copy(io.Discard, f.out) // ends with the command
	return <-f.status, f.errs.String()
}

// others serves all nodes except the first from one server.
func others(t *testing.T, n *servertest.Node) *httptest.Server {
	t.Helper()
	o := n.Options()
	o.Node = "node-2"
	hs := httptest.NewServer(servertest.Trusting(server.New(o).Handler()))
	t.Cleanup(hs.Close)
	n.SetAPI("node-2", strings.TrimPrefix(hs.URL, "http://"))
	n.SetAPI("node-3", strings.TrimPrefix(hs.URL, "http://"))
	return hs
}

// logs -f on a set also follows members that start later, and exits when the set is deleted.
func TestFollowedSetGrows(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(3)
	n.Put(servertest.Web(2))
	n.Settle()
	others(t, n)
	f := inBackground(t, n, "--addr", serve(t, n), "logs", "web", "--all-members", "-f", "--prefix", "--tail", "1")
	f.until(t, "three")
	f.until(t, "three")
	n.Put(servertest.Web(3))
	n.Settle()
	f.until(t, "[web-2] default/web-2 main one")
	n.Do(&state.DeleteSet{Namespace: spec.DefaultNS, Name: "web"})
	n.Settle()
	if status, errs := f.end(); status != exitOK || errs != "" {
		t.Errorf("after the set's deletion, logs exited with %d and %q, want 0 and no error", status, errs)
	}
}

// An interrupted log is reported immediately, and the other logs continue. The command fails only when no log is left.
func TestFollowedSetLosesMembers(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(2)
	n.Put(servertest.Web(2))
	n.Settle()
	hs := others(t, n)
	f := inBackground(t, n, "--addr", serve(t, n), "logs", "web", "--all-members", "-f", "--tail", "1")
	f.until(t, "three")
	f.until(t, "three")
	hs.CloseClientConnections()
	f.until(t, "the other logs continue")
	n.Do(&state.Restart{Namespace: spec.DefaultNS, Set: "web"})
	n.Settle()
	f.until(t, "one") // this line is from the member's new start
	n.Do(&state.DeleteSet{Namespace: spec.DefaultNS, Name: "web"})
	n.Settle()
	if status, errs := f.end(); status != exitOK || !strings.Contains(errs, " was interrupted: node node-2 stopped responding") {
		t.Errorf("logs exited with %d and %q, want 0 and a note about the interrupted log", status, errs)
	}
}

func TestFollowedSetIsUnreachable(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(2)
	n.Do(&state.CordonNode{Name: "node-1", Cordon: true})
	n.Put(servertest.Web(1))
	n.Settle()
	n.SetAPI("node-2", "127.0.0.1:1")
	r := call(t, t.Context(), n, "", "--addr", serve(t, n), "logs", "web", "--all-members", "-f")
	if r.status != exitNoLeader || !strings.Contains(r.stderr, "node-2 is not responding") {
		t.Errorf("with no member's node responding, logs exited with %d and %q, want 5 and the node's name", r.status, r.stderr)
	}
}
