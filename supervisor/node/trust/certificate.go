package trust

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"supd/configs"
	"supd/supervisor/client"
	"supd/supervisor/pki"
)

// validity returns the validity of a certificate issued now.
func (c *Credentials) validity(now time.Time) pki.Validity {
	if life := c.opts.CertificateLifetime; life > 0 {
		return pki.Validity{From: now.Add(-life / 10), Until: now.Add(life)}
	}
	return pki.NodeValidity(now)
}

// Intervals of the renewal loop.
const (
	// renewCheck is how often the clock is read, because it may jump. If all clocks jump, the nodes must renew within a lease.
	renewCheck = 2 * time.Second
	renewRetry = 5 * time.Second
)

// keepCertificate renews the node's certificate in time, until ctx ends.
func (c *Credentials) keepCertificate(ctx context.Context) error {
	var last lastError
	for {
		pkiChanged, viewChanged := c.pki.Changed(), c.store.Changed()
		wait, err := c.renew(ctx, time.Now())
		if last.isNew(ctx, err) {
			c.log.Warn("failed to renew the node certificate, will retry", "err", err)
		}
		select {
		case <-pkiChanged:
		case <-viewChanged:
			debounce(ctx)
		case <-time.After(wait):
		case <-ctx.Done():
			return nil
		}
	}
}

// renew renews the certificate if that is due, and returns when to check again.
func (c *Credentials) renew(ctx context.Context, now time.Time) (wait time.Duration, err error) {
	cert := c.pki.Certificate()
	switch {
	case c.pki.Pin() == "", c.pki.Switched(): // during a rotation the leader renews the next certificate
		return renewCheck, nil
	case !pki.Due(cert, c.opts.ID, now) && !c.hostsChanged(cert):
		return min(renewCheck, max(pki.RenewAt(cert).Sub(now), time.Millisecond)), nil
	case c.HasSeed():
		err = c.pki.Sign(c.opts.ID, c.validity(now), hostsOf(c.opts.Config)...)
	case cert == nil:
		return renewCheck, errors.New("this node has no certificate, and cannot issue one without the cluster's secret. Join the cluster again with a token")
	default:
		err = c.askForCertificate(ctx)
	}
	if err != nil {
		return renewRetry, err
	}

	c.renewedForHosts = true
	c.renewed()
	cert = c.pki.Certificate()
	c.log.Info("obtained a new node certificate", "until", cert.NotAfter, "serial", cert.SerialNumber)
	return min(renewCheck, max(pki.RenewAt(cert).Sub(now), time.Millisecond)), nil
}

// askForCertificate asks the other nodes to sign, the leader first. Any voter can.
func (c *Credentials) askForCertificate(ctx context.Context) error {
	request, err := c.Request()
	if err != nil {
		return err
	}
	err = c.AskNodes(ctx, func(ctx context.Context, api *client.Client) error {
		cert, err := api.RenewCertificate(ctx, request)
		if err != nil {
			return err
		}
		return c.pki.SaveCertificate(cert)
	})
	if err != nil {
		return fmt.Errorf("cannot renew this node's certificate: %w", err)
	}
	return nil
}

// hostsOf returns the names and addresses by which clients reach this node's API. The certificate lists them for
// clients that check the host name, as curl and Prometheus do.
func hostsOf(c configs.Daemon) []string {
	out := append([]string{"localhost", "127.0.0.1", "::1"}, c.APIHosts...)
	if ip, err := c.AdvertiseFor(c.API); err == nil {
		out = append(out, ip)
	}
	if bound, err := netip.ParseAddrPort(c.API); err == nil && !bound.Addr().IsUnspecified() {
		out = append(out, bound.Addr().WithZone("").String())
	}
	out = append(out, c.MemberIP())
	slices.Sort(out)
	return slices.Compact(out)
}

// hostsChanged reports whether the certificate lacks one of the node's current hosts. It reports false after this
// process's first renewal, because the signer may leave a host out. A node without the seed waits for Run to ask.
func (c *Credentials) hostsChanged(cert *x509.Certificate) bool {
	if c.renewedForHosts || cert == nil {
		return false
	}
	canRenew := c.HasSeed() || c.cluster != nil
	return canRenew && !pki.CoversHosts(cert, hostsOf(c.opts.Config))
}

// Request returns a certificate request for this node's key, names and addresses.
func (c *Credentials) Request() ([]byte, error) { return c.pki.Request(hostsOf(c.opts.Config)...) }
