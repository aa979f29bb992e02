package pki

import (
	"bytes"
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"slices"
	"strings"
	"time"

	"supd/supervisor/sys/xslices"
)

// ServerName is in every node's certificate. Clients expect it when they have the CA but may reach any node.
const ServerName = "node.supd"

// The organisation in a certificate shows what kind of holder it has.
const (
	orgNode    = "node"
	orgAccount = "account"
)

// unitWorker is the organisational unit in a worker's certificate.
const unitWorker = "worker"

const (
	typeCertificate = "CERTIFICATE"
	typeKey         = "PRIVATE KEY"
	typeRequest     = "CERTIFICATE REQUEST"
)

// EndOfCA returns when the cluster's CA expires, which is the date that X.509 reserves for "never".
func EndOfCA() time.Time { return time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC) }

// NodeLifetime is how long a node's certificate is valid. It starts Backdate before it was issued, because clocks differ.
const (
	NodeLifetime = 30 * 24 * time.Hour
	Backdate     = 24 * time.Hour
)

// Validity is the period in which a certificate is valid.
type Validity struct{ From, Until time.Time }

// NodeValidity returns the validity of a node's certificate issued now.
func NodeValidity(now time.Time) Validity {
	return Validity{From: now.Add(-Backdate), Until: now.Add(NodeLifetime)}
}

// CA signs the certificates of a cluster.
type CA struct {
	key  ed25519.PrivateKey
	cert *x509.Certificate
}

// newCA creates the CA for a key. The certificate depends on the key alone.
func newCA(key ed25519.PrivateKey) (*CA, error) {
	pub := key.Public().(ed25519.PublicKey)
	sum := sha256.Sum256(pub)
	serial := new(big.Int).SetBytes(sum[:16])
	serial.SetBit(serial, 127, 0) // positive in 16 bytes
	tmpl := &x509.Certificate{
		SerialNumber:          serial,
		Subject:               pkix.Name{CommonName: "supd cluster " + hex.EncodeToString(sum[:4])},
		NotBefore:             time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC),
		NotAfter:              EndOfCA(),
		IsCA:                  true,
		BasicConstraintsValid: true,
		MaxPathLenZero:        true,
		KeyUsage:              x509.KeyUsageCertSign,
		SubjectKeyId:          sum[:20], // set explicitly, because the default may change between Go versions
	}

	der, err := x509.CreateCertificate(nil, tmpl, tmpl, pub, key) // ed25519 needs no randomness
	if err != nil {
		return nil, fmt.Errorf("cannot create the cluster's CA: %w", err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("cannot create the cluster's CA: %w", err)
	}
	return &CA{key, cert}, nil
}

// Certificate is the CA's own certificate as PEM. It is public.
func (c *CA) Certificate() []byte { return encode(typeCertificate, c.cert.Raw) }

// Pin identifies the CA's key. See PinOf.
func (c *CA) Pin() string { return pinOf(c.cert) }

// PinOf returns a hash of the key in a CA's certificate, as 32 hexadecimal digits. A client without the CA's file
// recognizes the CA by it.
func PinOf(caPEM []byte) (string, error) {
	c, err := parseCA(caPEM)
	if err != nil {
		return "", err
	}
	return pinOf(c), nil
}

func pinOf(c *x509.Certificate) string {
	sum := sha256.Sum256(c.RawSubjectPublicKeyInfo)
	return hex.EncodeToString(sum[:16])
}

// SignNode signs a node's certificate. It contains the node's ID (NAME.8HEX), its name, and the names and addresses
// that generic TLS clients use to reach its API.
func (c *CA) SignNode(pub crypto.PublicKey, id, name string, v Validity, hosts ...string) ([]byte, error) {
	return c.sign(pub, v, nodeTemplate(id, name, hosts))
}

// SignWorker is SignNode for a node that only runs members.
func (c *CA) SignWorker(pub crypto.PublicKey, id, name string, v Validity, hosts ...string) ([]byte, error) {
	tmpl := nodeTemplate(id, name, hosts)
	tmpl.Subject.OrganizationalUnit = []string{unitWorker}
	return c.sign(pub, v, tmpl)
}

