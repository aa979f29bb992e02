package webhook_test

import (
	"context"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"supd/supervisor/api"
	"supd/supervisor/node/webhook"
	"supd/supervisor/spec"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// try sends a test message with a secret that has these keys and values, and returns all that a user would see.
func try(ctx context.Context, keysAndValues ...string) string {
	values := api.SecretValues{}
	for i := 0; i < len(keysAndValues); i += 2 {
		values[keysAndValues[i]] = api.SecretValue{Value: []byte(keysAndValues[i+1])}
	}
	receiver, err := webhook.NewReceiver(values)
	if err != nil {
		return err.Error()
	}
	answer, err := receiver.Test(ctx, api.WebhookMessage{}, spec.WebhookJSON)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%s, accepted: %t, %s", answer.Status, answer.Accepted, answer.Body+answer.Heartbeat)
}

func TestNoAnswerRevealsTheSecret(t *testing.T) {
	t.Parallel()
	const path = "/hooks/mandrake?token=mandrake%2Broot"
	raw := func(text string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			conn, _, _ := http.NewResponseController(w).Hijack()
			defer conn.Close()
			fmt.Fprintf(conn, text, r.URL)
		}
	}

	for name, c := range map[string]struct {
		handler http.HandlerFunc
		want    string
	}{
		"an echo": {func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprintln(w, "got", r.Host, strings.ReplaceAll(r.URL.String(), "/", `\/`), r.FormValue("token"), r.Header.Get("Authorization"))
		}, "200 OK, accepted: true, got (hidden)"},
		"a redirect": {func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/moved" {
				http.Redirect(w, r, "/moved", http.StatusTemporaryRedirect)
			}
		}, "307 Temporary Redirect, accepted: false"},
		"an endless body": {func(w http.ResponseWriter, r *http.Request) {
			for r.Context().Err() == nil {
				fmt.Fprint(w, "more ")
			}
		}, "200 OK, accepted: true, more more"},
		"the URL as the status text": {raw("HTTP/1.1 404 %s\r\nContent-Length: 0\r\n\r\n"), "404 Not Found, accepted: false"},
		"an invalid redirect":        {raw("HTTP/1.1 302 Found\r\nLocation: :%s\r\nContent-Length: 0\r\n\r\n"), "(hidden)"},
		"no HTTP":                    {raw("%s\r\n\r\n"), "the request failed"},
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewServer(c.handler)
			defer server.Close()
			got := try(t.Context(), "url", server.URL+path+"\n", "authorization", "Bearer mandrake-leaf\n")
			if !strings.Contains(got, c.want) || strings.Contains(got, "mandrake") || strings.Contains(got, "127.0.0.1") || len(got) > 1100 {
				t.Errorf("got %.1200q, want a short text with %q and without the secret", got, c.want)
			}
		})
	}
}

func TestCredentialsInTheURLAreSentAndHidden(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Header.Get("Authorization")) }))
	defer server.Close()
	if got, want := try(t.Context(), "url", strings.Replace(server.URL, "//", "//ann:mandrake@", 1)), "200 OK, accepted: true, Basic (hidden)"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestErrorsNameTheCauseWithoutTheURL(t *testing.T) {
	t.Parallel()
	secure := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer secure.Close()
	ca := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw}))
	closed := httptest.NewServer(nil)
	closed.Close()

	for want, secret := range map[string][]string{
		"the request failed: connect: connection refused": {"url", closed.URL + "/mandrake"},
		"from an unknown authority":                       {"url", secure.URL + "/mandrake"},
		"200 OK":                                          {"url", secure.URL + "/mandrake", "ca", ca},
		"contains no certificate":                         {"url", secure.URL, "ca", "mandrake"},
		"is not a URL":                                    {"url", "mandrake/%zz"},
		"must be one line":                                {"url", secure.URL, "authorization", "mandrake\nHost: other"},
	} {
		if got := try(t.Context(), secret...); !strings.Contains(got, want) || strings.Contains(got, "mandrake") || strings.Contains(got, "127.0.0.1") {
			t.Errorf("got %q, want %q without the secret", got, want)
		}
	}
}

func TestASilentReceiverTimesOut(t *testing.T) {
	t.Parallel()
	done := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-done }))
	defer server.Close()
	defer close(done)

	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if got, want := try(ctx, "url", server.URL), "the receiver did not answer within 10s"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestATestShowsTheHeartbeatsAnswerDespiteByteOrderMarks(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			http.Error(w, "OK (not found)", http.StatusOK)
		}
	}))
	defer server.Close()

	url := "\ufeff" + server.URL + "\r\n"
	if got, want := try(t.Context(), "url", url, "heartbeat-url", url), "200 OK, accepted: true, 200 OK\nOK (not found)"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
