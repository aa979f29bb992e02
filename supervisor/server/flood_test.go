package server_test

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"supd/supervisor/server"
	"supd/supervisor/test/waittest"
)

// lines collects a log.
type lines struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lines) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

func (l *lines) all() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

func body(t *testing.T, resp *http.Response) string {
	t.Helper()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// serveFixture serves a fixture over the network. The header X-Test-Token names the account that sends a request.
func serveFixture(t *testing.T, g *fixture) (*server.Server, *httptest.Server) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- g.s.Run(ctx) }()
	hs := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if name := r.Header.Get("X-Test-Token"); name != "" {
			r.Header.Set("Authorization", "Bearer "+g.tokens[name])
		}
		if r.Header.Get("X-Test-Node") != "" {
			r = r.WithContext(server.WithCaller(r.Context(), server.Caller{Who: "node:node-2", Node: "node-2"}))
		}
		g.s.Handler().ServeHTTP(w, r)
	}))
	hs.Config.ConnContext = server.ConnContext
	g.s.Watch(hs.Config)
	hs.Start()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
		hs.Close()
	})
	return g.s, hs
}

// Idle connections displace only each other. A node keeps its earlier connection, health checks get a response, and the
// number of connections stays bounded.
func TestFloodOfConnections(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	g := newFixture(t, func(o *server.Options) { o.Limits.Connections = 64 })
	_, hs := serveFixture(t, g)
	// No http.Transport is used, because it discards a healthy connection if its own goroutines are delayed by 50 ms.
	node, err := net.Dial("tcp", hs.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	answers := bufio.NewReader(node)
	heartbeat := func() {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, hs.URL+"/v1/internal/leases", http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("X-Test-Node", "1")
		if err := req.Write(node); err != nil {
			t.Fatalf("the node lost its connection: %v", err)
		}
		resp, err := http.ReadResponse(answers, req)
		if err != nil {
			t.Fatalf("the node lost its connection: %v", err)
		}
		_, _ = io.Copy(io.Discard, resp.Body)
		_ = resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			t.Fatalf("a node's request = %d, want 200", resp.StatusCode)
		}
	}
	heartbeat()
	var crowd []net.Conn
	defer func() {
		for _, c := range crowd {
			_ = c.Close()
		}
	}()
	for i := range 2000 {
		c, err := net.Dial("tcp", hs.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		crowd = append(crowd, c)
		if i%200 == 0 {
			heartbeat()
		}
	}
	heartbeat()
	resp, err := http.Get(hs.URL + "/healthz")
	if err != nil {
		t.Fatal(err)
	}
	_ = resp.Body.Close()
	resp, err = http.Get(hs.URL + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if text := body(t, resp); strings.Contains(text, `supd_api_refused_total{why="connections"} 0`) {
		t.Error("no connection was refused")
	}
	http.DefaultClient.CloseIdleConnections()
}