func nodeTemplate(id, name string, hosts []string) *x509.Certificate {
	names, ips := splitHosts(hosts)
	return &x509.Certificate{
		Subject:     pkix.Name{CommonName: id, Organization: []string{orgNode}},
		DNSNames:    append([]string{ServerName, name}, names...),
		IPAddresses: ips,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
}

// SignAccount signs an account's certificate, which is valid only for client authentication.
func (c *CA) SignAccount(pub crypto.PublicKey, name string, v Validity) ([]byte, error) {
	return c.sign(pub, v, &x509.Certificate{
		Subject:     pkix.Name{CommonName: name, Organization: []string{orgAccount}},
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
}

func (c *CA) sign(pub crypto.PublicKey, v Validity, tmpl *x509.Certificate) ([]byte, error) {
	return signWith(c.cert, c.key, pub, v, tmpl)
}

func signWith(ca *x509.Certificate, key crypto.Signer, pub crypto.PublicKey, v Validity, tmpl *x509.Certificate) ([]byte, error) {
	if tmpl.Subject.CommonName == "" {
		return nil, errors.New("cannot sign a certificate without a common name")
	}
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 126))
	if err != nil {
		return nil, fmt.Errorf("cannot sign a certificate for %s: %w", tmpl.Subject.CommonName, err)
	}
	tmpl.SerialNumber = serial.Add(serial, big.NewInt(1))
	tmpl.NotBefore, tmpl.NotAfter = v.From.UTC(), v.Until.UTC()
	tmpl.KeyUsage = x509.KeyUsageDigitalSignature
	tmpl.BasicConstraintsValid = true
	der, err := x509.CreateCertificate(rand.Reader, tmpl, ca, pub, key)
	if err != nil {
		return nil, fmt.Errorf("cannot sign a certificate for %s: %w", tmpl.Subject.CommonName, err)
	}
	return encode(typeCertificate, der), nil
}

// maxHosts limits the hosts in a certificate, because each handshake carries it.
const maxHosts = 50

// splitHosts separates names from addresses, and drops what a certificate cannot hold.
func splitHosts(hosts []string) (names []string, ips []net.IP) {
	for _, h := range hosts[:min(len(hosts), maxHosts)] {
		if ip := net.ParseIP(h); ip != nil {
			ips = append(ips, ip)
		} else if h != "" && len(h) < 254 && strings.Trim(strings.ToLower(h), "abcdefghijklmnopqrstuvwxyz0123456789-_.") == "" {
			names = append(names, h)
		}
	}
	return names, ips
}

// CoversHosts reports whether a certificate is valid for all hosts, except those that no certificate can hold.
func CoversHosts(c *x509.Certificate, hosts []string) bool {
	names, ips := splitHosts(hosts)
	names = append(names, xslices.Map(ips, net.IP.String)...)
	return !slices.ContainsFunc(names, func(h string) bool { return c.VerifyHostname(h) != nil })
}

// NewRequest creates a certificate request (PEM), which proves that its sender holds the key. hosts are the requested
// names and addresses. The signer decides which of them to include.
func NewRequest(key crypto.Signer, hosts ...string) ([]byte, error) {
	names, ips := splitHosts(hosts)
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: names, IPAddresses: ips}, key)
	if err != nil {
		return nil, fmt.Errorf("cannot create a certificate request: %w", err)
	}
	return encode(typeRequest, der), nil
}

// ParseRequest verifies a request's signature and returns its public key.
func ParseRequest(reqPEM []byte) (crypto.PublicKey, error) {
	r, err := parseRequest(reqPEM)
	if err != nil {
		return nil, err
	}
	return r.PublicKey, nil
}

// RequestHosts returns the names and addresses in a request.
func RequestHosts(reqPEM []byte) ([]string, error) {
	r, err := parseRequest(reqPEM)
	if err != nil {
		return nil, err
	}
	return append(r.DNSNames, xslices.Map(r.IPAddresses, net.IP.String)...), nil
}

func parseRequest(reqPEM []byte) (*x509.CertificateRequest, error) {
	der, err := decode(typeRequest, reqPEM)
	if err != nil {
		return nil, fmt.Errorf("cannot read the certificate request: %w", err)
	}
	r, err := x509.ParseCertificateRequest(der)
	if err == nil {
		err = r.CheckSignature()
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read the certificate request: %w", err)
	}
	return r, nil
}

// KeyHash identifies a public key by the hexadecimal SHA-256 of its standard encoding.
func KeyHash(pub crypto.PublicKey) (string, error) {
	der, err := x509.MarshalPKIXPublicKey(pub)
	if err != nil {
		return "", fmt.Errorf("cannot encode the public key: %w", err)
	}
	sum := sha256.Sum256(der)
	return hex.EncodeToString(sum[:]), nil
}

// parseCA parses a certificate and checks that it is a self-signed CA.
func parseCA(caPEM []byte) (*x509.Certificate, error) {
	c, err := parseCertificate(caPEM)
	if err != nil {
		return nil, fmt.Errorf("cannot read the CA certificate: %w", err)
	}
	if !c.IsCA || c.CheckSignatureFrom(c) != nil {
		return nil, errors.New("invalid CA certificate: expected a self-signed certificate authority")
	}
	return c, nil
}

func parseCertificate(p []byte) (*x509.Certificate, error) {
	der, err := decode(typeCertificate, p)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

func encode(typ string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: typ, Bytes: der})
}

// decode reads exactly one PEM block of a type.
func decode(typ string, p []byte) ([]byte, error) {
	b, rest := pem.Decode(p)
	if b == nil || b.Type != typ {
		return nil, fmt.Errorf("no PEM block of type %s found", typ)
	}
	if len(bytes.TrimSpace(rest)) > 0 {
		return nil, fmt.Errorf("unexpected data after the first PEM block of type %s", typ)
	}
	return b.Bytes, nil
}
