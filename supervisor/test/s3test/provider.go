package s3test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
)

// Provider imitates the reported differences between a service and SeaweedFS. It does not keep old versions of objects.
// The account may only list, read, write and delete.
type Provider struct {
	// versionStatus is the answer to a request that names a version. If it is not zero, uploads return a version.
	versionStatus int
	refusesACL    bool
	needsMD5      bool
	// changesEncoding breaks a signature that covers Accept-Encoding.
	changesEncoding bool
	// refusesChunks rejects Amazon's streamed signatures and trailing checksums.
	refusesChunks bool
	// faults is nil for a server that never falters.
	faults *faults
}

// Providers returns the imitations by name. The one named strictest has the demands of all others.
func Providers() map[string]Provider {
	return map[string]Provider{
		"amazon-versioning": {versionStatus: http.StatusForbidden, refusesACL: true},
		"amazon-lock":       {versionStatus: http.StatusForbidden, refusesACL: true, needsMD5: true},
		"r2":                {versionStatus: http.StatusNotImplemented},
		"google":            {changesEncoding: true, refusesChunks: true},
		"strictest":         {versionStatus: http.StatusForbidden, refusesACL: true, needsMD5: true, changesEncoding: true, refusesChunks: true},
	}
}

// Imitate makes the server treat later requests as a provider does.
func (s *Server) Imitate(p Provider) { s.provider.Store(&p) }

func (p *Provider) serve(w http.ResponseWriter, r *http.Request, backend http.Handler) {
	if status, code := p.refusal(r); status != 0 {
		_, _ = io.Copy(io.Discard, r.Body) // a client that has left needs no answer
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
		return
	}

	if p.faults != nil {
		if w = p.faults.inject(w, r); w == nil {
			return
		}
	}
	if p.changesEncoding {
		r.Header.Set("Accept-Encoding", strings.TrimPrefix(r.Header.Get("Accept-Encoding")+",gzip(gfe)", ","))
	}
	if p.versionStatus != 0 && (r.Method == http.MethodPut || r.Method == http.MethodPost) {
		w.Header().Set("X-Amz-Version-Id", "imitated")
	}
	backend.ServeHTTP(w, r)
}

func (p *Provider) refusal(r *http.Request) (status int, code string) {
	switch query := r.URL.Query(); {
	case query.Has("versionId") || query.Has("versions"):
		return p.versionStatus, map[int]string{http.StatusForbidden: "AccessDenied", http.StatusNotImplemented: "NotImplemented"}[p.versionStatus]
	case p.refusesACL && r.Header.Get("X-Amz-Acl") != "":
		return http.StatusForbidden, "AccessDenied"
	case p.needsMD5 && r.Method == http.MethodPut && r.Header.Get("Content-MD5") == "":
		return http.StatusBadRequest, "InvalidRequest"
	case p.refusesChunks && strings.HasPrefix(r.Header.Get("X-Amz-Content-Sha256"), "STREAMING-"):
		return http.StatusBadRequest, "InvalidArgument"
	default:
		return 0, ""
	}
}
