// Package contexts reads and writes the configuration file of supctl, which names the clusters that a user works with. The
// file refers to credentials by path and never contains them.
package contexts

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"time"

	"go.yaml.in/yaml/v3"

	"supd/supervisor/sys/durable"
	"supd/supervisor/sys/filetext"
	"supd/supervisor/sys/retry"
)

// Context holds the values of supctl's connection flags for one cluster.
type Context struct {
	Addr      string `json:"addr,omitempty"       yaml:"addr,omitempty"`
	Namespace string `json:"namespace,omitempty"  yaml:"namespace,omitempty"`
	TokenFile string `json:"token_file,omitempty" yaml:"token_file,omitempty"`
	CA        string `json:"ca,omitempty"         yaml:"ca,omitempty"`
	Cert      string `json:"cert,omitempty"       yaml:"cert,omitempty"`
	Key       string `json:"key,omitempty"        yaml:"key,omitempty"`
}

// Config is the content of the file.
type Config struct {
	Current  string             `json:"current_context,omitempty" yaml:"current_context,omitempty"`
	Contexts map[string]Context `json:"contexts"                  yaml:"contexts"`
}

// Names returns the names of the contexts, sorted.
func (c *Config) Names() []string { return slices.Sorted(maps.Keys(c.Contexts)) }

var validName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._@-]{0,62}$`)

// CheckName rejects a name that would need quotes in a shell.
func CheckName(name string) error {
	if !validName.MatchString(name) {
		return fmt.Errorf("invalid context name %q: expected up to 63 letters, digits and the characters . _ @ -, starting with a letter or digit", name)
	}
	return nil
}

// Path returns the location of the file for an environment, or "" if there is no home directory.
func Path(getenv func(string) string) string {
	switch {
	case getenv("SUPCTL_CONFIG") != "":
		return getenv("SUPCTL_CONFIG")
	case filepath.IsAbs(getenv("XDG_CONFIG_HOME")):
		return filepath.Join(getenv("XDG_CONFIG_HOME"), "supctl", "config.yaml")
	case getenv("HOME") != "":
		return filepath.Join(getenv("HOME"), ".config", "supctl", "config.yaml")
	}
	return ""
}

// Resolve returns the context with its relative paths resolved against the directory of the configuration file.
func (c Context) Resolve(configPath string) Context {
	for _, file := range []*string{&c.TokenFile, &c.CA, &c.Cert, &c.Key} {
		if *file != "" && !filepath.IsAbs(*file) {
			*file = filepath.Join(filepath.Dir(configPath), *file)
		}
	}
	return c
}

// Load reads the file. A file that cannot be found counts as empty, even if the reason is a permission, because sudo may keep
// the HOME of another user.
func Load(path string) (*Config, error) {
	c := &Config{}
	if _, err := os.Stat(path); err == nil {
		text, err := filetext.Read(path)
		if err != nil {
			return nil, fmt.Errorf("cannot read the contexts: %w", err)
		}
		text = filetext.PlainYAML(text)
		dec := yaml.NewDecoder(bytes.NewReader(text))
		dec.KnownFields(true)
		if err := dec.Decode(c); err != nil && !errors.Is(err, io.EOF) {
			return nil, fmt.Errorf("cannot read the contexts in %s: %w. Fix or remove the file", path, filetext.WithYAMLCause(err, text))
		}
	}
	if c.Contexts == nil {
		c.Contexts = map[string]Context{}
	}
	return c, nil
}

// Update reads the file, calls change and saves the result, unless change fails. Concurrent updates take turns.
func Update(ctx context.Context, path string, change func(*Config) error) error {
	if path == "" {
		return errors.New("cannot save the contexts: HOME is not set. Set SUPCTL_CONFIG to the path of a configuration file")
	}
	if target, err := filepath.EvalSymlinks(path); err == nil { // a link stays a link
		path = target
	}
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("cannot save the contexts: %s is not a regular file", path)
	}

	dir, err := lockDir(ctx, filepath.Dir(path))
	if err != nil {
		return fmt.Errorf("cannot save the contexts: %w", err)
	}
	defer dir.Close()

	c, err := Load(path)
	if err != nil {
		return err
	}
	before := Config{c.Current, maps.Clone(c.Contexts)}
	if err := change(c); err != nil {
		return err
	}
	if c.Current == before.Current && maps.Equal(c.Contexts, before.Contexts) {
		return nil
	}

	var text bytes.Buffer
	enc := yaml.NewEncoder(&text)
	enc.SetIndent(2)
	if err := errors.Join(enc.Encode(c), enc.Close()); err != nil {
		return fmt.Errorf("cannot save the contexts: %w", err)
	}
	return durable.WriteFile(path, text.Bytes(), 0o600)
}

// lockTimeout is far longer than an update takes.
const lockTimeout = 30 * time.Second

// lockDir creates a directory if necessary, and locks it until the result is closed.
func lockDir(ctx context.Context, path string) (*os.File, error) {
	if err := durable.MkdirAll(path, 0o700); err != nil {
		return nil, err
	}
	dir, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()
	for {
		err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if !errors.Is(err, syscall.EWOULDBLOCK) { // some network file systems have no locks, and the write is atomic without one
			return dir, nil
		}
		if !retry.Pause(ctx, 10*time.Millisecond) {
			return nil, errors.Join(fmt.Errorf("another process has locked %s", path), dir.Close())
		}
	}
}
