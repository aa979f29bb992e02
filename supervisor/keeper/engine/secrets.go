package engine

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/launch"
)

// The secrets of each execution are saved for the next keeper in a file in sharedMemory, which is not backed by a disk
// and is hidden from isolated members. All users can write there, so the name is random and the reader checks the
// owner.
const (
	sharedMemory  = launch.SharedMemory
	secretsPrefix = "supd-secrets-"
)

// execSecrets are the secrets that the current execution of a process was started with.
type execSecrets struct {
	Values []keeper.Secret `json:"values,omitempty"`
	File   string          `json:"file,omitempty"` // the name of their copy in sharedMemory
}

// giveTo replaces the secret files that x names by these values.
func (s execSecrets) giveTo(x *keeper.Exec) {
	x.Secrets = nil
	var vars []string
	for _, v := range s.Values {
		if v.Unknown {
			x.Secrets = append(x.Secrets, v.SecretEnv)
		} else {
			vars = append(vars, v.Name+"="+string(v.Value))
		}
	}
	if len(vars) > 0 {
		x.Env = keeper.MergeEnv(x.Env, vars)
	}
}

// readSecrets reads the secrets for a new execution. The caller saves the exec record and then calls saveSecrets, so that
// no copy exists that the next keeper would not find.
func (p *process) readSecrets() error {
	var values []keeper.Secret
	for _, s := range p.start.Secrets {
		if isWithdrawn(s) {
			continue
		}
		value, err := s.Read()
		if err != nil {
			return err
		}
		values = append(values, keeper.Secret{SecretEnv: s, Value: value})
	}
	p.setSecrets(values)
	return nil
}

// isWithdrawn reports whether a variable's origin was removed. Such a file can hold a flag that is safe for only one start.
func isWithdrawn(s keeper.SecretEnv) bool {
	if s.Origin == "" {
		return false
	}
	_, err := os.Stat(s.Origin)
	return errors.Is(err, os.ErrNotExist)
}

func (p *process) setSecrets(values []keeper.Secret) {
	p.dropSecrets()
	if len(values) > 0 {
		p.secrets = execSecrets{Values: values, File: secretsPrefix + rand.Text()}
	}
}

// saveSecrets writes the copy for the next keeper. It returns a message for the status if that fails.
func (p *process) saveSecrets() (trouble string) {
	if p.secrets.File == "" {
		return ""
	}
	if err := writeSecrets(p.secrets); err != nil {
		p.keeper.log.Error("failed to save the secrets of a process", "member", p.key.member, "process", p.key.process, "err", err)
		return "cannot save the secrets of the process, so the keeper may lose them if it crashes: " + err.Error()
	}
	return ""
}

// dropSecrets forgets the secrets of a process that has exited, and removes their copy.
func (p *process) dropSecrets() {
	if name := p.secrets.File; isSecretsFile(name) {
		if err := os.Remove(filepath.Join(sharedMemory, name)); err != nil && !errors.Is(err, os.ErrNotExist) {
			p.keeper.log.Error("failed to remove the saved secrets of a process", "member", p.key.member, "process", p.key.process, "err", err)
		}
	}
	p.secrets = execSecrets{}
}

// adoptSecrets finds the secrets of a process that an earlier keeper started: in their copy, or else by recoverSecrets.
func (p *process) adoptSecrets() {
	if p.main == nil {
		p.dropSecrets()
		return
	}
	if len(p.start.Secrets) == 0 || len(p.secrets.Values) > 0 {
		return
	}

	values, err := loadSecrets(p.secrets.File)
	if err == nil {
		p.secrets.Values = values
		return
	}

	p.keeper.log.Info("reading a running process's secrets from its environment", "member", p.key.member, "process", p.key.process, "reason", err)
	environ, err := os.ReadFile("/proc/" + strconv.Itoa(p.main.stat.PID) + "/environ")
	if err != nil || p.keeper.hasExited(p.main) { // the pid may belong to another process by now
		environ = nil
	}
	p.setSecrets(recoverSecrets(p.start.Secrets, environ, time.Now().Add(-p.main.stat.Age())))
	p.saveExecRecord()
	p.trouble = joinMessages(p.trouble, p.saveSecrets())
	p.publish()
}

