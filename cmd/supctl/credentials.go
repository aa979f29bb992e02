package main

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"supd/supervisor/client"
	"supd/supervisor/pki"
	"supd/supervisor/spec"
	"supd/supervisor/sys/filetext"
)

// useDefaultNamespace makes the context's namespace, or else an account's only namespace, the default one. If the account
// cannot be looked up, the default stays, and the command's own request reports the cause.
func (a *app) useDefaultNamespace(cmd *cobra.Command) {
	top, _, _ := strings.Cut(strings.TrimPrefix(cmd.CommandPath(), "supctl "), " ")
	needsNone := slices.Contains([]string{"auth", "cluster", "node", "convert", "images", "schema", "validate", "version"}, top)
	if a.namespaceGiven || top == "config" || a.useContextNamespace() || needsNone {
		return
	}
	if conn, err := a.connection(); err != nil || !strings.HasPrefix(conn.Addr, "https://") {
		return
	}
	c, err := a.clientWith(client.Options{NoRetry: true})
	if err != nil {
		return
	}
	defer c.Close()
	if who, err := c.Whoami(cmd.Context()); err == nil && len(who.Namespaces) == 1 {
		a.namespace = who.Namespaces[0]
	}
}

// access adds to o what a TCP address needs: the client's credentials and a way to verify the daemon.
func (a *app) access(conn *connection, addr string, o *client.Options) error {
	if strings.HasPrefix(addr, "unix://") || strings.HasPrefix(addr, "/") {
		if conn.hasIdentity() {
			a.warnOnce("the token or certificate is ignored on the Unix socket, where you act as your local user. " +
				"To authenticate with the token or certificate, add --addr https://HOST:7950")
		}
		return nil // the daemon gets the caller's identity from the kernel
	}
	if err := requireTLS(addr); err != nil {
		return err
	}

	token, err := a.token(conn)
	if err != nil {
		return err
	}
	own, err := conn.ownCertificate()
	if err != nil {
		return err
	}
	if own != nil && token != "" {
		return errTwoIdentities()
	}
	o.Token = token

	// The daemon is verified with the CA certificate, or else with the pin in the token.
	switch ca := conn.CA; {
	case ca != "":
		b, err := filetext.Read(ca)
		if err != nil {
			return usagef("cannot read the CA certificate: %v", err)
		}
		o.TLS, err = pki.Trusting(b, own)
		if err != nil {
			return usagef("cannot use %s: %v", ca, err)
		}
	case token != "":
		t, err := pki.ParseToken(token)
		if err != nil {
			return usagef("%v", err)
		}
		if t.Kind != pki.AuthToken {
			return usagef("this is a join token (for supd join), not an account token. To create an account token, use supctl auth create")
		}
		o.TLS = pki.Pinned(t.Pin, own)
	default:
		return usagef("no token or CA certificate for %s. "+
			"Set SUPCTL_TOKEN or --token-file, or specify the cluster's CA certificate with SUPCTL_CA or --ca. "+
			"Every node has the CA certificate at pki/ca.pem in its data directory", addr)
	}
	o.TLS.VerifyConnection = untrusted(addr, o.TLS.VerifyConnection)
	return nil
}

func requireTLS(addr string) error {
	if strings.HasPrefix(addr, "http://") {
		return usagef("cannot use address %q: supd requires TLS to protect tokens in transit. Use https://HOST:PORT, or the Unix socket on a node", addr)
	}
	return nil
}

func errTwoIdentities() error {
	return usagef("both a token and a certificate are specified. Use only one of them")
}

func errHalfCertificate() error { return usagef("--cert and --key must be specified together") }

// untrusted turns a failed verification of the daemon's certificate into an explicit error, so that the user does not
// assume that the daemon is down.
func untrusted(addr string, verify func(tls.ConnectionState) error) func(tls.ConnectionState) error {
	return func(cs tls.ConnectionState) error {
		err := verify(cs)
		if err == nil {
			return nil
		}
		advice := "Check that the address and the token or CA belong to the same cluster"
		if errors.Is(err, pki.ErrWorker) {
			advice = "Connect to a node that is not a worker"
		}
		return &spec.Error{
			Code: spec.CodeRefused, Reason: client.ReasonUntrusted,
			Message: fmt.Sprintf("cannot trust %s: %v. No request was sent. %s", addr, err, advice),
		}
	}
}

