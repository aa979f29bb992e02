package server_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"go.uber.org/goleak"

	"supd/supervisor/client"
	"supd/supervisor/server"
	"supd/supervisor/test/servertest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// serve runs a server on a fake node, and returns a client for it.
func serve(t *testing.T, n *servertest.Node) (*client.Client, *httptest.Server) {
	t.Helper()
	return serveBehind(t, n, servertest.Trusting)
}

// serveBehind is serve with a middleware that decides who the caller is.
func serveBehind(t *testing.T, n *servertest.Node, identify func(http.Handler) http.Handler) (*client.Client, *httptest.Server) {
	t.Helper()
	s := server.New(n.Options())
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	hs := httptest.NewUnstartedServer(identify(s.Handler()))
	hs.Config.ConnContext = server.ConnContext
	hs.Start()
	tr := client.NewTransport(nil)
	c, err := client.New(hs.URL, client.Options{RequestTimeout: 20 * time.Second, Transport: tr})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("Run = %v", err)
		}
		c.Close()
		tr.CloseIdleConnections()
		hs.Close()
	})
	return c, hs
}

// newHTTP serves s without running it, and returns its URL.
func newHTTP(t *testing.T, s *server.Server) string {
	t.Helper()
	hs := httptest.NewServer(servertest.Trusting(s.Handler()))
	t.Cleanup(hs.Close)
	return hs.URL
}
