package server_test

import (
	"crypto/tls"
	"crypto/x509"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/client"
	"supd/supervisor/pki"
	"supd/supervisor/server"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// tlsCluster runs the failover set web, with the service web-rw.
type tlsCluster struct {
	*servertest.Node
	t      *testing.T
	server *server.Server
	admin  *client.Client
}

func newTLSCluster(t *testing.T) tlsCluster {
	t.Helper()
	c := tlsCluster{Node: servertest.Forwarded(), t: t}
	c.server = server.New(c.Options())
	listener := httptest.NewServer(servertest.Trusting(c.server.Handler()))
	t.Cleanup(listener.Close)

	var err error
	if c.admin, err = client.New(listener.URL, client.Options{}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.admin.Close)
	return c
}

// apply gives web a tls block, which may be nil.
func (c tlsCluster) apply(block *spec.TLSSpec) error {
	set := servertest.Replicated()
	set.Spec.TLS = block
	_, _, err := c.admin.PutStatefulSet(c.t.Context(), set, client.WriteOptions{})
	return err
}

func (c tlsCluster) rollOut(block *spec.TLSSpec) {
	c.t.Helper()
	if err := c.apply(block); err != nil {
		c.t.Fatal(err)
	}
	c.Settle()
	for _, m := range c.View().SetMembers(spec.DefaultNS, "web") {
		if got := c.View().TLSOf(m); got != block.Mode() {
			c.t.Fatalf("after the rollout, %s has mode %q, want %q", m.Name(), got, block.Mode())
		}
	}
}

// sign requests a certificate as a node, and asks for a name that the member must not get.
func (c tlsCluster) sign(node, member string) (*x509.Certificate, error) {
	c.t.Helper()
	keyPEM, err := pki.NewMemberKey()
	if err != nil {
		c.t.Fatal(err)
	}
	key, err := pki.ParseMemberKey(keyPEM)
	if err != nil {
		c.t.Fatal(err)
	}
	request, err := pki.NewRequest(key, "requested.example.com")
	if err != nil {
		c.t.Fatal(err)
	}

	out, err := c.server.SignMember(c.t.Context(), node, api.MemberCertificateRequest{Namespace: spec.DefaultNS, Member: member, Request: string(request)})
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair([]byte(out.Certificate), keyPEM)
	return pair.Leaf, err
}

func offeredTLS(names ...string) *spec.TLSSpec {
	return &spec.TLSSpec{Names: names, Required: new(false)}
}

func wantRefusal(t *testing.T, what string, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("%s: got error %v, want %q", what, err, text)
	}
}

func TestTheLeaderSignsOnlyForAMemberWithTLSOnTheRequestingNode(t *testing.T) {
	t.Parallel()
	c := newTLSCluster(t)
	node := c.View().MemberNamed(spec.DefaultNS, "web-0").Node
	_, err := c.sign(node, "web-0")
	wantRefusal(t, "a member without TLS", err, "does not run with TLS")

	c.rollOut(offeredTLS())
	_, err = c.sign(node, "web-1")
	wantRefusal(t, "a member of another node", err, "does not run with TLS on node "+node)
	_, err = c.sign(node, "web-9")
	wantRefusal(t, "an unknown member", err, "does not run with TLS")
	if _, err := c.sign(node, "web-0"); err != nil {
		t.Errorf("the node's own member: got error %v, want a certificate", err)
	}
}

func TestALeaderWithAWrongDateSignsAValidCertificate(t *testing.T) {
	t.Parallel()
	c := newTLSCluster(t)
	c.rollOut(offeredTLS())
	for _, wrongBy := range []time.Duration{72 * time.Hour, -365 * 24 * time.Hour} {
		options := c.Options()
		options.HostNow = func() time.Time { return c.Now().Add(wrongBy) }
		c.server = server.New(options)

		cert, err := c.sign(c.View().MemberNamed(spec.DefaultNS, "web-0").Node, "web-0")
		if err != nil {
			t.Fatal(err)
		}
		if c.Now().Before(cert.NotBefore) || c.Now().After(cert.NotAfter) {
			t.Errorf("with a clock that is wrong by %s: got the period %s to %s, want it to include %s", wrongBy, cert.NotBefore, cert.NotAfter, c.Now())
		}
	}
}

func TestACertificateCoversEveryNameOfItsMemberAndNoOther(t *testing.T) {
	t.Parallel()
	c := newTLSCluster(t)
	c.PutService("first", spec.ServiceSpec{Selector: map[string]string{spec.SelectMember: "web-0"}})
	c.PutService("second", spec.ServiceSpec{Selector: map[string]string{spec.SelectMember: "web-1"}})
	c.PutService("foreign", spec.ServiceSpec{Selector: map[string]string{spec.SelectSet: "other"}})
	c.rollOut(offeredTLS("db.example.com", "2001:db8:0::1"))

	m := c.View().MemberNamed(spec.DefaultNS, "web-1")
	cert, err := c.sign(m.Node, m.Name())
	if err != nil {
		t.Fatal(err)
	}
	ca, err := c.admin.NamespaceCA(t.Context(), spec.DefaultNS)
	roots := x509.NewCertPool()
	if err != nil || !roots.AppendCertsFromPEM([]byte(ca)) {
		t.Fatalf("got the CA %q (error %v), want a certificate", ca, err)
	}

	covered := []string{
		"web-1", "web-1.web", "web-1.web.default.svc.cluster.local", m.IP, "web", "web.default", "primary.web", "replica.web.default.svc",
		"web-rw.default.svc.cluster.local", c.View().Service(spec.DefaultNS, "web-rw").Open.Address, "second", "db.example.com", "2001:db8::1",
	}
	for _, name := range append([]string{"web-0.web", "first", "foreign", "web.other", "requested.example.com"}, covered...) {
		_, err := cert.Verify(x509.VerifyOptions{Roots: roots, DNSName: name, CurrentTime: c.Now()})
		if want := slices.Contains(covered, name); (err == nil) != want {
			t.Errorf("name %s: got error %v, want it to be covered: %t", name, err, want)
		}
	}
	if got := cert.NotAfter.Sub(c.Now()).Round(time.Minute); got != spec.CertificateLifetime || cert.SignatureAlgorithm != x509.ECDSAWithSHA256 {
		t.Errorf("got a lifetime of %s and the signature %s, want 90 days and ECDSA", got, cert.SignatureAlgorithm)
	}
}

