package bucket_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"supd/supervisor/node/dbmanager/archive"
	"supd/supervisor/node/dbmanager/bucket"
)

// serve answers successive requests with the statuses. Its self-signed certificate has only a common name.
func serve(t *testing.T, name string, statuses ...int) archive.Location {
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

	var requests atomic.Int32
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(statuses[requests.Add(1)-1]) }))
	server.Config.ErrorLog = log.New(t.Output(), "", 0)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}}
	server.StartTLS()
	t.Cleanup(server.Close)
	return archive.Location{Bucket: "backups", Path: "/pg", Endpoint: strings.Replace(server.URL, "127.0.0.1", "localhost", 1), CAFile: ca}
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
		{"a certificate for another name", serve(t, "s3.test", http.StatusOK), "x509"},
		{"a certificate of another CA", untrusted, "unknown authority"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			err := bucket.New(c.location).Put(t.Context(), "file", []byte("text"))
			if (err == nil) != (c.failure == "") || (err != nil && !strings.Contains(err.Error(), c.failure)) {
				t.Errorf("got %v, want the error %q", err, c.failure)
			}
		})
	}
}
