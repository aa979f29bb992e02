package storage

import (
	"context"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/xdg-go/stringprep"

	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/render"
	"supd/supervisor/programs/dbmanager/wire"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// PostgreSQL's defaults for a SCRAM verifier.
const (
	scramIterations = 4096
	scramSaltSize   = 16
)

// storedVerifier matches a password that is already in the form of scramVerifier.
var storedVerifier = regexp.MustCompile(`^SCRAM-SHA-256\$\d+:[A-Za-z0-9+/]+=*\$[A-Za-z0-9+/]{43}=:[A-Za-z0-9+/]{43}=$`)

// configurationFile is beside supd-db, in a directory that the member can only read.
func (mb *Member) configurationFile() string {
	return filepath.Join(filepath.Dir(mb.renderer.DBManagerFile()), wire.ConfigurationFile)
}

// provideConfiguration writes what the member's revision declares for its database.
func (mb *Member) provideConfiguration() error {
	declared := mb.part.Template.Configuration
	if declared == nil {
		return mb.writeConfiguration(nil)
	}

	sums := map[string]string{}
	out := wire.Configuration{Settings: declared.Settings, Access: declared.Access}
	for _, database := range declared.Databases {
		out.Databases = append(out.Databases, wire.Database(database))
	}
	for _, login := range declared.Logins {
		verifier, err := mb.verifierOf(login, sums)
		if err != nil {
			return err
		}
		out.Logins = append(out.Logins, wire.Login{Name: login.Name, Verifier: verifier})
	}

	content, err := json.Marshal(out)
	if err != nil {
		return fmt.Errorf("cannot encode the database's configuration: %w", err)
	}
	if err := mb.writeConfiguration(content); err != nil {
		return err
	}
	return mb.Save(func(m *SavedState) { m.Passwords = sums })
}

// HasNewPasswords reports whether the secret of a login differs from what the member's configuration has.
func (mb *Member) HasNewPasswords() (bool, error) {
	sources := mb.part.Template.Configuration.PasswordSources()
	if len(sources) == 0 {
		return false, nil
	}
	saved, err := mb.Load()
	if err != nil {
		return false, err
	}

	// The hashes also show a copy that is newer than the configuration.
	paths := xslices.Map(sources, mb.renderer.SecretFile)
	differs := func(path string) bool {
		content, err := mb.renderer.ReadSecretFile(path)
		return err == nil && render.SumOf(content) != saved.Passwords[path]
	}
	found, err := mb.newValuesOf(xslices.Filter(paths, mb.isCopy), saved)
	return found.Stamp != "" || slices.ContainsFunc(paths, differs), err
}

func (mb *Member) isCopy(path string) bool {
	_, isCopy := mb.renderer.CopiedSecret(path)
	return isCopy
}

// DeliverPasswords writes the configuration again if HasNewPasswords, and reports whether it has.
func (mb *Member) DeliverPasswords(ctx context.Context) (bool, error) {
	if isDue, err := mb.HasNewPasswords(); !isDue || err != nil {
		return false, err
	}
	return true, mb.updateConfiguration(ctx)
}

// updateConfiguration is provideConfiguration for a running member, whose copies of the passwords may be outdated.
func (mb *Member) updateConfiguration(ctx context.Context) error {
	if err := mb.updateCopies(ctx, mb.passwordRefs()); err != nil {
		return err
	}
	return mb.provideConfiguration()
}

// writeConfiguration removes the file if content is nil.
func (mb *Member) writeConfiguration(content []byte) error {
	path := mb.configurationFile()
	if content == nil {
		return os.RemoveAll(path)
	}
	if render.IsMissing(mb.renderer.DBManagerFile()) {
		set := spec.WithNamespace(mb.part.Key.Set, mb.part.Key.Namespace)
		return failure.Newf(spec.ReasonReloadFailed,
			"the member was started by an earlier version of supd, and cannot load settings until it restarts. Run: supctl restart %s", set)
	}
	return mb.writePrivateFile(path, content)
}

// verifierOf adds the hash of the password's file to sums.
func (mb *Member) verifierOf(login spec.Login, sums map[string]string) (string, error) {
	path := mb.renderer.SecretFile(login.Source())
	content, err := mb.renderer.ReadSecretFile(path)
	if err != nil {
		return "", failure.Newf(spec.ReasonSecretMissing, "cannot read secret %s, the password of login %s: %v", login.PasswordSecret, login.Name, err)
	}
	sums[path] = render.SumOf(content)

	password := string(spec.VariableValue(content))
	if password == "" { // PostgreSQL then accepts no password for the login
		return "", nil
	}
	// All members derive the same salt, so a new primary finds nothing to change.
	salt := sha256.Sum256([]byte(mb.part.Set.Meta.UID + "/" + login.Name))
	return scramVerifier(password, salt[:scramSaltSize])
}

// scramVerifier returns a password in the form that PostgreSQL stores (RFC 5803).
func scramVerifier(password string, salt []byte) (string, error) {
	if storedVerifier.MatchString(password) { // as in ALTER ROLE
		return password, nil
	}

	if prepared, err := stringprep.SASLprep.Prepare(password); err == nil && prepared != "" { // otherwise PostgreSQL uses the bytes too
		password = prepared
	}
	salted, err := pbkdf2.Key(sha256.New, password, salt, scramIterations, sha256.Size)
	if err != nil {
		return "", fmt.Errorf("cannot derive a SCRAM verifier: %w", err)
	}

	key := func(label string) []byte {
		mac := hmac.New(sha256.New, salted)
		mac.Write([]byte(label))
		return mac.Sum(nil)
	}
	storedKey, encode := sha256.Sum256(key("Client Key")), base64.StdEncoding.EncodeToString
	return fmt.Sprintf("SCRAM-SHA-256$%d:%s$%s:%s", scramIterations, encode(salt), encode(storedKey[:]), encode(key("Server Key"))), nil
}
