package bucket_test

import (
	"bytes"
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"supd/supervisor/programs/dbmanager/archive"
	"supd/supervisor/programs/dbmanager/bucket"
	"supd/supervisor/programs/dbmanager/catalog"
)

// serve answers successive requests with the statuses.
func serve(t *testing.T, name string, statuses ...int) archive.Location {
	t.Helper()
	var requests atomic.Int32
	return serveTLS(t, name, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(statuses[requests.Add(1)-1]) })
}

// serveTLS has a self-signed certificate with only a common name.
func serveTLS(t *testing.T, name string, handler http.HandlerFunc) archive.Location {
	t.Helper()
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		t.Fatal(err)
	}
	ca := filepath.Join(t.TempDir(), "ca")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600); err != nil {
		t.Fatal(err)
	}

	server := httptest.NewUnstartedServer(handler)
	server.Config.ErrorLog = log.New(t.Output(), "", 0)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}}
	server.StartTLS()
	t.Cleanup(server.Close)
	return archive.Location{Endpoint: strings.Replace(server.URL, "127.0.0.1", "localhost", 1), CAFile: ca}
}

func TestPutVerifiesTheServerAndRetries(t *testing.T) {
	t.Parallel()
	untrusted := serve(t, "localhost", http.StatusOK)
	untrusted.CAFile = serve(t, "localhost").CAFile

	for _, c := range []struct {
		name     string
		location archive.Location
		failure  string
	}{
		{"a busy server", serve(t, "localhost", http.StatusServiceUnavailable, http.StatusOK), ""},
		{"a refusal", serve(t, "localhost", http.StatusForbidden, http.StatusOK), "status 403"},
		{"a redirection without a target", serve(t, "localhost", http.StatusTemporaryRedirect), "status 307"},
		{"a certificate for another name", serve(t, "s3.test", http.StatusOK), "x509"},
		{"a certificate of another CA", untrusted, "unknown authority"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			err := connect(t, c.location, bucket.Options{}).Put(t.Context(), "file", []byte("text"))
			if (err == nil) != (c.failure == "") || (err != nil && !strings.Contains(err.Error(), c.failure)) {
				t.Errorf("got %v, want the error %q", err, c.failure)
			}
		})
	}
}

func connect(t *testing.T, l archive.Location, options bucket.Options) *bucket.Client {
	t.Helper()
	l.Bucket, l.Path, l.AccessKey, l.SecretKey = "backups", "/set", "access", "secret"
	options.Patience, options.Outage = cmp.Or(options.Patience, time.Minute), cmp.Or(options.Outage, time.Minute)
	client, err := bucket.New(l, options)
	if err != nil {
		t.Fatal(err)
	}
	return client
}

func serveHTTP(t *testing.T, handler http.HandlerFunc) archive.Location {
	t.Helper()
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return archive.Location{Endpoint: server.URL}
}

func TestRequestsGoOnlyToTheEndpoint(t *testing.T) {
	t.Parallel()
	for endpoint, want := range map[string]string{
		"localhost:9000":              "https://localhost:9000/backups/set/a%2Bb%20c",
		"http://localhost/storage/s3": "http://localhost/storage/s3/backups/set/a%2Bb%20c",
		"https://s3.amazonaws.com":    "https://backups.s3.amazonaws.com/set/a%2Bb%20c",
	} {
		ctx, cancel := context.WithCancel(t.Context())
		var got []string
		// The failure of the proxy function keeps the request from being sent.
		intercept := func(r *http.Request) (*url.URL, error) {
			got = append(got, r.URL.String())
			cancel()
			return nil, ctx.Err()
		}
		_, err := connect(t, archive.Location{Endpoint: endpoint}, bucket.Options{Proxy: intercept}).Open(ctx, "a+b c")
		if !errors.Is(err, context.Canceled) || len(got) != 1 || got[0] != want {
			t.Errorf("%s: got %q and %v, want one canceled request for %s", endpoint, got, err, want)
		}
	}

	for _, l := range []archive.Location{{Endpoint: "localhost"}, {AccessKey: "a", SecretKey: "s"}, {Endpoint: "https://", AccessKey: "a", SecretKey: "s"}} {
		if _, err := bucket.New(l, bucket.Options{}); err == nil {
			t.Errorf("%+v: got a client, want an error instead of a default", l)
		}
	}
}

func TestAListingIsCompleteOrFails(t *testing.T) {
	t.Parallel()
	for token, want := range map[string]catalog.Objects{"a+b=": {"file": 7, "dir/": 0}, "": nil} {
		l := serveHTTP(t, func(w http.ResponseWriter, r *http.Request) {
			page := "<Contents><Key>set/file</Key><Size>7</Size></Contents><IsTruncated>true</IsTruncated><NextContinuationToken>" + token + "</NextContinuationToken>"
			if r.FormValue("continuation-token") == "a+b=" {
				page = "<CommonPrefixes><Prefix>set/dir/</Prefix></CommonPrefixes>"
			}
			fmt.Fprint(w, "<ListBucketResult>"+page+"</ListBucketResult>")
		})
		if got, err := connect(t, l, bucket.Options{}).List(t.Context(), ""); !maps.Equal(got, want) || (err != nil) != (want == nil) {
			t.Errorf("with the token %q, got %v and %v, want %v", token, got, err, want)
		}
	}
}

