package server_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"supd/supervisor/client"
	"supd/supervisor/server"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

func TestANodeThatCannotRedactIsQuotedOnlyWithoutSecrets(t *testing.T) {
	t.Parallel()
	n, c, _ := spread(t)
	o := n.Options()
	o.Node = "node-2"
	current := servertest.Trusting(server.New(o).Handler())
	older := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		q := r.URL.Query()
		q.Del("redacted") // 0.7.0 ignores it
		r.URL.RawQuery = q.Encode()
		current.ServeHTTP(w, r)
	}))
	t.Cleanup(older.Close)
	n.SetAPI("node-2", strings.TrimPrefix(older.URL, "http://"))

	quote := func() (string, error) {
		log, err := c.Logs(t.Context(), "default", memberOn(t, n, "node-2"), client.LogOptions{Tail: 1, Redacted: true})
		if err != nil {
			return "", err
		}
		defer log.Close()
		text, err := io.ReadAll(log)
		return string(text), err
	}
	if got, err := quote(); err != nil || !strings.HasSuffix(got, "three\n") {
		t.Errorf("without secrets: got %q and %v, want the last line", got, err)
	}

	set := servertest.Web(3)
	set.Spec.Volumes, set.Spec.Processes[0].Readiness = nil, nil
	set.Spec.Processes[0].Env = spec.Env{{Name: "PASSWORD", FromFile: "/etc/app/password"}}
	n.Put(set)
	n.Settle()
	if got, err := quote(); err == nil || spec.CodeOf(err) != spec.CodeRefused {
		t.Errorf("with a secret: got %q and %v, want a refusal", got, err)
	}
}