// recoverSecrets works out the secrets of a process that began at started. A program can change or overwrite its
// environment, so that is used only for a file that has changed since.
func recoverSecrets(secrets []keeper.SecretEnv, environ []byte, started time.Time) []keeper.Secret {
	vars := bytes.Split(environ, []byte{0})
	values := make([]keeper.Secret, 0, len(secrets))
	for _, s := range secrets {
		prefix := []byte(s.Name + "=")
		i := slices.IndexFunc(vars, func(kv []byte) bool { return bytes.HasPrefix(kv, prefix) })
		value, err := readRegularSecret(s)
		if i >= 0 && (err != nil || !unchangedSince(s.File, started)) {
			value, err = bytes.Clone(vars[i][len(prefix):]), nil
		}
		values = append(values, keeper.Secret{SecretEnv: s, Value: value, Unknown: err != nil})
	}
	return values
}

// unchangedSince reports whether neither a file nor the link to it has changed since t.
func unchangedSince(path string, t time.Time) bool {
	var link, file unix.Stat_t
	return unix.Lstat(path, &link) == nil && unix.Stat(path, &file) == nil &&
		time.Unix(link.Ctim.Unix()).Before(t) && time.Unix(file.Ctim.Unix()).Before(t)
}

var errNotRegular = errors.New("not a regular file")

// readRegularSecret reads a secret again. It refuses a pipe, which would block, and which gives its value only once.
func readRegularSecret(s keeper.SecretEnv) ([]byte, error) {
	if st, err := os.Stat(s.File); err == nil && !st.Mode().IsRegular() && !st.IsDir() {
		return nil, errNotRegular
	}
	return s.Read()
}

func isSecretsFile(name string) bool {
	return strings.HasPrefix(name, secretsPrefix) && filepath.Base(name) == name
}

func writeSecrets(s execSecrets) error {
	var on unix.Statfs_t
	if err := unix.Statfs(sharedMemory, &on); err != nil {
		return &os.PathError{Op: "statfs", Path: sharedMemory, Err: err}
	}
	if on.Type != unix.TMPFS_MAGIC {
		return fmt.Errorf("%s is not a tmpfs", sharedMemory)
	}
	b, err := json.Marshal(s.Values)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(filepath.Join(sharedMemory, s.File), os.O_WRONLY|os.O_CREATE|os.O_EXCL, modePrivate)
	if err != nil {
		return err
	}
	_, err = f.Write(b)
	return errors.Join(err, f.Close())
}

func loadSecrets(name string) ([]keeper.Secret, error) {
	if !isSecretsFile(name) {
		return nil, errors.New("the previous keeper did not save a copy of the secrets")
	}

	f, err := os.OpenFile(filepath.Join(sharedMemory, name), os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil {
		return nil, err
	}

	// Any user can create a file in this directory.
	sys, ok := st.Sys().(*syscall.Stat_t)
	writtenByKeeper := ok && int(sys.Uid) == os.Geteuid() && st.Mode() == modePrivate && sys.Nlink == 1
	if !writtenByKeeper {
		return nil, fmt.Errorf("%s was not written by the keeper", f.Name())
	}

	b, err := io.ReadAll(f)
	if err != nil {
		return nil, err
	}
	var values []keeper.Secret
	if json.Unmarshal(b, &values) != nil { // the error may quote the content
		return nil, fmt.Errorf("%s is corrupt", f.Name())
	}
	return values, nil
}

// runningSecrets returns the secrets of a process, or ErrNotFound if it does not run.
func (k *Keeper) runningSecrets(member, process string) (execSecrets, error) {
	p, err := k.lockProcess(member, process)
	if err != nil {
		return execSecrets{}, err
	}
	defer p.member.mu.Unlock()
	if p.main == nil || p.recordErr != nil {
		return execSecrets{}, fmt.Errorf("%w: %s is not running", keeper.ErrNotFound, p.key.label())
	}
	return p.secrets, nil
}

// compareSecrets is Client.Secrets. It reads the files without the member's lock.
func (k *Keeper) compareSecrets(member, process string) ([]keeper.SecretStatus, error) {
	s, err := k.runningSecrets(member, process)
	if err != nil {
		return nil, err
	}

	out := make([]keeper.SecretStatus, 0, len(s.Values))
	for _, v := range s.Values {
		now, err := readRegularSecret(keeper.SecretEnv{File: v.File, Text: true}) // as the member's next start reads it
		status := keeper.SecretStatus{
			Secret:  v,
			Changed: err == nil && !v.Unknown && !bytes.Equal(now, v.Value),
			Missing: err != nil && !errors.Is(err, errNotRegular),
		}
		if status.Changed && !v.Text {
			asStarted, err := readRegularSecret(v.SecretEnv)
			status.Trimmed = err == nil && bytes.Equal(asStarted, v.Value)
		}
		out = append(out, status)
	}
	return out, nil
}