func TestAServerWithOnlyTheOriginalListing(t *testing.T) {
	t.Parallel()
	const more = "<IsTruncated>true</IsTruncated>"
	for _, status := range []int{http.StatusOK, http.StatusBadRequest, http.StatusNotImplemented} {
		l := serveHTTP(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Has("list-type") {
				w.WriteHeader(status)
			}
			page := "<Contents><Key>set/a+</Key><Size>1</Size></Contents>" + more
			switch r.FormValue("marker") {
			case "set/a+":
				page = "<Contents><Key>set/b</Key><Size>2</Size></Contents><CommonPrefixes><Prefix>set/c/</Prefix></CommonPrefixes>" + more
			case "set/c/":
				page = "<Contents><Key>set/d</Key><Size>3</Size></Contents>"
			}
			fmt.Fprint(w, "<ListBucketResult>"+page+"</ListBucketResult>")
		})

		want := catalog.Objects{"a+": 1, "b": 2, "c/": 0, "d": 3}
		if got, err := connect(t, l, bucket.Options{}).List(t.Context(), ""); err != nil || !maps.Equal(got, want) {
			t.Errorf("after status %d for ListObjectsV2, got %v and %v, want %v", status, got, err, want)
		}
	}
}

func TestARedirectKeepsTheMethodAndTLS(t *testing.T) {
	t.Parallel()
	storage := serveHTTP(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, "data", r.Header.Get("Authorization")) })
	refer := http.RedirectHandler(strings.Replace(storage.Endpoint, "127.0.0.1", "localhost", 1), http.StatusFound)
	client := connect(t, serveHTTP(t, refer.ServeHTTP), bucket.Options{})

	content, err := client.Open(t.Context(), "file")
	if err != nil {
		t.Fatal(err)
	}
	defer content.Close()
	if got, err := io.ReadAll(content); err != nil || string(got) != "data" {
		t.Errorf("got %q and %v, want the data, and no signature at the other host", got, err)
	}
	if err := client.Put(t.Context(), "file", []byte("text")); err == nil || !strings.Contains(err.Error(), "status 302") {
		t.Errorf("got %v for a write that would become a read, want status 302", err)
	}

	_, err = connect(t, serveTLS(t, "localhost", refer.ServeHTTP), bucket.Options{}).Open(t.Context(), "file")
	if err == nil || !strings.Contains(err.Error(), "status 302") {
		t.Errorf("got %v for a target without TLS, want status 302", err)
	}
}

func TestRemoveAcceptsAMissingObject(t *testing.T) {
	t.Parallel()
	if err := connect(t, serveHTTP(t, http.NotFound), bucket.Options{}).Remove(t.Context(), "file"); err != nil {
		t.Errorf("got %v, want no error", err)
	}
}

func TestAStalledDownloadFails(t *testing.T) {
	t.Parallel()
	l := serveHTTP(t, func(w http.ResponseWriter, r *http.Request) {
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	})
	content, err := connect(t, l, bucket.Options{Patience: 100 * time.Millisecond, Outage: 100 * time.Millisecond}).Open(t.Context(), "file")
	if err == nil {
		defer content.Close()
		_, err = io.ReadAll(content)
	}
	if err == nil || !strings.Contains(err.Error(), "cannot reach S3") {
		t.Errorf("got %v, want it to say that S3 is unreachable", err)
	}
}

func TestAWriteFollowsARedirectWithItsContent(t *testing.T) {
	t.Parallel()
	got := make(chan []byte, 1)
	storage := serveHTTP(t, func(_ http.ResponseWriter, r *http.Request) {
		content, _ := io.ReadAll(r.Body)
		got <- content
	})
	gateway := serveHTTP(t, http.RedirectHandler(storage.Endpoint, http.StatusTemporaryRedirect).ServeHTTP)
	if err := connect(t, gateway, bucket.Options{}).Put(t.Context(), "file", []byte("text")); err != nil || string(<-got) != "text" {
		t.Errorf("got %v, want the content at the target", err)
	}
}

func TestMessagesNameTheProvidersComplaint(t *testing.T) {
	t.Parallel()
	for code, c := range map[string]struct {
		status int
		want   string
	}{
		"SlowDown":             {http.StatusServiceUnavailable, "rate limits"},
		"RequestTimeTooSkewed": {http.StatusForbidden, "Correct the clock"},
		"NoSuchKey":            {http.StatusNotFound, "does not include the bucket"},
		"InvalidAccessKeyId":   {http.StatusForbidden, "Check the keys"},
	} {
		l := serveHTTP(t, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(c.status)
			fmt.Fprintf(w, "<Error><Code>%s</Code><Message>no access for you</Message></Error>", code)
		})
		_, err := connect(t, l, bucket.Options{Outage: time.Millisecond}).List(t.Context(), "")
		if want := code + `: "no ACCESS-KEY for you"`; err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %s and %q", err, want, c.want)
		}
	}
}

