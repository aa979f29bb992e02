// Package neterr turns the errors of downloads into messages that are stable and contain no credentials.
package neterr

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
)

// Origin returns the scheme and host of a URL. The rest of a redirect's target is often a signature, which is a credential.
func Origin(u *url.URL) string { return u.Scheme + "://" + u.Host }

// Cause returns the reason why ctx has ended, or else err without the local port, which would make each attempt look like
// a new failure.
func Cause(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	if dns, ok := errors.AsType[*net.DNSError](err); ok {
		_, why, _ := strings.Cut(dns.Err, ": ")
		if why == "" {
			why = dns.Err
		}
		return fmt.Errorf("cannot resolve %s: %s", dns.Name, why)
	}
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Source != nil {
		return op.Err
	}
	return err
}
