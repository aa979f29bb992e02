// Package fullarchive archives the databases whose backups are complete copies: MariaDB and Redis. The package catalog makes
// the decisions, a bucket or a directory holds the files, and the database's script produces and consumes the data.
package fullarchive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"strings"
	"syscall"
	"time"

	"supd/supervisor/programs/dbmanager/archive"
	"supd/supervisor/programs/dbmanager/bucket"
	"supd/supervisor/programs/dbmanager/catalog"
	"supd/supervisor/programs/dbmanager/crypt"
)

const (
	// requestTimeout limits everything but the transfer of a backup.
	requestTimeout = 20 * time.Second
	// transferPatience is how long a transfer to or from S3 can make no progress.
	transferPatience = time.Minute
	// transferOutage is how long such a transfer outlasts failures.
	transferOutage = 3 * time.Minute
)

// storage holds the files of a Remote. bucket.Client describes the methods.
type storage interface {
	List(ctx context.Context, dir string) (catalog.Objects, error)
	Open(ctx context.Context, name string) (io.ReadCloser, error)
	Put(ctx context.Context, name string, content []byte) error
	Upload(ctx context.Context, name string, data io.Reader, estimate int64) error
	Remove(ctx context.Context, name string) error
	RemoveAll(ctx context.Context, dir string) error
}

// Remote is a set's part of a repository.
type Remote struct {
	call    *archive.Call
	storage storage
	// key is nil without a passphrase.
	key *crypt.Key
	// timeout limits a request.
	timeout time.Duration
}

// Open prepares the use of a repository, without contacting it.
func Open(call *archive.Call, purpose archive.Purpose) (*Remote, error) {
	location, err := call.Location(purpose)
	if err != nil {
		return nil, err
	}

	r := &Remote{call: call, storage: directory(location.Path), timeout: requestTimeout}
	if location.Bucket != "" {
		r.storage, err = bucket.New(location, bucket.Options{Node: call.Node(), Patience: transferPatience, Outage: transferOutage, Proxy: http.ProxyFromEnvironment})
		if err != nil {
			return nil, err
		}
	}
	if location.Passphrase == "" {
		return r, nil
	}

	// The keys of stored archives were derived without either kind of line ending.
	line := strings.TrimSuffix(strings.TrimSuffix(location.Passphrase, "\n"), "\r")
	if line == "" || strings.Contains(line, "\n") {
		return nil, errors.New("the key passphrase of the secret must be one line of text")
	}
	r.key, err = crypt.NewKey(line)
	return r, err
}

// patient returns the Remote for the requests that complete a transfer, whose failure would discard it.
func (r *Remote) patient() *Remote {
	longer := *r
	if _, isDirectory := r.storage.(directory); !isDirectory {
		longer.timeout = 4 * transferOutage // a request retries for a quarter of its time
	}
	return &longer
}

// sealing returns the suffix of new files.
func (r *Remote) sealing() string {
	if r.key == nil {
		return ""
	}
	return catalog.SnapshotSealed
}

// request is transfer for a short operation.
func (r *Remote) request(ctx context.Context, operation func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	return r.transfer(ctx, operation)
}

// transfer runs an operation on the storage. Nothing can interrupt a call to a hung file system, so the operation may
// outlive its context. After an error, the caller must therefore not use the operation's results.
func (r *Remote) transfer(ctx context.Context, operation func(context.Context) error) error {
	if _, isDirectory := r.storage.(directory); !isDirectory {
		return operation(ctx)
	}

	done := make(chan error, 1)
	if ctx.Err() == nil {
		go func() { done <- operation(ctx) }()
	}
	select {
	case err := <-done:
		return r.explain(err)
	case <-ctx.Done():
		return r.explain(ctx.Err())
	}
}

// explain adds advice to the failure of a directory.
func (r *Remote) explain(err error) error {
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("the directory of the repository does not respond on node %s. Check its file system", r.call.Node())
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("user %s on node %s lacks a permission in the repository. That user must have the same ID on all nodes: %w", r.call.User(), r.call.Node(), err)
	case errors.Is(err, syscall.ENOSPC):
		return errors.New("the repository is full. Make room, or shorten keep in the archive block")
	default:
		return err
	}
}
