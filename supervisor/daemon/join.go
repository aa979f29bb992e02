package daemon

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"time"

	"supd/configs"
	"supd/supervisor/api"
	"supd/supervisor/client"
	"supd/supervisor/node/identity"
	"supd/supervisor/node/trust"
	"supd/supervisor/pki"
	"supd/supervisor/spec"
	"supd/supervisor/sys/retry"
	"supd/supervisor/sys/xslices"
)

// Default ports of the API and of gossip, for join addresses without a port.
const (
	joinPort   = "7950"
	gossipPort = "7952"
)

// Minimum and maximum backoff between attempts to join.
const (
	joinMinBackoff = time.Second
	joinMaxBackoff = 15 * time.Second
)

// joiner gets a node its first certificate.
type joiner struct {
	config configs.Daemon
	id     *identity.Node
	creds  *trust.Credentials
	// setWaiting publishes what the node waits for. Only awaitCertificate needs it.
	setWaiting func(why string)
	log        *slog.Logger
}

// needsToken reports whether the node has a join token and no certificate yet.
func needsToken(c configs.Daemon, creds *trust.Credentials) bool {
	return creds.Files().Certificate() == nil && hasToken(c)
}

func hasToken(c configs.Daemon) bool { return c.Token != "" || c.TokenFile != "" }

// awaitCertificate waits until this node has a certificate, from a bootstrap secret, a join token or `supctl cluster
// init`. A refused token is an error, because waiting would not help.
func (j *joiner) awaitCertificate(ctx context.Context) error {
	if needsToken(j.config, j.creds) {
		return j.joinByToken(ctx)
	}

	logged := false
	for {
		changed := j.creds.Files().Changed()
		if j.creds.Files().Certificate() != nil {
			return nil
		}
		if !logged {
			logged = true
			j.waits(j.noClusterAdvice())
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// waits logs what the node waits for, and publishes it for the readiness check.
func (j *joiner) waits(why string) {
	j.setWaiting(why)
	j.log.Info("waiting", "reason", why)
}

// noClusterAdvice explains what to do with a node that has no cluster.
func (j *joiner) noClusterAdvice() string {
	return fmt.Sprintf("this node is not part of a cluster. To create a new cluster, run supctl --addr %s cluster init on this host. "+
		"To join an existing cluster, get a token from it (supctl cluster join-token) and run: supd join TOKEN", spec.ShellWord("unix://"+j.config.Socket))
}

// joinByToken tries the cluster's addresses in turn until one admits this node.
func (j *joiner) joinByToken(ctx context.Context) error {
	in, err := j.application()
	if err != nil {
		return refuse(err)
	}

	pause, logged := joinMinBackoff, ""
	for {
		w, why, err := j.askEach(ctx, in)
		if err != nil {
			return refuse(fmt.Errorf("cannot join: %w", err))
		}
		if w != nil {
			return j.accept(w)
		}

		if why != logged {
			logged = why
			j.waits("to be admitted to the cluster: " + why)
		}
		if !retry.Pause(ctx, pause) {
			return ctx.Err()
		}
		pause = min(2*pause, joinMaxBackoff)
	}
}

// application is a request to join, and where to send it.
type application struct {
	request client.JoinRequest
	tls     *tls.Config
	addrs   []string // of the cluster's API
	// unsure is set if the cluster may have admitted the node and the answer was lost.
	unsure bool
}

// application builds the request from the configured token.
func (j *joiner) application() (*application, error) {
	text, err := j.config.JoinToken()
	if err != nil {
		return nil, err
	}
	t, err := pki.ParseToken(text)
	if err != nil {
		return nil, err
	}
	if t.Kind != pki.JoinToken {
		return nil, errors.New("cannot join: this is an account token, not a join token. To create a join token, run: supctl cluster join-token")
	}

	from := j.config.Join // the configuration overrides the token's addresses
	if len(from) == 0 {
		from = t.Addresses()
	}
	in := &application{tls: pki.Pinned(t.Pin, nil), addrs: xslices.Map(from, APIAddress)}
	if len(in.addrs) == 0 {
		return nil, errors.New("cannot join: the token does not include the cluster's address. " +
			"In the configuration file, set \"join\" to the address of an existing node")
	}

	if err := checkReach(j.config, in.addrs); err != nil {
		return nil, err
	}
	request, err := j.creds.Request()
	in.request = client.JoinRequest{Token: pki.WithoutAddresses(text), ID: j.id.ID, Request: string(request), HostIP: j.config.MemberIP()}
	return in, err
}

// askEach asks each address once. It returns one of:
//   - w: the node is admitted;
//   - why: it is not admitted yet, and should ask again;
//   - err: the cluster refuses it.
func (j *joiner) askEach(ctx context.Context, in *application) (w *client.Welcome, why string, err error) {
	var whys []string
	foreign := 0
	for _, addr := range in.addrs {
		c, err := client.New(addr, client.Options{TLS: in.tls, NoRetry: true})
		if err != nil {
			return nil, "", err
		}
		w, err := c.Join(ctx, in.request)
		c.Close()
		if err == nil {
			return &w, "", nil
		}

		var e *spec.Error
		if errors.As(err, &e) && e.Code != spec.CodeNoLeader && e.Code != spec.CodeInternal && e.Reason != "TooManyRequests" {
			return nil, "", fmt.Errorf("%s rejected the request: %w", addr, err)
		}
		sure := e != nil && slices.Contains([]string{api.ReasonNoDaemon, api.ReasonNoLeader, api.ReasonTooMany}, e.Reason)
		in.unsure = in.unsure || !sure
		if errors.Is(err, pki.ErrNotPinned) {
			foreign++
			err = fmt.Errorf("%s: %w", addr, pki.ErrNotPinned)
		}
		whys = append(whys, err.Error())
	}

	if foreign == len(whys) {
		return nil, "", fmt.Errorf("the token and the address belong to different clusters: %s", strings.Join(whys, ", "))
	}
	return nil, strings.Join(whys, ", "), nil
}

// APIAddress adds the default API port to an address that has no port.
func APIAddress(addr string) string { return withPort(addr, joinPort) }

// withPort adds a port to an address that has none.
func withPort(addr, port string) string {
	if _, _, err := net.SplitHostPort(addr); err == nil {
		return addr
	}
	return net.JoinHostPort(strings.Trim(addr, "[]"), port)
}

// accept saves the cluster's answer. The certificate comes last, because it marks the node as admitted.
func (j *joiner) accept(w *client.Welcome) error {
	keys, err := pki.ParseGossipKeys(w.GossipKeys)
	if err != nil {
		return err
	}
	j.id.Peers = w.Peers
	if err := errors.Join(j.creds.Files().SaveCA([]byte(w.CA)), j.creds.Files().SaveGossipKeys(keys), j.id.Save()); err != nil {
		return err
	}
	if err := j.creds.Files().SaveCertificate([]byte(w.Certificate)); err != nil {
		return err
	}
	j.log.Info("admitted to the cluster, the join token is no longer needed", "cluster", w.ClusterID)
	return nil
}
