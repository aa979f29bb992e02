// Package rclone archives the databases whose backups are complete copies: MariaDB and Redis. The package catalog makes the
// decisions, rclone moves the files, and the database's script produces and consumes the data.
package rclone

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"supd/supervisor/node/dbmanager/archive"
	"supd/supervisor/node/dbmanager/catalog"
)

const (
	// requestTimeout limits everything but the transfer of a backup, which fails only if it makes no progress.
	requestTimeout = 20 * time.Second
	// statusNotFound is rclone's exit status for a directory or bucket that does not exist.
	statusNotFound = 3
)

var errUndecryptable = errors.New("the archive cannot be decrypted. Use the passphrase with which it was written")

// Remote is a set's part of a repository.
type Remote struct {
	call     *archive.Call
	location archive.Location
	program  string
	// obscured is the passphrase in the form that rclone reads, or "".
	obscured string
}

// Open prepares the use of a repository. It fails if rclone is not installed.
func Open(ctx context.Context, call *archive.Call, purpose archive.Purpose) (*Remote, error) {
	location, err := call.Location(purpose)
	if err != nil {
		return nil, err
	}
	if location.Bucket != "" && slices.Contains([]string{location.Endpoint, location.AccessKey, location.SecretKey}, "") {
		return nil, errors.New("the keys endpoint, access-key and secret-key of the secret must not be empty")
	}
	program, err := exec.LookPath("rclone")
	if err != nil {
		return nil, call.Missing("rclone", "rclone")
	}

	r := &Remote{call: call, location: location, program: program}
	if location.Passphrase == "" {
		return r, nil
	}
	line := strings.TrimSuffix(location.Passphrase, "\n")
	if line == "" || strings.Contains(line, "\n") {
		return nil, errors.New("the key passphrase of the secret must be one line of text")
	}
	obscured, err := r.request(ctx, []byte(line+"\n"), "obscure", "-")
	r.obscured = strings.TrimSpace(string(obscured))
	return r, err
}

func (r *Remote) onS3() bool { return r.location.Bucket != "" }

// sealing returns the suffix of new files.
func (r *Remote) sealing() string {
	if r.obscured == "" {
		return ""
	}
	return catalog.SnapshotSealed
}

// plainPath returns rclone's path for a name below the set's part of the repository.
func (r *Remote) plainPath(name string) string {
	return "plain:" + r.location.Bucket + path.Join(r.location.Path, name)
}

// contentPath is plainPath, except that rclone encrypts and decrypts a sealed file.
func (r *Remote) contentPath(name string) string {
	if stem, sealed := strings.CutSuffix(name, catalog.SnapshotSealed); sealed {
		return "sealed:" + stem
	}
	return r.plainPath(name)
}

// environment defines the remotes plain and sealed. They are variables, because other users can see arguments. Nothing
// else configures rclone, and it never looks for other credentials.
func (r *Remote) environment() []string {
	env := slices.DeleteFunc(slices.Clone(r.call.Env), func(entry string) bool {
		return strings.HasPrefix(entry, "RCLONE_") || strings.HasPrefix(entry, "AWS_")
	})
	set := func(name, value string) { env = append(env, "RCLONE_"+name+"="+value) }
	set("CONFIG", "/dev/null")
	set("CACHE_DIR", filepath.Join(r.call.RunDir, "rclone"))
	set("RETRIES", "1")
	set("CONTIMEOUT", "10s")
	set("TIMEOUT", "60s")

	if r.obscured != "" {
		set("CONFIG_SEALED_TYPE", "crypt")
		set("CONFIG_SEALED_REMOTE", r.plainPath(""))
		set("CONFIG_SEALED_PASSWORD", r.obscured)
		set("CONFIG_SEALED_FILENAME_ENCRYPTION", "off")
		set("CONFIG_SEALED_DIRECTORY_NAME_ENCRYPTION", "false")
	}
	if !r.onS3() {
		set("CONFIG_PLAIN_TYPE", "local")
		return env
	}

	l, provider := r.location, "Other"
	if l.HasBucketHost() {
		provider = "AWS"
	}
	set("CONFIG_PLAIN_TYPE", "s3")
	set("S3_PROVIDER", provider)
	set("S3_ENDPOINT", l.Endpoint)
	set("S3_REGION", l.Region)
	set("S3_NO_CHECK_BUCKET", "true")
	set("S3_ENV_AUTH", "false")
	set("S3_ACCESS_KEY_ID", l.AccessKey)
	set("S3_SECRET_ACCESS_KEY", l.SecretKey)
	if l.CAFile != "" {
		set("CA_CERT", l.CAFile)
	}

	// In a bucket that encrypts with KMS, an ETag is not an MD5 sum. S3 verifies each request, and a restore verifies the SHA-256.
	set("IGNORE_CHECKSUM", "true")
	set("S3_USE_MULTIPART_ETAG", "false")
	return env
}

