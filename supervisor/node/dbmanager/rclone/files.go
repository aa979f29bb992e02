package rclone

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"supd/supervisor/node/dbmanager/archive"
	"supd/supervisor/node/dbmanager/catalog"
	"supd/supervisor/sys/durable"
)

var _ archive.Repository = (*Remote)(nil)

// Names returns the directories at the top of the repository.
func (r *Remote) Names(ctx context.Context) ([]string, error) {
	output, err := r.request(ctx, nil, "lsf", "--dirs-only", "--dir-slash=false", r.plainPath(""))
	return strings.FieldsFunc(string(output), func(c rune) bool { return c == '\n' }), err
}

// ReadRecord confirms a missing record with a listing, because rclone takes a file that it cannot read for an empty directory.
func (r *Remote) ReadRecord(ctx context.Context, lineage string) ([]byte, error) {
	name := path.Join(lineage, catalog.RecordFile)
	text, err := r.request(ctx, nil, "cat", r.plainPath(name))
	if err != nil || len(text) > 0 {
		return text, err
	}

	files, err := r.list(ctx, lineage)
	if err != nil || !slices.ContainsFunc(files, func(f catalog.SnapshotFile) bool { return f.Name == catalog.RecordFile && f.Bytes > 0 }) {
		return nil, err
	}
	return r.read(ctx, name) // the first check may just have written it
}

// RemoveLineage implements archive.Repository.
func (r *Remote) RemoveLineage(ctx context.Context, lineage string) error {
	if err := r.transfer(ctx, nil, nil, "delete", r.plainPath(lineage)); err != nil || r.onS3() {
		return err
	}
	return os.RemoveAll(filepath.Join(r.location.Path, lineage))
}

func (r *Remote) list(ctx context.Context, lineage string) (files []catalog.SnapshotFile, err error) {
	output, err := r.request(ctx, nil, "lsf", "--files-only", "--format", "sp", "--separator", " ", r.plainPath(lineage))
	if err != nil {
		return nil, err
	}

	for line := range strings.Lines(string(output)) {
		size, name, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		bytes, err := strconv.ParseInt(size, 10, 64)
		if err != nil {
			return nil, fmt.Errorf("rclone has listed %.80q, which is not a size and a name", line)
		}
		files = append(files, catalog.SnapshotFile{Name: name, Bytes: bytes})
	}
	return files, nil
}

// read returns the content of a small file that a listing has shown.
func (r *Remote) read(ctx context.Context, name string) ([]byte, error) {
	text, err := r.request(ctx, nil, "cat", r.contentPath(name))
	if err == nil && len(text) == 0 {
		return nil, r.cannotRead(name)
	}
	return text, err
}

func (r *Remote) cannotRead(name string) error {
	return fmt.Errorf("node %s cannot read all of the file %s, although the repository lists it. Check the permissions", r.call.Node(), name)
}

// put stores a small file. The file appears only when it is complete and durable.
func (r *Remote) put(ctx context.Context, name, content string) error {
	if r.onS3() {
		_, err := r.request(ctx, []byte(content), r.uploadArgs(name)...)
		return err
	}

	partial := path.Join(path.Dir(name), fmt.Sprintf("partial-%d-%s", os.Getpid(), path.Base(name)))
	if _, err := r.request(ctx, []byte(content), r.uploadArgs(partial)...); err != nil {
		return err
	}
	if err := r.sync(partial); err != nil {
		return err
	}

	target := filepath.Join(r.location.Path, name)
	err := errors.Join(os.Rename(filepath.Join(r.location.Path, partial), target), durable.SyncDir(filepath.Dir(target)), durable.SyncDir(r.location.Path))
	if err != nil {
		return fmt.Errorf("cannot write %s in the repository: %w", name, err)
	}
	return nil
}

// upload stores the data of a backup. estimate must not be far below its size.
func (r *Remote) upload(ctx context.Context, name string, data io.Reader, estimate int64) error {
	partMiB, concurrency := uploadParts(estimate)
	args := append(r.uploadArgs(name), fmt.Sprintf("--s3-chunk-size=%dM", partMiB), fmt.Sprintf("--s3-upload-concurrency=%d", concurrency))
	if err := r.transfer(ctx, data, nil, args...); err != nil || r.onS3() {
		return err
	}
	return r.sync(name)
}

func (r *Remote) uploadArgs(name string) []string {
	args := []string{"rcat", r.contentPath(name)}
	if strings.HasSuffix(name, catalog.SnapshotSealed) {
		// The encryption of rclone 1.60 always takes an ETag for an MD5 sum, except for that of a multipart upload.
		args = append(args, "--s3-upload-cutoff=0")
	}
	return args
}

// uploadParts divides an upload. Some providers accept only 1,000 parts, and the others 10,000. rclone holds each part in
// memory, so only uploads of up to about 100 GiB stay within the lower limit.
func uploadParts(bytes int64) (partMiB int64, concurrency int) {
	const (
		smallestMiB = 8
		largeMiB    = 128
		fewParts    = 900
		manyParts   = 4096
	)
	mib := bytes >> 20
	partMiB = max(min(mib/fewParts+1, largeMiB), smallestMiB+mib/manyParts)
	if partMiB > largeMiB/4 {
		return partMiB, 2
	}
	return partMiB, 4
}

// sync makes a file in a directory durable.
func (r *Remote) sync(name string) error {
	file, err := os.Open(filepath.Join(r.location.Path, name))
	if err == nil {
		err = errors.Join(file.Sync(), file.Close())
	}
	if err != nil {
		return fmt.Errorf("cannot write %s in the repository: %w", name, err)
	}
	return nil
}

func (r *Remote) remove(ctx context.Context, lineage string, names []string) error {
	for _, name := range names {
		if _, err := r.request(ctx, nil, "deletefile", r.plainPath(path.Join(lineage, name))); err != nil {
			return err
		}
	}
	return nil
}
