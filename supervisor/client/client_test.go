package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"supd/supervisor/client"
	"supd/supervisor/spec"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func answer(w http.ResponseWriter, status int, e *spec.Error) {
	w.WriteHeader(status)
	_, _ = w.Write(client.MarshalError(e))
}

func open(t *testing.T, addr string, o client.Options) *client.Client {
	t.Helper()
	c, err := client.New(addr, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// TestSocketPathMayBeLong connects to a socket whose path exceeds the length limit of a Unix socket address.
func TestSocketPathMayBeLong(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), strings.Repeat("d", 100), strings.Repeat("e", 100))
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "supd.sock")
	short, done, err := client.ShortSocketPath(path)
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("unix", short)
	done()
	if err != nil {
		t.Fatal(err)
	}
	hs := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(client.Version{Version: "v", Node: "n"})
	}), ReadHeaderTimeout: time.Second}
	served := make(chan error, 1)
	go func() { served <- hs.Serve(l) }()
	t.Cleanup(func() { _ = hs.Close(); <-served })
	v, err := open(t, "unix://"+path, client.Options{}).ServerVersion(t.Context())
	if err != nil || v.Node != "n" {
		t.Errorf("with a socket path of %d characters: got %+v and %v, want the version of node n", len(path), v, err)
	}
}

func TestAddresses(t *testing.T) {
	t.Parallel()
	for addr, ok := range map[string]bool{
		"unix:///run/supd.sock": true, "/run/supd.sock": true, "http://127.0.0.1:7950": true, "localhost:7950": true,
		"": false, "unix://": false, "https://x:1": true, "nonsense": false,
	} {
		if _, err := client.New(addr, client.Options{}); (err == nil) != ok {
			t.Errorf("New(%q) = %v, want success: %t", addr, err, ok)
		} else if err != nil && spec.CodeOf(err) != spec.CodeInvalid {
			t.Errorf("New(%q) = %v, want CodeInvalid", addr, err)
		}
	}
}

// TestRetries checks which requests are retried after each kind of failure.
func TestRetries(t *testing.T) {
	t.Parallel()
	one := 1
	put := func(c *client.Client, o client.WriteOptions) error {
		_, _, err := c.PutStatefulSet(context.Background(), &spec.StatefulSet{Metadata: spec.Meta{Namespace: "ns", Name: "web"}}, o)
		return err
	}
	restart := func(c *client.Client, o client.WriteOptions) error {
		_, err := c.RestartSet(context.Background(), "ns", "web", client.RestartRequest{}, o)
		return err
	}
	scale := func(c *client.Client, o client.WriteOptions) error {
		_, _, err := c.Scale(context.Background(), "ns", "web", client.ScaleRequest{Replicas: &one, CurrentReplicas: &one}, o)
		return err
	}
	read := func(c *client.Client, _ client.WriteOptions) error {
		_, err := c.Cluster(context.Background())
		return err
	}
	for _, x := range []struct {
		name   string
		do     func(*client.Client, client.WriteOptions) error
		reason string
		opts   client.Options
		write  client.WriteOptions
		again  bool
	}{
		{"put without a leader", put, client.ReasonNoLeader, client.Options{}, client.WriteOptions{}, true},
		{"restart without a leader", restart, client.ReasonNoLeader, client.Options{}, client.WriteOptions{}, true},
		{"put with NoRetry", put, client.ReasonNoLeader, client.Options{NoRetry: true}, client.WriteOptions{}, false},
		{"put with an unknown outcome", put, client.ReasonUnknown, client.Options{}, client.WriteOptions{}, false},
		{"put with RetryUnknown", put, client.ReasonUnknown, client.Options{RetryUnknown: true}, client.WriteOptions{}, true},
		{"conditional put with RetryUnknown", put, client.ReasonUnknown, client.Options{RetryUnknown: true}, client.WriteOptions{IfVersion: 7}, false},
		{"conditional scale with RetryUnknown", scale, client.ReasonUnknown, client.Options{RetryUnknown: true}, client.WriteOptions{}, false},
		{"restart with RetryUnknown", restart, client.ReasonUnknown, client.Options{RetryUnknown: true}, client.WriteOptions{}, false},
		{"read without a leader", read, client.ReasonNoLeader, client.Options{RetryUnknown: true}, client.WriteOptions{}, false},
	} {
		var calls atomic.Int32
		hs := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if calls.Add(1) == 1 {
				answer(w, http.StatusServiceUnavailable, &spec.Error{Code: spec.CodeNoLeader, Reason: x.reason, Message: "no leader"})
				return
			}
			_, _ = io.WriteString(w, "{}")
		}))
		err := x.do(open(t, hs.URL, x.opts), x.write)
		if again := calls.Load() > 1; again != x.again || (err == nil) != x.again {
			t.Errorf("%s: got %d calls and %v, want a retry: %t", x.name, calls.Load(), err, x.again)
		}
		hs.Close()
	}
}

