package server_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"supd/supervisor/server"
	"supd/supervisor/test/servertest"
)

// yielding counts the transfers of leadership.
type yielding struct {
	server.Membership
	yields int
}

func (*yielding) MayLeave(string) error { return nil }

func (y *yielding) Yield(context.Context) error {
	y.yields++
	return errors.New("leadership was given up")
}

// A route that does more than propose an entry has no side effects in a dry run.
func TestDryRunOutsideTheLog(t *testing.T) {
	t.Parallel()
	for path, want := range map[string]int{
		"/v1/cluster/transfer-leader":     http.StatusOK,
		"/v1/nodes/node-1/leave":          http.StatusOK,
		"/v1/nodes/node-1/upgrade-keeper": http.StatusBadRequest,
	} {
		n := servertest.New("node-1")
		n.Form(3)
		o, y, before := n.Options(), &yielding{}, n.View().Index
		o.Membership = y
		w := httptest.NewRecorder()
		r := httptest.NewRequest(http.MethodPost, "http://localhost"+path+"?dryRun=1", nil)
		servertest.Trusting(server.New(o).Handler()).ServeHTTP(w, r)
		if w.Code != want {
			t.Errorf("%s = %d: %s; want %d", path, w.Code, w.Body, want)
		}
		if !n.Status().Leading || y.yields > 0 || n.View().Index != before {
			t.Errorf("%s: the dry run changed the leader or the log", path)
		}
	}
}
