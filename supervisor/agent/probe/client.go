package probe

import (
	"crypto/tls"
	"errors"
	"net"
	"net/http"
)

// dialer opens the connections of probes, which are too short to need TCP keepalive.
var dialer = net.Dialer{KeepAlive: -1}

var errRedirects = errors.New("stopped after 10 redirects")

// newClient returns the client of HTTP probes. It
//   - follows at most ten redirects, and fails on the next;
//   - treats a redirect to another host as the final response, whose status (3xx) passes;
//   - ignores the environment's proxies;
//   - does not verify certificates, as in Kubernetes: a probe checks health, not identity.
func newClient(host string) *http.Client {
	return &http.Client{
		Transport: &http.Transport{
			Proxy:             nil,
			DialContext:       dialer.DialContext,
			DisableKeepAlives: true,
			TLSClientConfig:   &tls.Config{InsecureSkipVerify: true},
		},
		CheckRedirect: func(req *http.Request, via []*http.Request) error {
			switch {
			case req.URL.Hostname() != host:
				return http.ErrUseLastResponse
			case len(via) >= 10:
				return errRedirects
			}
			return nil
		},
	}
}