// If the last attempt times out, the error still includes the response to the earlier attempt. A plan changes nothing, so
// its outcome is never reported as unknown.
func TestTimeoutKeepsTheEarlierError(t *testing.T) {
	t.Parallel()
	synctest.Test(t, testTimeoutKeepsTheEarlierError)
}

// leaderless answers every second request, and lets the others time out.
type leaderless struct{ calls atomic.Int32 }

func (l *leaderless) RoundTrip(r *http.Request) (*http.Response, error) {
	if l.calls.Add(1)%2 == 0 {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	w := httptest.NewRecorder()
	answer(w, http.StatusServiceUnavailable, &spec.Error{Code: spec.CodeNoLeader, Reason: client.ReasonNoLeader, Message: "there is no leader"})
	return w.Result(), nil
}

func testTimeoutKeepsTheEarlierError(t *testing.T) {
	daemon := &leaderless{}
	c := open(t, "http://127.0.0.1:1", client.Options{RequestTimeout: time.Minute, Transport: daemon})
	_, err := c.Preview(context.Background(), client.PreviewRequest{StatefulSet: &spec.StatefulSet{Metadata: spec.Meta{Namespace: "ns", Name: "web"}}}, client.WriteOptions{})
	if err == nil || err.Error() != "there is no leader" {
		t.Errorf("Preview = %v, want the daemon's error", err)
	}
	_, err = c.RestartSet(context.Background(), "ns", "web", client.RestartRequest{}, client.WriteOptions{})
	if err == nil || !strings.Contains(err.Error(), "the outcome of") || !strings.Contains(err.Error(), " is unknown: ") || !strings.Contains(err.Error(), "there is no leader") {
		t.Errorf("RestartSet = %v, want both the unknown outcome and the daemon's error", err)
	}
	if calls := daemon.calls.Load(); calls != 4 {
		t.Errorf("%d calls, want 4", calls)
	}
}

// TestErrors checks that an error keeps the code, reason and details that the daemon sent.
func TestErrors(t *testing.T) {
	t.Parallel()
	hs := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/cluster" {
			w.WriteHeader(http.StatusNotFound)
			_, _ = io.WriteString(w, "404 page not found")
			return
		}
		if r.Header.Get("If-Match") != `"12"` || r.URL.Query().Get("reason") != "a b" {
			t.Errorf("got If-Match %s and reason %s, want version 12 and the reason \"a b\"", r.Header.Get("If-Match"), r.URL.Query().Get("reason"))
		}
		answer(w, http.StatusConflict, &spec.Error{Code: spec.CodeRefused, Reason: "Unhealthy", Message: "no", Details: []string{"web-1: sick"}})
	}))
	t.Cleanup(hs.Close)
	c := open(t, hs.URL, client.Options{})
	_, err := c.Delete(t.Context(), client.StatefulSets, "default", "web", client.WriteOptions{IfVersion: 12, Reason: "a b"})
	var e *spec.Error
	if !errors.As(err, &e) || e.Code != spec.CodeRefused || e.Reason != "Unhealthy" || len(e.Details) != 1 {
		t.Errorf("got %+v, want the daemon's refusal with its reason and details", err)
	}
	if _, err := c.Cluster(t.Context()); spec.CodeOf(err) != spec.CodeNotFound {
		t.Errorf("a 404 response from another kind of server: got %v, want NotFound", err)
	}
}

// TestPaths checks that object paths escape special characters, and omit the namespace for nodes.
func TestPaths(t *testing.T) {
	t.Parallel()
	if got := client.Programs.ObjectPath("default", "registry/mysql:5.7"); got != "/v1/namespaces/default/programs/registry%2Fmysql:5.7" {
		t.Errorf("got %s, want a path with the slash escaped", got)
	}
	if got := client.Nodes.ObjectPath("default", "node-1"); got != "/v1/nodes/node-1" {
		t.Errorf("got %s, want /v1/nodes/node-1", got)
	}
}

// TestErrorsKeepTheirCause checks that errors.Is finds the cause of a failed request. The exception is io.EOF, which callers
// would mistake for the end of a stream.
func TestErrorsKeepTheirCause(t *testing.T) {
	t.Parallel()
	for cause, want := range map[error]bool{errors.New("another cluster"): true, io.EOF: false} {
		tr := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
			return nil, &net.OpError{Op: "dial", Err: cause}
		}}
		err := open(t, "http://supd", client.Options{Transport: tr}).Ready(t.Context())
		if errors.Is(err, cause) != want || spec.CodeOf(err) != spec.CodeNoLeader {
			t.Errorf("Ready = %v; want NoLeader, and errors.Is(%v) = %t", err, cause, want)
		}
	}
}
