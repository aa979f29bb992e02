package pgarchive

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/klauspost/compress/zstd"

	"supd/supervisor/programs/dbmanager/catalog"
	"supd/supervisor/sys/durable"
)

// files is direct access to a set's part of a repository.
type files interface {
	Open(ctx context.Context, name string) (io.ReadCloser, error)
	// Put replaces a file atomically.
	Put(ctx context.Context, name string, content []byte) error
	// Remove succeeds if the file does not exist.
	Remove(ctx context.Context, name string) error
}

// directory implements files for a file system.
type directory string

func (d directory) Open(_ context.Context, name string) (io.ReadCloser, error) {
	return os.Open(filepath.Join(string(d), name))
}

func (d directory) Put(_ context.Context, name string, content []byte) error {
	return durable.WriteFile(filepath.Join(string(d), name), content, 0o640)
}

func (d directory) Remove(_ context.Context, name string) error {
	return os.RemoveAll(filepath.Join(string(d), name))
}

// copyWAL unpacks a stored WAL file, and fails unless the result has the checksum in the file's name.
func (l *lineage) copyWAL(ctx context.Context, to io.Writer, stored string) error {
	file, err := l.files.Open(ctx, l.id+"/"+l.walDir()+"/"+catalog.DirectoryOf(stored)+"/"+stored)
	if err != nil {
		return err
	}
	defer file.Close()

	packed, err := decrypt(file, l.walPassphrase)
	if err != nil {
		return err
	}
	content, err := zstd.NewReader(packed, zstd.WithDecoderConcurrency(1))
	if err != nil {
		return err
	}
	defer content.Close()

	sum := sha1.New()
	if _, err := io.CopyN(io.MultiWriter(to, sum), content, int64(l.record.SegmentSize)); err != nil {
		return err
	}
	if !strings.Contains(stored, hex.EncodeToString(sum.Sum(nil))) {
		return errors.New("its checksum is wrong")
	}
	return nil
}

// decrypt reads the format of "openssl enc -aes-256-cbc -md sha1", unless the passphrase is empty. It keeps the padding.
func decrypt(sealed io.Reader, passphrase string) (io.Reader, error) {
	if passphrase == "" {
		return sealed, nil
	}
	const magicSize, saltSize, keySize = 8, 8, 32
	header := make([]byte, magicSize+saltSize)
	if _, err := io.ReadFull(sealed, header); err != nil {
		return nil, fmt.Errorf("cannot read its salt: %w", err)
	}

	var derived []byte
	for len(derived) < keySize+aes.BlockSize {
		previous := derived[max(0, len(derived)-sha1.Size):]
		digest := sha1.Sum(slices.Concat(previous, []byte(passphrase), header[magicSize:]))
		derived = append(derived, digest[:]...)
	}
	block, err := aes.NewCipher(derived[:keySize])
	if err != nil {
		return nil, err
	}
	return &blockReader{sealed: sealed, mode: cipher.NewCBCDecrypter(block, derived[keySize:][:aes.BlockSize])}, nil
}

// blockReader decrypts whole blocks.
type blockReader struct {
	sealed io.Reader
	mode   cipher.BlockMode
	buffer [64 << 10]byte
	unread []byte
}

func (b *blockReader) Read(p []byte) (int, error) {
	if len(b.unread) == 0 {
		n, err := io.ReadFull(b.sealed, b.buffer[:])
		if n < aes.BlockSize {
			return 0, err
		}
		b.unread = b.buffer[:n-n%aes.BlockSize]
		b.mode.CryptBlocks(b.unread, b.unread)
	}

	n := copy(p, b.unread)
	b.unread = b.unread[n:]
	return n, nil
}
