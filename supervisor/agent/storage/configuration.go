package storage

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"github.com/xdg-go/stringprep"

	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/render"
	"supd/supervisor/node/dbmanager/wire"
	"supd/supervisor/spec"
)

// PostgreSQL's defaults for a SCRAM verifier.
const (
	scramIterations = 4096
	scramSaltSize   = 16
)

// configurationFile is beside supd-db, in a directory that the member can only read.
func (mb *Member) configurationFile() string {
	return filepath.Join(filepath.Dir(mb.renderer.DBManagerFile()), wire.ConfigurationFile)
}

// provideConfiguration writes what the member's revision declares for its database. It adds the hash of each password's
// file to sums.
func (mb *Member) provideConfiguration(sums map[string]string) error {
	declared := mb.part.Template.Configuration
	if declared == nil {
		return mb.writeConfiguration(nil)
	}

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
	return mb.writeConfiguration(content)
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

func (mb *Member) verifierOf(login spec.Login, sums map[string]string) (string, error) {
	path := mb.renderer.SecretFile(login.Source())
	content, err := mb.renderer.ReadSecretFile(path)
	if err != nil {
		return "", failure.Newf(spec.ReasonSecretMissing, "cannot read secret %s, the password of login %s: %v", login.PasswordSecret, login.Name, err)
	}
	sums[path] = render.SumOf(content)

	password := string(spec.VariableValue(content))
	if password == "" {
		return "", failure.Newf(spec.ReasonSecretInvalid, "secret %s, the password of login %s, is empty", login.PasswordSecret, login.Name)
	}
	// All members derive the same salt, so a new primary finds nothing to change.
	salt := sha256.Sum256([]byte(mb.part.Set.Meta.UID + "/" + login.Name))
	return scramVerifier(password, salt[:scramSaltSize])
}

// scramVerifier returns a password in the form that PostgreSQL stores (RFC 5803).
func scramVerifier(password string, salt []byte) (string, error) {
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