func TestUploadRepeatsAPartOrAborts(t *testing.T) {
	t.Parallel()
	const completed = "<CompleteMultipartUploadResult/>"
	for name, c := range map[string]struct {
		end                   error
		firstStatus           int
		firstCompletion, want string
	}{
		"a busy server":            {io.EOF, http.StatusServiceUnavailable, completed, "POST PUT PUT POST"},
		"a refused part":           {io.EOF, http.StatusForbidden, completed, "POST PUT DELETE"},
		"a source that is cut off": {io.ErrUnexpectedEOF, http.StatusOK, completed, "POST DELETE"},
		"an error with status 200": {io.EOF, http.StatusOK, "<Error><Code>InternalError</Code></Error>", "POST PUT POST POST"},
	} {
		requests := make(chan string, 16)
		var completions atomic.Int32
		l := serveHTTP(t, func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			switch {
			case r.URL.Query().Has("uploads"):
				fmt.Fprint(w, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
			case r.Method == http.MethodPost && completions.Add(1) == 1:
				fmt.Fprint(w, c.firstCompletion)
			case r.Method == http.MethodPost:
				fmt.Fprint(w, completed)
			case r.Method == http.MethodPut && !errors.Is(c.end, io.EOF): // the failure of the source may overtake the part
				return
			case r.Method == http.MethodPut && len(requests) == 1:
				w.WriteHeader(c.firstStatus)
			}
			requests <- r.Method
		})

		onePart := io.MultiReader(bytes.NewReader(make([]byte, 8<<20)), iotest.ErrReader(c.end))
		err := connect(t, l, bucket.Options{}).Upload(t.Context(), "file", onePart, 0)
		var got []string
		for len(requests) > 0 {
			got = append(got, <-requests)
		}
		if strings.Join(got, " ") != c.want || (err != nil) != strings.HasSuffix(c.want, "DELETE") {
			t.Errorf("%s: got %v and %v, want %s", name, got, err, c.want)
		}
	}
}

func TestAnyRegionTakesPartInTheSignature(t *testing.T) {
	t.Parallel()
	for _, region := range []string{"eu-west-1", "zg_east", "default:placement", ":cold", "fips-us-east-1", "aws-global"} {
		l := serveHTTP(t, func(_ http.ResponseWriter, r *http.Request) {
			if got := r.Header.Get("Authorization"); !strings.Contains(got, "/"+region+"/s3/aws4_request") {
				t.Errorf("got the signature %q, want one for the region %s", got, region)
			}
		})
		l.Region = region
		if err := connect(t, l, bucket.Options{}).Put(t.Context(), "file", []byte("text")); err != nil {
			t.Errorf("%s: got %v, want no error", region, err)
		}
	}
}

func TestAWrongAnswerWithStatus200IsAnError(t *testing.T) {
	t.Parallel()
	for _, body := range []string{"", "<html><body>Welcome</body></html>"} {
		l := serveHTTP(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, body) })
		client := connect(t, l, bucket.Options{Outage: time.Millisecond})

		_, listErr := client.List(t.Context(), "")
		errs := map[string]error{"List": listErr, "Upload": client.Upload(t.Context(), "file", bytes.NewReader(make([]byte, 9<<20)), 0)}
		if body != "" { // S3's own answer to a write is empty
			errs["Put"] = client.Put(t.Context(), "file", []byte("text"))
		}
		for operation, err := range errs {
			if err == nil || !strings.Contains(err.Error(), "does not come from S3") {
				t.Errorf("%s with the answer %q: got %v, want an error about that answer", operation, body, err)
			}
		}
	}
}

func TestALostAnswerDoesNotDiscardAFinishedUpload(t *testing.T) {
	t.Parallel()
	const size = 9 << 20
	for _, stored := range []int{size, size - 1} {
		var completions atomic.Int32
		l := serveHTTP(t, func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			switch {
			case r.URL.Query().Has("uploads"):
				fmt.Fprint(w, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
			case r.Method == http.MethodGet:
				fmt.Fprintf(w, "<ListBucketResult><Contents><Key>set/dir/file</Key><Size>%d</Size></Contents></ListBucketResult>", stored)
			case r.Method == http.MethodPost && completions.Add(1) == 1:
				w.WriteHeader(http.StatusGatewayTimeout)
			case r.Method != http.MethodPut:
				w.WriteHeader(http.StatusNotFound)
				fmt.Fprint(w, "<Error><Code>NoSuchUpload</Code></Error>")
			}
		})

		err := connect(t, l, bucket.Options{}).Upload(t.Context(), "dir/file", bytes.NewReader(make([]byte, size)), 0)
		if (err == nil) != (stored == size) {
			t.Errorf("with %d of %d bytes stored, got %v, want success only for the whole object", stored, size, err)
		}
	}
}
