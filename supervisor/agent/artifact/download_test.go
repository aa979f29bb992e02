package artifact

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"supd/supervisor/core/policy"
	"supd/supervisor/spec"
)

func TestASingleFileIsExecutable(t *testing.T) {
	t.Parallel()
	a := published(t, "app.zip?job=build", []byte("program"))
	a.Format, a.SHA256 = spec.FormatFile, strings.ToUpper(a.SHA256)
	if got, err := fetched(t, newFetcher(t), a, nil); got != ". dr-xr-xr-x\n./app.zip -r-xr-xr-x program\n" {
		t.Errorf("got error %v and\n%s\nwant one executable file named app.zip", err, got)
	}
}

func TestHTTPSRequiresATrustedCertificate(t *testing.T) {
	t.Parallel()
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "program") }))
	s.Config.ErrorLog = log.New(io.Discard, "", 0) // the first handshake fails
	s.StartTLS()
	defer s.Close()
	fetch := func(trusted *x509.CertPool) (string, error) {
		f := newFetcher(t)
		if f.transport.TLSClientConfig == nil {
			f.transport.TLSClientConfig = &tls.Config{}
		}
		f.transport.TLSClientConfig.RootCAs = trusted
		return fetched(t, f, artifactAt(s.URL+"/app", []byte("program")), nil)
	}
	if _, err := fetch(x509.NewCertPool()); err == nil || !strings.Contains(err.Error(), "certificate signed by unknown authority") {
		t.Errorf("got %v, want an error about the untrusted certificate", err)
	}
	trusted := x509.NewCertPool()
	trusted.AddCert(s.Certificate())
	if got, err := fetch(trusted); !strings.Contains(got, "./app -r-xr-xr-x program") {
		t.Errorf("got error %v and\n%s\nwant the downloaded program", err, got)
	}
}

func TestFailedDownloadsReportTheCause(t *testing.T) {
	t.Parallel()
	redirect := func(to string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Location", to)
			w.WriteHeader(http.StatusFound)
		}
	}
	send := func(length, content string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			if length != "" {
				w.Header().Set("Content-Length", length)
			}
			fmt.Fprint(w, content)
		}
	}
	signed := func(h http.HandlerFunc) http.HandlerFunc {
		return redirect(strings.Replace(serve(t, h), "//", "//me:hunter2@", 1) + "/hunter2/app?signature=hunter2")
	}
	for _, c := range []struct {
		want   string
		server http.HandlerFunc
		change func(*Fetcher)
	}{
		{want: "the checksum does not match", server: send("", "another program")},
		{want: "responded with status 404 Not Found", server: signed(http.NotFound)},
		{want: "the request to http://127.0.0.1", server: signed(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })},
		{want: "was interrupted", server: signed(send("100", "program"))},
		{want: "the download exceeds the size limit", server: send("100000", "")},
		{want: "the download exceeds the size limit", server: send("", strings.Repeat("x", 100_000))},
		{want: "more than 10 times", server: redirect("/app?signature=hunter2")},
		{want: "no valid HTTP or HTTPS URL", server: redirect("ftp://files.invalid/hunter2")},
		{want: "no valid HTTP or HTTPS URL", server: redirect("/%zz?signature=hunter2")},
		{want: "not enough disk space", server: send("", "program"), change: func(f *Fetcher) {
			f.store.spare = func(string) (int64, error) { return 6, nil }
		}},
		{want: "the server sent no data", server: func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }, change: func(f *Fetcher) {
			f.limits.silence = 50 * time.Millisecond
		}},
	} {
		f := newFetcher(t)
		if c.change != nil {
			c.change(f)
		}
		_, err := fetched(t, f, artifactAt(serve(t, c.server)+"/app", []byte("program")), nil)
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("got %v, want %q without the credential", err, c.want)
		}
	}
}

func TestRulesApplyToEachRedirect(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	storage := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		fmt.Fprint(w, "program")
	})
	front := serve(t, func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, storage+"/blobs/1?signature=hunter2", http.StatusTemporaryRedirect)
	})
	fetch := func(allowed ...string) error {
		rules := &policy.Rules{Namespace: "shop", NamespaceSpec: spec.NamespaceSpec{ArtifactSources: allowed}}
		_, err := fetched(t, newFetcher(t), artifactAt(front+"/shop/app", []byte("program")), rules)
		return err
	}
	if err := fetch(storage); err == nil || !strings.Contains(err.Error(), "the URL is not allowed") {
		t.Errorf("got %v, want a refusal of the URL", err)
	}
	if err := fetch(front+"/shop/", storage+"/shop/"); err == nil || !strings.Contains(err.Error(), "a redirect to a URL at "+storage+" is not allowed") || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("got %v, want a refusal of the redirect without its signature", err)
	}
	if n := requests.Load(); n > 0 {
		t.Errorf("a URL that is not allowed got %d requests, want none", n)
	}
	must(t, fetch(front+"/shop/", storage+"/blobs/"))
}