func TestARunningSetAddsAndRemovesTLSInTwoRollouts(t *testing.T) {
	t.Parallel()
	c := newTLSCluster(t)
	plain := c.View().Set(spec.DefaultNS, "web").Revision
	wantRefusal(t, "requiring TLS in one step", c.apply(&spec.TLSSpec{}), "required = false")
	if err := c.apply(offeredTLS()); err != nil {
		t.Fatal(err)
	}
	wantRefusal(t, "requiring TLS during the first rollout", c.apply(&spec.TLSSpec{}), "runs without TLS")

	c.rollOut(offeredTLS())
	c.rollOut(&spec.TLSSpec{})
	required := c.View().Set(spec.DefaultNS, "web").Revision
	c.rollOut(&spec.TLSSpec{Names: []string{"db.example.com"}})
	if got := c.View().Set(spec.DefaultNS, "web").Revision; got != required {
		t.Errorf("a new name changed the revision from %s to %s, want no restart", required, got)
	}

	_, res := c.View().Apply(c.View().Index+1, state.Entry{At: c.Now(), Cmd: &state.UndoRollout{Namespace: spec.DefaultNS, Name: "web", Revision: plain}})
	if res.Err == nil || !strings.Contains(res.Err.Message, "cannot remove TLS") {
		t.Errorf("undoing both steps: got error %v, want a refusal", res.Err)
	}
}

func TestAStoppedSetRequiresTLSInOneStepUnlessItHasAPartition(t *testing.T) {
	t.Parallel()
	c := newTLSCluster(t)
	if _, err := c.admin.Stop(t.Context(), client.StatefulSets, spec.DefaultNS, "web", client.WriteOptions{}); err != nil {
		t.Fatal(err)
	}
	c.Settle()

	set := servertest.Replicated()
	set.Spec.TLS = &spec.TLSSpec{}
	set.Spec.UpdateStrategy.RollingUpdate = &spec.RollingUpdateOptions{Partition: 1}
	_, _, err := c.admin.PutStatefulSet(t.Context(), set, client.WriteOptions{})
	wantRefusal(t, "with a partition", err, "member web-0 runs without TLS")
	if err := c.apply(&spec.TLSSpec{}); err != nil {
		t.Errorf("without a partition: got error %v, want none", err)
	}
}

func TestTLSIsRefusedUntilEveryNodeSupportsIt(t *testing.T) {
	t.Parallel()
	c := newTLSCluster(t)
	old := *c.View().Node("node-3")
	old.Level.Fields = state.FirstFields + slices.Index(state.Fields(), "PutSet spec.tls")
	c.Do(&state.RegisterNode{Node: old})

	set := servertest.Replicated()
	set.Spec.TLS = offeredTLS()
	_, _, err := c.admin.PutStatefulSet(t.Context(), set, client.WriteOptions{DryRun: true})
	wantRefusal(t, "a set with TLS", err, "node node-3")
}

func TestEachNamespaceHasItsOwnCA(t *testing.T) {
	t.Parallel()
	c := newTLSCluster(t)
	var all []string
	for _, ns := range []string{"shop", "blog"} {
		set := servertest.Web(0)
		set.Metadata.Namespace, set.Spec.TLS = ns, &spec.TLSSpec{}
		if _, _, err := c.admin.PutStatefulSet(t.Context(), set, client.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		ca, err := c.admin.NamespaceCA(t.Context(), ns)
		if err != nil || slices.Contains(all, ca) || strings.Contains(ca, "KEY-----") {
			t.Errorf("namespace %s: got %q (error %v), want a certificate of its own", ns, ca, err)
		}
		all = append(all, ca)
	}
}

func TestAFailedRenewalBecomesAnErrorInTheLastWeek(t *testing.T) {
	t.Parallel()
	c := newTLSCluster(t)
	c.rollOut(offeredTLS())
	for days, want := range map[time.Duration]string{59: string(api.SeverityWarning), 6: string(api.SeverityError)} {
		m := c.View().MemberNamed(spec.DefaultNS, "web-1")
		seen := m.Seen
		seen.Certificate = spec.CertificateStatus{ExpiresAt: c.Now().Add(days * 24 * time.Hour), Error: "cannot get a new certificate"}
		c.See(m, seen)

		got, err := c.admin.Problems(t.Context(), spec.DefaultNS)
		if err != nil {
			t.Fatal(err)
		}
		matches := func(p api.Problem) bool { return p.Reason == "CertificateNotRenewed" && string(p.Severity) == want }
		if !slices.ContainsFunc(got.Items, matches) {
			t.Errorf("with %d days left: got problems %+v, want CertificateNotRenewed with severity %s", days, got.Items, want)
		}
	}
}