// request runs a short operation, and returns its output.
func (r *Remote) request(ctx context.Context, input []byte, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	var output bytes.Buffer
	err := r.run(ctx, bytes.NewReader(input), &output, append(args, "--low-level-retries=2"))
	return output.Bytes(), err
}

// transfer runs an operation that can take any time.
func (r *Remote) transfer(ctx context.Context, input io.Reader, output io.Writer, args ...string) error {
	return r.run(ctx, input, output, append(args, "--low-level-retries=4"))
}

// run treats a directory that does not exist as empty, as S3 does. Only the member's user can read the files that it creates.
func (r *Remote) run(ctx context.Context, input io.Reader, output io.Writer, args []string) error {
	var messages bytes.Buffer
	cmd := exec.CommandContext(ctx, "/bin/sh", slices.Concat([]string{"-c", `umask 077 && exec "$@"`, "sh", r.program}, args)...)
	cmd.Env = r.environment()
	cmd.Stdin, cmd.Stdout, cmd.Stderr = input, output, &messages

	err := cmd.Run()
	exit, exited := errors.AsType[*exec.ExitError](err)
	switch {
	case err == nil || (exited && exit.ExitCode() == statusNotFound && !r.onS3()):
		return nil
	case errors.Is(ctx.Err(), context.Canceled):
		return ctx.Err()
	case ctx.Err() != nil:
		return r.unreachable()
	case !exited:
		return fmt.Errorf("cannot run rclone: %w", err)
	}
	fmt.Fprint(r.call.Stderr, messages.String())
	return r.explain(exit.ExitCode(), messages.String())
}

func (r *Remote) unreachable() error {
	if r.onS3() {
		return fmt.Errorf("node %s cannot reach S3. Check the network, and the key endpoint of the secret", r.call.Node())
	}
	return fmt.Errorf("the directory of the repository does not respond on node %s. Check its file system", r.call.Node())
}

// explain returns the cause of a failure of rclone.
func (r *Remote) explain(status int, messages string) error {
	says := func(phrases ...string) bool {
		return slices.ContainsFunc(phrases, func(phrase string) bool { return strings.Contains(messages, phrase) })
	}
	const shortBlock = "Failed to cat: unexpected EOF"

	switch {
	case says("NoSuchBucket") || status == statusNotFound:
		return fmt.Errorf("the bucket %s does not exist. Create it", r.location.Bucket)
	case says("status code: 401", "status code: 403", "StatusCode: 401", "StatusCode: 403", "AuthorizationHeaderMalformed"):
		return errors.New("S3 has refused access. Check the keys access-key, secret-key and region of the secret, and the permissions of that account")
	case says("x509:", "--ca-cert"):
		return errors.New("the certificate of S3 is not valid for the endpoint. Check the key endpoint of the secret, and put a private CA into its key ca")
	case r.obscured != "" && says("bad password", "not an encrypted file", "too short to be encrypted", "truncated block header", shortBlock):
		return errUndecryptable
	case says("send request failed", "request send failed", "i/o timeout"):
		return r.unreachable()
	case says("permission denied"):
		return fmt.Errorf("user %s on node %s lacks a permission in the repository. That user must have the same ID on all nodes", r.call.User(), r.call.Node())
	case says("no space left"):
		return errors.New("the repository is full. Make room, or shorten keep in the archive block")
	default:
		messages = strings.TrimSpace(messages)
		return fmt.Errorf("rclone has failed with status %d: %s", status, messages[strings.LastIndex(messages, "\n")+1:])
	}
}