// token returns the connection's token, or "" if there is none.
func (a *app) token(conn *connection) (string, error) {
	if conn.token != "" || conn.TokenFile == "" {
		return conn.token, nil
	}
	if _, err := pki.ParseToken(conn.TokenFile); err == nil { // an error about the file would print the token
		return "", usagef("expected the path of a token file, but got a token. Pass the token in SUPCTL_TOKEN instead")
	}
	b, err := filetext.Read(conn.TokenFile)
	if err != nil {
		return "", usagef("cannot read the token: %v", err)
	}
	if st, err := os.Stat(conn.TokenFile); err == nil && st.Mode().IsRegular() && st.Mode().Perm()&0o007 != 0 {
		a.notef("warning: the token file %s is accessible to all users on this host. To protect it, run: chmod 600 %s", conn.TokenFile, conn.TokenFile)
	}
	if len(b) > 4096 {
		return "", usagef("%s is too large to be a token file", conn.TokenFile)
	}
	conn.token = strings.TrimSpace(string(b))
	return conn.token, nil
}

// warnOfOpenOutput warns if standard output, which is about to receive a token, is a world-readable file.
func (a *app) warnOfOpenOutput() {
	if st := a.outputFile(); st != nil && st.Mode().Perm()&0o004 != 0 {
		a.warnOnce("the token is being written to a file that all users on this host can read. Protect the file with chmod 600")
	}
}

// outputFile describes the regular file that standard output is redirected to. It returns nil for any other output.
func (a *app) outputFile() fs.FileInfo {
	if f, ok := a.stdout.(*os.File); ok {
		if st, err := f.Stat(); err == nil && st.Mode().IsRegular() {
			return st
		}
	}
	return nil
}

// ownCertificate loads the connection's certificate. It returns nil if there is none.
func (conn *connection) ownCertificate() (*tls.Certificate, error) {
	cert, key := conn.Cert, conn.Key
	if cert == "" && key == "" {
		return nil, nil
	}
	if cert == "" || key == "" {
		return nil, errHalfCertificate()
	}
	c, err := tls.LoadX509KeyPair(cert, key)
	if err != nil {
		return nil, usagef("cannot use the certificate: %v", err)
	}
	return &c, nil
}

// credentialFiles are the files of a new account. They are created empty before the account is, because an account
// whose credentials cannot be saved is useless.
type credentialFiles struct {
	names   []string
	request string // PEM; "" for a token
	key     ed25519.PrivateKey
	kept    bool
}

func newCredentialFiles(name string, f authCreate) (*credentialFiles, error) {
	cf := &credentialFiles{}
	if f.certificate {
		_, key, err := ed25519.GenerateKey(rand.Reader)
		if err != nil {
			return nil, fmt.Errorf("cannot generate a key: %w", err)
		}
		request, err := pki.NewRequest(key)
		if err != nil {
			return nil, err
		}
		cf.key = key
		cf.request = string(request)
	}

	for _, n := range f.files(name) {
		file, err := os.OpenFile(n, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
		if err != nil {
			cf.drop()
			e := spec.Errorf(spec.CodeInvalid, "cannot create the credentials file: %v", err)
			if errors.Is(err, fs.ErrExist) {
				e.Reason = reasonFileExists
			}
			return nil, e
		}
		cf.names = append(cf.names, n)
		if err := file.Close(); err != nil {
			cf.drop()
			return nil, err
		}
	}
	return cf, nil
}

// keep writes the credentials that the cluster issued.
func (cf *credentialFiles) keep(out client.Credentials) error {
	texts := []string{out.Token + "\n"}
	if cf.key != nil {
		der, err := x509.MarshalPKCS8PrivateKey(cf.key)
		if err != nil {
			return err
		}
		texts = []string{string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})), out.Certificate, out.CA}
	}
	var errs []error
	for i, n := range cf.names {
		errs = append(errs, os.WriteFile(n, []byte(texts[i]), 0o600))
	}
	err := errors.Join(errs...)
	cf.kept = err == nil
	return err
}

// drop removes the files, unless keep has succeeded.
func (cf *credentialFiles) drop() {
	if cf.kept {
		return
	}
	for _, n := range cf.names {
		_ = os.Remove(n) // it is empty
	}
}
