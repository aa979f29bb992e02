// Package pgarchive archives and restores PostgreSQL. The catalog decides, and pgBackRest moves the data. Each lineage is
// a repository of pgBackRest.
package pgarchive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"supd/supervisor/programs/dbmanager/archive"
	"supd/supervisor/programs/dbmanager/bucket"
	"supd/supervisor/sys/xslices"
)

const stanza = "db"

// The exit statuses of pgBackRest.
const (
	statusNotFound  = 1 // of a command that may find nothing
	statusChecksum  = 26
	statusFormat    = 29
	statusRead      = 42
	statusDuplicate = 45 // the repository has another WAL file of that name
	statusMissing   = 55
	statusCrypto    = 95
)

// The times for which pgBackRest retries a request.
const (
	firstPatience    = 5 * time.Second
	usualPatience    = 15 * time.Second
	transferPatience = time.Minute
	// firstLimit ends the first request of a command, because pgBackRest's retries can take minutes.
	firstLimit = 25 * time.Second
)

// Repository is a set's part of a repository.
type Repository struct {
	call     *archive.Call
	location archive.Location
	program  string
	// files reaches the repository without pgBackRest, which has no command that stores or removes a single file.
	files files
}

var _ archive.Repository = (*Repository)(nil)

// Open prepares the use of a repository, without contacting it.
func Open(call *archive.Call, purpose archive.Purpose) (*Repository, error) {
	location, err := call.Location(purpose)
	if err != nil {
		return nil, err
	}
	program, err := exec.LookPath("pgbackrest")
	if err != nil {
		return nil, call.Missing("pgBackRest", "pgbackrest")
	}
	if strings.HasPrefix(location.Endpoint, "http://") {
		return nil, errors.New("pgBackRest requires HTTPS. Change the key endpoint of the secret")
	}

	r := &Repository{call: call, location: location, program: program, files: directory(location.Path)}
	if location.Bucket != "" {
		// Like pgBackRest, the client ignores a path in the endpoint, and uses no proxy.
		location.Endpoint, _, _ = strings.Cut(strings.TrimPrefix(location.Endpoint, "https://"), "/")
		r.files, err = bucket.New(location, bucket.Options{Node: call.Node(), Patience: usualPatience, Outage: usualPatience / 3})
	}
	return r, err
}

// request is one run of pgBackRest.
type request struct {
	// lineage selects a repository of pgBackRest. Without one, paths begin at the set's part, and nothing is encrypted.
	lineage  string
	args     []string
	env      []string
	patience time.Duration
	stdout   io.Writer
	// ifKnown has further options, which are left out for a version that lacks them.
	ifKnown []string
}

// toolError is a failure of pgBackRest.
type toolError struct {
	status  int
	problem string
}

func (e *toolError) Error() string { return e.problem }

func hasStatus(err error, statuses ...int) bool {
	failure, fromTool := errors.AsType[*toolError](err)
	return fromTool && slices.Contains(statuses, failure.status)
}

// isDamage reports whether pgBackRest has reached the repository, and found a file missing or unreadable.
func isDamage(err error) bool {
	return hasStatus(err, statusChecksum, statusFormat, statusMissing, statusCrypto)
}

// keepDamagedPages lets a restore and an expiry proceed with a backup that has copied a wrong page checksum. The check warns of that.
const keepDamagedPages = "--no-checksum-page-error"

// knownOptions returns the options that the help of a command lists. The package can be upgraded between two commands.
func (r *Repository) knownOptions(ctx context.Context, command string, options []string) ([]string, error) {
	if len(options) == 0 {
		return nil, nil
	}
	help, err := exec.CommandContext(ctx, r.program, "--config=/dev/null", "help", command).Output() // with --no-config, older versions crash
	if err != nil {
		return nil, fmt.Errorf("cannot read pgBackRest's help for %s: %w", command, err)
	}
	words := strings.Fields(string(help))
	return xslices.Filter(options, func(option string) bool { return slices.Contains(words, strings.Replace(option, "--no-", "--", 1)) }), nil
}

func (r *Repository) run(ctx context.Context, q request) error {
	if os.Geteuid() == 0 { // only a listing can run as root
		q.ifKnown = append(q.ifKnown, "--allow-root")
	}
	options, err := r.knownOptions(ctx, q.args[0], q.ifKnown)
	if err != nil {
		return err
	}

	var messages bytes.Buffer
	cmd := exec.CommandContext(ctx, r.program, slices.Concat([]string{"--no-config"}, options, q.args)...)
	cmd.Env = slices.Concat(r.call.Env, r.settings(q), q.env)
	cmd.Stdout, cmd.Stderr = q.stdout, &messages
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = time.Second

	err = cmd.Run()
	fmt.Fprint(r.call.Stderr, messages.String())
	switch exit, exited := errors.AsType[*exec.ExitError](err); {
	case err == nil, errors.Is(err, exec.ErrWaitDelay):
		return nil
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return errors.New(r.unreachable())
	case ctx.Err() != nil:
		return errors.New("pgBackRest was interrupted")
	case exited:
		if strings.Contains(messages.String(), "NoSuchBucket") {
			return fmt.Errorf("the bucket %s %w. Create it", r.location.Bucket, archive.ErrNoBucket)
		}
		status := innerStatus(exit.ExitCode(), messages.String())
		return &toolError{status: status, problem: r.explain(status, messages.String())}
	default:
		return fmt.Errorf("cannot run pgBackRest: %w", err)
	}
}

