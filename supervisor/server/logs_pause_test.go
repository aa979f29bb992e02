package server_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/server"
	"supd/supervisor/test/servertest"
)

// pipedAnswer is an unbuffered ResponseWriter that has the deadlines of a connection.
type pipedAnswer struct{ net.Conn }

func (pipedAnswer) Header() http.Header { return http.Header{} }
func (pipedAnswer) WriteHeader(int)     {}
func (pipedAnswer) Flush()              {}

// longLog is an agent whose logs take many reads.
type longLog struct{ *servertest.Node }

const longLogSize = 200_000

func (longLog) Logs(context.Context, string, string, client.LogOptions) (io.ReadCloser, error) {
	r, w := io.Pipe()
	go func() { _, _ = io.WriteString(w, strings.Repeat("\n", longLogSize)) }() // exits when the log is closed
	return r, nil
}

// A reader that pauses gets the whole log, even if the member is removed meanwhile. It cannot block a request that has timed
// out.
func TestLogWaitsForItsReader(t *testing.T) {
	t.Parallel()
	for pause, want := range map[time.Duration]int{time.Minute: longLogSize, 3 * time.Minute: 0} {
		synctest.Test(t, func(t *testing.T) {
			n := servertest.New("node-1")
			n.Form(1)
			n.Put(servertest.Web(1))
			n.Settle()
			o := n.Options()
			o.Agent = longLog{n}
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			ours, theirs := net.Pipe()
			go func() {
				defer theirs.Close()
				r := httptest.NewRequestWithContext(ctx, "GET", "http://localhost/v1/namespaces/default/members/web-0/logs?follow=1", nil)
				servertest.Trusting(server.New(o).Handler()).ServeHTTP(pipedAnswer{theirs}, r)
			}()
			synctest.Wait()
			n.Do(&state.DeleteSet{Namespace: "default", Name: "web"})
			n.Settle()
			<-time.After(pause)
			if got, err := io.ReadAll(ours); err != nil || len(got) != want {
				t.Errorf("after a pause of %v: got %d bytes, %v; want %d", pause, len(got), err, want)
			}
		})
	}
}
