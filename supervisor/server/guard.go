package server

import (
	"mime"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"supd/supervisor/api"
	"supd/supervisor/client"
	"supd/supervisor/spec"
)

// maxBody is the maximum size of a request body.
const maxBody = 4 << 20

// Access defines who may use a route.
type Access int

// The access classes, and the minimum role for each.
const (
	Open     Access = iota // health and metrics: anyone
	Read                   // reads the View: viewer
	Write                  // becomes a log entry: operator
	Enter                  // acts on one node's processes, not the log: operator, never from a browser
	Admin                  // accounts, tokens, removal of nodes or data, cluster-wide settings: admin, never from a browser
	NodeOnly               // between nodes: a node certificate, never from a browser
)

// checkOrigin keeps web pages from reaching the API:
//   - On TCP, Host must be an IP address, this node's name or a configured name. A page can point its own DNS name at our
//     address, but cannot use the address as its origin.
//   - A request that declares another origin is always rejected.
func (s *Server) checkOrigin(r *http.Request, a Access) *spec.Error {
	noHost := r.Host == "" && a == Open // an HTTP/1.0 health check, since browsers always send Host
	if !onSocket(r) && !noHost && !s.knownHost(r.Host) {
		return refusedHost("the Host header %q does not match this daemon. "+
			"Use the address that the daemon listens on, or add the name to api_hosts in its configuration", r.Host)
	}

	if site := r.Header.Get("Sec-Fetch-Site"); site == "cross-site" || site == "same-site" {
		return refusedHost("cross-site requests are not allowed")
	}

	if o := r.Header.Get("Origin"); o != "" {
		u, err := url.Parse(o)
		closedToBrowsers := a == NodeOnly || a == Enter || a == Admin || r.URL.Path == client.ApplyPath
		sameOrigin := err == nil && u.Host == r.Host
		if closedToBrowsers || !sameOrigin {
			return refusedHost("requests from web origin %q are not allowed", o)
		}
	}
	return nil
}

func refusedHost(format string, args ...any) *spec.Error {
	return withReason(spec.CodeInvalid, "ForeignOrigin", format, args...)
}

func (s *Server) knownHost(hostport string) bool {
	host := hostport
	if h, _, err := net.SplitHostPort(hostport); err == nil {
		host = h
	}
	host = strings.Trim(host, "[]")
	host, _, _ = strings.Cut(host, "%") // a link-local address's zone
	named := func(name string) bool { return strings.EqualFold(host, name) }
	return named("localhost") || named(s.opts.Node) || slices.ContainsFunc(s.opts.Hosts, named) || net.ParseIP(host) != nil
}

// checkBody accepts only JSON or an image archive, which a browser cannot send in a CORS simple request.
func checkBody(r *http.Request) *spec.Error {
	if r.ContentLength == 0 || r.Body == nil || r.Body == http.NoBody {
		return nil
	}
	want := "application/json"
	if isImageUpload(r) {
		want = api.ImageArchiveType
	}
	if typ, _, err := mime.ParseMediaType(r.Header.Get("Content-Type")); err != nil || typ != want {
		return spec.Errorf(spec.CodeInvalid, "unsupported Content-Type %q: the request body must be %s", r.Header.Get("Content-Type"), want)
	}
	return nil
}
