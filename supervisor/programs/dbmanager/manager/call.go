package manager

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"supd/supervisor/sys/xslices"
)

// Account is the database account that all members share.
const Account = "supd_replication"

// Env holds variables as NAME=VALUE.
type Env []string

// Lookup returns the last value of a variable.
func (e Env) Lookup(name string) (value string, found bool) {
	for _, entry := range slices.Backward(e) {
		if rest, matches := strings.CutPrefix(entry, name); matches && strings.HasPrefix(rest, "=") {
			return rest[1:], true
		}
	}
	return "", false
}

// Get returns the last value of a variable, or "".
func (e Env) Get(name string) string {
	value, _ := e.Lookup(name)
	return value
}

// Secret returns the content of the file that NAME_FILE names, or else the last value of the variable that is not empty. The entry
// point has put the file's content there, because it may be readable only by root.
func (e Env) Secret(name string) (string, error) {
	var err error
	if path := e.Get(name + "_FILE"); path != "" {
		var content []byte
		if content, err = os.ReadFile(path); err == nil {
			return strings.TrimRight(string(content), "\n"), nil
		}
		err = fmt.Errorf("cannot read %s_FILE: %w", name, err)
	}

	if value := Env(xslices.Filter(e, func(entry string) bool { return entry != name+"=" })).Get(name); value != "" {
		return value, nil
	}
	return "", err
}

// over returns a request's variables on top of the manager's own. The agent's requests lack the secrets, which only the keeper reads.
// supd's own variables describe one call, so their absence counts too.
func (e Env) over(own Env) Env {
	return append(xslices.Filter(own, func(entry string) bool { return !strings.HasPrefix(entry, "SUP_") }), e...)
}

// Call is one run of a command.
type Call struct {
	// Args and Stdin belong to the process. The commands of a Database get Input instead, because they can be forwarded.
	Args           []string
	Stdin          io.Reader
	Env            Env
	Input          []byte
	Stdout, Stderr io.Writer
	// RunDir is the Program's scratch directory. A restart in place preserves it, and every other start empties it.
	RunDir   string
	Replicas Replicas
	// Admission is empty in a concurrent command.
	Admission Admission

	resident      bool
	cannotExclude bool
	// shared and store are nil in a concurrent command.
	shared *sharedState
	store  *store
	// peers is nil unless the resident process runs a serial command for supd.
	peers peerWatches
	// outsiders has the hosts for the report.
	outsiders []string
	// published means that the report has been printed. supd reads it from the last line of the output.
	published bool
	progress  progressPrinter
}

// NeedArgs fails unless the command has one argument for each name.
func (c *Call) NeedArgs(names ...string) error {
	if len(c.Args) != len(names) {
		return fmt.Errorf("the command takes the arguments %q, but got %q", names, c.Args)
	}
	return nil
}

// isFromDaemon is false if a user runs the command in the member.
func (c *Call) isFromDaemon() bool {
	_, found := c.Env.Lookup("SUP_SYNC")
	return found
}

// Synchronous reports whether supd has ordered commits to wait for a replica.
func (c *Call) Synchronous() bool { return c.Env.Get("SUP_SYNC") == "true" }

// Primary returns the address of the primary.
func (c *Call) Primary() (ip, port string) {
	return c.Env.Get("SUP_PRIMARY_IP"), c.Env.Get("SUP_PRIMARY_PORT")
}

// Password returns the password of Account.
func (c *Call) Password() (string, error) {
	password, err := c.Env.Secret("REPLICATION_PASSWORD")
	if err == nil && (password == "" || strings.ContainsAny(password, "\r\n")) {
		err = errors.New("REPLICATION_PASSWORD must be one line of text")
	}
	return password, err
}

// OffersTLS reports whether the Program configures TLS for the server.
func (c *Call) OffersTLS() bool { return Exists(c.Path("../bin/tls.sh")) }

// RequiresTLS reports whether connections to other members must be encrypted and verified.
func (c *Call) RequiresTLS() bool { return c.Env.Get("SUP_TLS_REQUIRED") == "true" && c.OffersTLS() }

// CAFile returns the certificate of the authority that signs those of the members.
func (c *Call) CAFile() string { return c.Env.Get("SUP_TLS_DIR") + "/ca.crt" }

// VerifyingTLS returns the settings that verify another member's certificate.
func (c *Call) VerifyingTLS(host string) (*tls.Config, error) {
	authority, err := os.ReadFile(c.CAFile())
	config := &tls.Config{ServerName: host, RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(authority) // without a certificate, the verification fails
	return config, err
}

// Supctl returns the words that begin a command for the member's namespace.
func (c *Call) Supctl() string {
	if namespace := c.Env.Get("SUP_NAMESPACE"); namespace != "" && namespace != "default" {
		return "supctl -n " + namespace
	}
	return "supctl"
}

// Say writes a line to the log.
func (c *Call) Say(format string, args ...any) {
	fmt.Fprintf(c.Stderr, "%s: %s\n", c.Env.Get("PROGRAM_IMAGE"), fmt.Sprintf(format, args...))
}

// Tolerate logs an error, if there is one, after the text that says what has failed.
func (c *Call) Tolerate(err error, failure string) {
	if err != nil {
		c.Say("%s: %v", failure, err)
	}
}

// Warn writes a line to the log and to the member's status.
func (c *Call) Warn(format string, args ...any) {
	c.Say(format, args...)
	c.Tolerate(AddLine(c.Path(warningFile), fmt.Sprintf(format, args...)), "cannot record that warning")
}

// Save writes the saved state now. A serial command needs it only before an action that a later command must know about.
func (c *Call) Save() error { return c.store.save() }

// TrySave is Save before an action that must also take place on a full disk. The resident process remembers the state anyway.
func (c *Call) TrySave() { c.Tolerate(c.Save(), cannotSave) }

// noteLineage passes a new lineage of the set's archive to the running server. Lineages sort by age.
func (c *Call) noteLineage() error {
	lineage := c.Env.Get("SUP_ARCHIVE_LINEAGE")
	if lineage == "" {
		return nil
	}
	known, err := ReadText(c.Path("archive-lineage"))
	if err != nil || lineage <= known {
		return err
	}
	return c.Store("archive-lineage", lineage)
}