// innerStatus returns the status of the cause. archive-get reports every failure as one to read, and names the cause's class.
func innerStatus(status int, messages string) int {
	classes := map[string]int{"Checksum": statusChecksum, "Format": statusFormat, "FileMissing": statusMissing, "Crypto": statusCrypto}
	match := errorClass.FindStringSubmatch(messages)
	if status == statusRead && match != nil && classes[match[1]] != 0 {
		return classes[match[1]]
	}
	return status
}

var errorClass = regexp.MustCompile(`\[([A-Za-z]+)Error\]`)

// settings returns pgBackRest's options as variables, because other users can see arguments.
func (r *Repository) settings(q request) (env []string) {
	set := func(name, value string) { env = append(env, "PGBACKREST_"+name+"="+value) }
	set("LOG_LEVEL_FILE", "off")
	set("LOG_LEVEL_CONSOLE", "off")
	set("LOG_LEVEL_STDERR", "warn")
	set("LOG_TIMESTAMP", "n")
	set("LOCK_PATH", r.call.Path("pgbackrest"))
	set("SPOOL_PATH", r.call.Path("pgbackrest"))
	set("COMPRESS_TYPE", "zst")
	set("REPO1_PATH", filepath.Join(r.location.Path, q.lineage))
	if q.patience == 0 {
		q.patience = usualPatience
	}
	set("IO_TIMEOUT", fmt.Sprint(q.patience.Seconds()))

	l := r.location
	if q.lineage != "" && !strings.HasPrefix(q.args[0], "repo-") {
		set("STANZA", stanza)
	}
	if q.lineage != "" && l.Passphrase != "" {
		set("REPO1_CIPHER_TYPE", "aes-256-cbc")
		set("REPO1_CIPHER_PASS", l.Passphrase)
	}
	if l.Bucket == "" {
		return env
	}

	address := strings.TrimPrefix(l.Endpoint, "https://")
	style := "path"
	if l.HasBucketHost() {
		style = "host"
	}
	set("REPO1_TYPE", "s3")
	set("REPO1_S3_BUCKET", l.Bucket)
	set("REPO1_S3_REGION", l.Region)
	set("REPO1_S3_ENDPOINT", address)
	set("REPO1_S3_URI_STYLE", style)
	set("REPO1_S3_KEY", l.AccessKey)
	set("REPO1_S3_KEY_SECRET", l.SecretKey)
	if l.CAFile != "" {
		set("REPO1_STORAGE_CA_FILE", l.CAFile)
	}
	return env
}

func (r *Repository) unreachable() string {
	advice := "Check its mount"
	if r.location.Bucket != "" {
		advice = "Check the network, and the key endpoint of the secret"
	}
	return fmt.Sprintf("node %s cannot reach the repository. %s", r.call.Node(), advice)
}

// explain returns the cause of a failure. pgBackRest has one status for many causes, and does not translate its messages.
func (r *Repository) explain(status int, output string) string {
	_, messages, _ := strings.Cut(output, "ERROR: ")
	first := firstError(messages)
	mentions := func(texts ...string) bool {
		return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(messages, text) })
	}

	switch {
	case mentions("failed with 403", "failed with 401"):
		return "S3 has refused access. Check the keys access-key, secret-key and region of the secret"
	case mentions("certificate", "unable to find hostname"):
		return "the certificate of S3 is not valid for the endpoint. Use a host name as the key endpoint of the secret, and put a private CA into its key ca"
	case mentions("unable to connect to '", "unable to get address", "timeout connecting", "timeout after"),
		mentions("unexpected eof") && status != statusFormat:
		return r.unreachable()
	case status == statusCrypto || mentions("CryptoError", "is or was the repo encrypted"),
		r.location.Passphrase != "" && mentions("FormatError"): // a wrong passphrase can also yield garbage
		return "a file of the archive cannot be decrypted. It is damaged, or the key passphrase of the secret differs from the one that wrote it"
	case mentions("Permission denied"):
		return fmt.Sprintf("user %s on node %s lacks a permission, and must have the same ID on all nodes: %s", r.call.User(), r.call.Node(), first)
	case mentions("No space left on device", "Disk quota exceeded"): // the status shows only the beginning of a long message
		return "a file system is full: " + first
	case first == "":
		return fmt.Sprintf("pgBackRest has failed with status %d", status)
	default:
		return "pgBackRest has failed: " + first
	}
}

// firstError returns the first message as one line. It leaves out the hints, the retries and the headers of a request.
func firstError(messages string) string {
	lines := strings.Split(messages, "\n")
	text := lines[0]
	if _, rest, numbered := strings.Cut(text, "]: "); numbered {
		text = rest
	}

	for _, line := range lines[1:] {
		if !strings.HasPrefix(line, " ") || errorDetail.MatchString(line) {
			break
		}
		text += " " + strings.TrimSpace(line)
	}
	return text
}

var errorDetail = regexp.MustCompile(`^ *(HINT:|\*\*\*|\[[A-Za-z]+\] on .*retr)`)
