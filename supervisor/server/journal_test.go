package server_test

import (
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"

	"supd/supervisor/client"
	"supd/supervisor/server"
	"supd/supervisor/spec"
)

// journal collects what a server logs.
type journal struct {
	mu   sync.Mutex
	text strings.Builder
}

func (j *journal) Write(b []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.Write(b)
}

// take returns the lines that were logged since the last call.
func (j *journal) take() []string {
	j.mu.Lock()
	defer j.mu.Unlock()
	defer j.text.Reset()
	return strings.FieldsFunc(j.text.String(), func(r rune) bool { return r == '\n' })
}

func journaled(t *testing.T) (*fixture, *journal) {
	t.Helper()
	j := &journal{}
	return newFixture(t, func(o *server.Options) { o.Logger = slog.New(slog.NewTextHandler(j, nil)) }), j
}

func TestEveryChangeIsOneLineOfTheJournal(t *testing.T) {
	t.Parallel()
	g, j := journaled(t)
	const web = "/v1/namespaces/default/statefulsets/web"
	for _, c := range []struct{ method, path, body, want string }{
		{"PUT", "/v1/accounts/ann", `{"role":"operator","namespaces":["shop"]}`, "action=PutAccount kind=token name=ann role=operator namespaces=[shop]"},
		{"DELETE", "/v1/accounts/ann", "", "action=RevokeAccount name=ann"},
		{"PUT", web + "/scale", `{"replicas":5}`, "action=ScaleSet namespace=default name=web replicas=5"},
		{"PUT", web + "/scale", `{"replicas":5}`, ""},
		{"PUT", web + "/scale?dryRun=1&", `{"replicas":6}`, ""},
		{"DELETE", web + "-none", "", ""},
		{"POST", "/v1/nodes/node-1/cordon", "", "action=CordonNode name=node-1 cordon=true"},
		{"POST", "/v1/nodes/node-1/uncordon", "", "action=CordonNode name=node-1 cordon=false"},
		{"PUT", "/v1/namespaces/shop/programs/p", `{"spec":{"command":["p"],"env":[{"name":"A","value":"s3cret"}]}}`, "action=PutProgram namespace=shop name=p"},
		{"PUT", "/v1/namespaces/shop/secrets/db", `{"data":{"password":"czNjcmV0"}}`, "action=PutSecret namespace=shop name=db"},
		{"POST", "/v1/namespaces/shop/secrets/db/keys", `{"set":{"password":"czNjcmV0"}}`, ""},
		{"POST", "/v1/namespaces/shop/secrets/db/keys", `{"set":{"user":"czNjcmV0"}}`, "action=PutSecret namespace=shop name=db"},
		{"DELETE", "/v1/namespaces/shop/secrets/db", "", "action=DeleteSecret namespace=shop name=db"},
	} {
		path := c.path
		if !strings.Contains(path, "?") {
			path += "?"
		}
		g.ask(identity{bearer: g.tokens["admin"]}, c.method, path+"reason=ticket", c.body)
		lines := j.take()
		switch {
		case c.want == "" && len(lines) > 0:
			t.Errorf("%s %s changes nothing but logs %q, want no line", c.method, c.path, lines)
		case c.want == "":
		case len(lines) != 1 || !strings.Contains(lines[0], "msg=change who=account:admin from=") || !strings.Contains(lines[0], " "+c.want+" reason=ticket result="):
			t.Errorf("%s %s logs %q, want one line with %q", c.method, c.path, lines, c.want)
		}
	}
}

func TestABulkApplyCannotForgeOrEvadeTheJournal(t *testing.T) {
	t.Parallel()
	g, j := journaled(t)
	reason := url.QueryEscape("x\" who=unix:root\nlevel=INFO msg=change who=unix:root\r\x1b[2K\u202e")
	apply := func(a, b string) []string {
		g.ask(identity{bearer: g.tokens["here"]}, http.MethodPost, client.ApplyPath+"?reason="+reason,
			`{"items":[{"service":{"metadata":{"name":"`+a+`"}}},{"service":{"metadata":{"name":"`+b+`"}}}]}`)
		return j.take()
	}
	const quoted = ` reason="x\" who=unix:root\nlevel=INFO msg=change who=unix:root\r\x1b[2K\u202e" result=`
	if lines := apply("a", "b"); len(lines) != 2 || !strings.Contains(lines[0], "name=a"+quoted+"created") || !strings.Contains(lines[1], "name=b"+quoted+"created") {
		t.Errorf("got %q, want one line for each service", lines)
	}
	g.n.FailWith(&spec.Error{Code: spec.CodeNoLeader, Reason: client.ReasonUnknown, Message: "the caller hung up"})
	if lines := apply("c", "d"); len(lines) != 2 || !strings.Contains(lines[1], "name=d"+quoted+"unknown") {
		t.Errorf("got %q, want a line for each service that may have been created", lines)
	}
}
