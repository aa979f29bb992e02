package hooks

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/core/template"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// A hook's request is rendered like a probe's, and succeeds with the same responses.
func TestHTTPHookReportsItsOutcome(t *testing.T) {
	t.Parallel()
	hang := make(chan struct{})
	var asked string
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked = r.URL.String() + " " + r.Header.Get("X-Set")
		switch r.URL.Path {
		case "/no":
			http.Error(w, "not now", http.StatusConflict)
		case "/hang":
			<-hang
		}
	}))
	t.Cleanup(srv.Close)
	t.Cleanup(func() { close(hang) })
	at := netip.MustParseAddrPort(srv.Listener.Addr().String())
	f := &template.Facts{Member: template.Member{Name: "web-0", IP: at.Addr().String(), Ports: map[string]int{"admin": int(at.Port())}}, Set: template.Set{Name: "web"}}
	hr := &Runner{Part: reconcile.Part{Template: &spec.Template{Processes: []spec.Process{{Name: "main"}}}}}
	hook := func(path string, port spec.IntOrString) spec.Hook {
		return spec.Hook{HTTP: &spec.HTTPGet{Path: path, Port: port, Scheme: "http", Headers: map[string]string{"X-Set": "${set.name}"}}}
	}
	for _, c := range []struct {
		name string
		hook spec.Hook
		says string // a part of the error, or "" if the hook succeeds
	}{
		{"the server accepts the request", hook("/bye?who=${member.name}", "admin"), ""},
		{"the server refuses the request", hook("/no", "admin"), "returned status 409. Output: not now"},
		{"the server does not respond in time", hook("/hang", "admin"), "timed out"},
		{"no server listens on the port", hook("/", "1"), "connection refused"},
		{"the port's name is unknown", hook("/", "admim"), `Did you mean "admin"`},
		{"the path is an invalid template", hook("/${nope}", "admin"), "nope"},
	} {
		do, err := hr.actionOf(Call{Hook: spec.HookPreStop, Process: "main"}, c.hook, keeper.Exec{}, f)
		if err == nil {
			within := time.Minute
			if c.hook.HTTP.Path == "/hang" {
				within = 200 * time.Millisecond
			}
			err = do.get(t.Context(), spec.HookPreStop, within)
		}
		if (err == nil) != (c.says == "") || (err != nil && (!strings.Contains(err.Error(), c.says) || !failedHook(err))) {
			t.Errorf("%s: got %v, want %q", c.name, err, c.says)
		}
		if c.says == "" && asked != "/bye?who=web-0 web" {
			t.Errorf("%s: the server got the request %q, want the rendered path and header", c.name, asked)
		}
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	do, err := hr.actionOf(Call{Hook: spec.HookPreStop, Process: "main"}, hook("/", "admin"), keeper.Exec{}, f)
	if err != nil {
		t.Fatal(err)
	}
	if err := do.get(ended, spec.HookPreStop, time.Second); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v for a cancelled request, want context.Canceled instead of a failed hook", err)
	}
}

func TestOnlyHookFailuresCountAsFailedHooks(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		err  error
		want bool
	}{
		{failure.Newf(spec.ReasonHookFailed, "x"), true},
		{failure.Newf(spec.ReasonKeeperDown, "x"), false},
		{context.Canceled, false},
		{errors.New("disk"), false},
	} {
		if got := failedHook(c.err); got != c.want {
			t.Errorf("failedHook(%v) = %v, want %v", c.err, got, c.want)
		}
	}
}
