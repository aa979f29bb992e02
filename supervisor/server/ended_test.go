package server_test

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/core/explain"
	"supd/supervisor/server"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// serveOperator creates an operator's account, and serves n as if every request came from that account.
func serveOperator(t *testing.T, n *servertest.Node, expires time.Time) *client.Client {
	t.Helper()
	n.Do(&state.PutAccount{Name: "ci", UID: "uid-ci", Role: spec.RoleOperator, Kind: spec.AccountToken, Token: "0123456789ab", Hash: strings.Repeat("0", 64), Expires: expires})
	c, _ := serveBehind(t, n, func(h http.Handler) http.Handler {
		return servertest.As(server.Caller{Who: "account:ci", Role: spec.RoleOperator, Account: "ci"}, h)
	})
	return c
}

// openStreams opens each kind of stream. Each function returns the error with which its stream ends.
func openStreams(t *testing.T, c *client.Client) map[string]func() error {
	t.Helper()
	log, err := c.Logs(t.Context(), "default", "web-0", client.LogOptions{Follow: true, Tail: -1})
	if err != nil {
		t.Fatal(err)
	}
	w, err := c.Watch(t.Context(), client.Events, "", 0, client.ReadOptions{})
	if err != nil {
		t.Fatal(err)
	}
	exec := func(argv ...string) func() error {
		o := command(argv...)
		o.Stdin = true
		s, err := c.Exec(t.Context(), "default", "web-0", o)
		if err != nil {
			t.Fatal(err)
		}
		return func() error {
			defer s.Close()
			_ = s.Stdin(make([]byte, 200_000)) // unread input must not keep the client from receiving the final error
			_, err := s.Copy(io.Discard, io.Discard)
			return err
		}
	}
	return map[string]func() error{
		"a log": func() error {
			defer log.Close()
			_, err := io.Copy(io.Discard, log)
			return err
		},
		"a watch": func() error {
			defer w.Close()
			for {
				if _, err := w.Next(); err != nil {
					return err
				}
			}
		},
		"a command":            exec("cat"),
		"a command that hangs": exec("hang"),
		"a second command":     exec("cat"),
	}
}

// A caller whose access ends during a stream gets an error, regardless of the member's node. Without the error, the caller
// could not distinguish this from the normal end of the stream.
func TestStreamsReportThatAccessEnded(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"was revoked", "expired"} {
		for _, where := range []string{"on the member's node", "through another node"} {
			t.Run(how+" "+where, func(t *testing.T) {
				t.Parallel()
				n := servertest.Story()
				owner := n.View().MemberNamed("default", "web-0").Node
				n.Name = owner
				if where != "on the member's node" {
					_, hs := serve(t, n)
					n = servertest.Story()
					n.Name = "node-9"
					n.SetAPI(owner, strings.TrimPrefix(hs.URL, "http://"))
				}
				var expires time.Time
				if how == "expired" {
					expires = n.Now().Add(2 * time.Second)
				}
				c := serveOperator(t, n, expires)
				open := openStreams(t, c)
				ends := make(chan error, len(open))
				for what, end := range open {
					go func() {
						err := end()
						var e *spec.Error
						if !errors.As(err, &e) || e.Code != spec.CodeRefused || e.Reason != client.ReasonAccessEnded || !strings.Contains(e.Message, "account ci "+how) {
							t.Errorf("%s ended with %v, want AccessEnded", what, err)
						}
						ends <- nil
					}()
				}
				if how == "was revoked" {
					n.Do(&state.RevokeAccount{Name: "ci"})
				}
				for range open {
					<-ends
				}
			})
		}
	}
}

// A node that forwards a watch to the leader reports why the watch ended.
func TestForwardedStreamReportsItsEnd(t *testing.T) {
	t.Parallel()
	leader := servertest.Story()
	leader.Do(&state.PutAccount{Name: "ci", UID: "uid-ci", Role: spec.RoleOperator, Kind: spec.AccountToken, Token: "0123456789ab", Hash: strings.Repeat("0", 64)})
	_, hs := serve(t, leader)
	n := servertest.Story()
	n.Name = "node-2"
	n.SetStatus(func(st *explain.NodeReport) {
		st.Leading, st.Leader, st.LeaderAPI = false, "node-1", strings.TrimPrefix(hs.URL, "http://")
	})
	w, err := serveOperator(t, n, time.Time{}).Watch(t.Context(), client.Nodes, "", 0, client.ReadOptions{Consistent: true})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	n.Do(&state.RevokeAccount{Name: "ci"})
	for err == nil {
		_, err = w.Next()
	}
	if e := asSpec(t, err); e.Reason != client.ReasonAccessEnded {
		t.Errorf("the watch ended with %v, want AccessEnded", err)
	}
}
