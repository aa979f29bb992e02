package fullarchive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"supd/supervisor/programs/dbmanager/archive"
	"supd/supervisor/programs/dbmanager/bucket"
	"supd/supervisor/programs/dbmanager/catalog"
)

var _ archive.Repository = (*Remote)(nil)

// Names returns the directories at the top of the repository.
func (r *Remote) Names(ctx context.Context) (names []string, err error) {
	entries, err := r.entries(ctx, "")
	for _, entry := range slices.Sorted(maps.Keys(entries)) {
		if name, isDirectory := strings.CutSuffix(entry, "/"); isDirectory {
			names = append(names, name)
		}
	}
	return names, err
}

// ReadRecord implements archive.Repository.
func (r *Remote) ReadRecord(ctx context.Context, lineage string) ([]byte, error) {
	name := path.Join(lineage, catalog.RecordFile)
	text, err := r.read(ctx, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if !errors.Is(err, bucket.ErrRefused) {
		return text, err
	}

	// S3 can also refuse the request for a missing object, if the account may list only a part of the bucket.
	entries, err := r.entries(ctx, lineage)
	if err != nil || entries[catalog.RecordFile] == 0 {
		return nil, err
	}
	return r.read(ctx, name) // the first check may just have written it
}

// RemoveLineage implements archive.Repository.
func (r *Remote) RemoveLineage(ctx context.Context, lineage string) error {
	return r.transfer(ctx, func(ctx context.Context) error { return r.storage.RemoveAll(ctx, lineage) })
}

func (r *Remote) entries(ctx context.Context, dir string) (catalog.Objects, error) {
	var entries catalog.Objects
	err := r.request(ctx, func(ctx context.Context) (err error) {
		entries, err = r.storage.List(ctx, dir)
		return err
	})
	if err != nil {
		return nil, err
	}
	return entries, nil
}

func (r *Remote) list(ctx context.Context, lineage string) (files []catalog.SnapshotFile, err error) {
	entries, err := r.entries(ctx, lineage)
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		if !strings.HasSuffix(name, "/") {
			files = append(files, catalog.SnapshotFile{Name: name, Bytes: entries[name]})
		}
	}
	return files, err
}

// read returns the content of a small file.
func (r *Remote) read(ctx context.Context, name string) ([]byte, error) {
	var content bytes.Buffer
	if err := r.request(ctx, func(ctx context.Context) error { return r.copyContent(ctx, &content, name) }); err != nil {
		return nil, err
	}
	return content.Bytes(), nil
}

// copyContent decrypts a sealed file, and copies any other.
func (r *Remote) copyContent(ctx context.Context, to io.Writer, name string) error {
	sealed := strings.HasSuffix(name, catalog.SnapshotSealed)
	if sealed && r.key == nil {
		return errors.New("the archive is encrypted. Add the key passphrase to the secret")
	}
	file, err := r.storage.Open(ctx, name)
	if err != nil {
		return err
	}
	defer file.Close()

	var content io.Reader = file
	if sealed {
		if content, err = r.key.Decrypt(file); err != nil {
			return err
		}
	}
	_, err = io.Copy(to, content)
	return err
}

func (r *Remote) cannotRead(name string) error {
	return fmt.Errorf("node %s cannot read all of the file %s, although the repository lists it. Check the permissions", r.call.Node(), name)
}

// storedForm encrypts the content of a sealed file.
func (r *Remote) storedForm(name string, content io.Reader) io.Reader {
	if strings.HasSuffix(name, catalog.SnapshotSealed) {
		return r.key.Encrypt(content)
	}
	return content
}

// put stores a small file. The file appears only when it is complete and durable.
func (r *Remote) put(ctx context.Context, name, content string) error {
	stored, err := io.ReadAll(r.storedForm(name, strings.NewReader(content)))
	if err != nil {
		return err
	}
	return r.request(ctx, func(ctx context.Context) error { return r.storage.Put(ctx, name, stored) })
}

// upload stores the data of a backup. estimate must not be far below its size.
func (r *Remote) upload(ctx context.Context, name string, data io.Reader, estimate int64) error {
	stored := r.storedForm(name, data)
	return r.transfer(ctx, func(ctx context.Context) error { return r.storage.Upload(ctx, name, stored, estimate) })
}

func (r *Remote) remove(ctx context.Context, lineage string, names []string) error {
	for _, name := range names {
		err := r.request(ctx, func(ctx context.Context) error { return r.storage.Remove(ctx, path.Join(lineage, name)) })
		if err != nil {
			return err
		}
	}
	return nil
}
