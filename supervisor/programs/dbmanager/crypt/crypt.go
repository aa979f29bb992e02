// Package crypt encrypts files in the format of rclone's crypt remote, with which releases up to 0.6.0 wrote their archives.
// A file has a header with a random nonce, and then blocks that are each a NaCl secretbox. The format does not reveal
// missing blocks at the end, so a reader must verify the size or a checksum.
package crypt

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"

	"golang.org/x/crypto/nacl/secretbox"
	"golang.org/x/crypto/scrypt"
)

// The format fixes these values.
const (
	magic      = "RCLONE\x00\x00"
	salt       = "\xa8\x0d\xf4\x3a\x8f\xbd\x03\x08\xa7\xca\xb8\x3e\x58\x1f\x86\xb1"
	nonceSize  = 24
	headerSize = len(magic) + nonceSize
	blockSize  = 64 << 10

	scryptN, scryptR, scryptP = 16384, 8, 1
)

// ErrUndecryptable means that the passphrase is wrong, or that the file is damaged.
var ErrUndecryptable = errors.New("the archive cannot be decrypted. Use the passphrase with which it was written")

// Key encrypts and decrypts files.
type Key struct{ secret [32]byte }

// NewKey derives the key from a passphrase.
func NewKey(passphrase string) (*Key, error) {
	var k Key
	secret, err := scrypt.Key([]byte(passphrase), []byte(salt), scryptN, scryptR, scryptP, len(k.secret))
	copy(k.secret[:], secret)
	return &k, err
}

// EncryptedSize returns the size that data has after its encryption.
func EncryptedSize(size int64) int64 {
	blocks := (size + blockSize - 1) / blockSize
	return int64(headerSize) + size + blocks*secretbox.Overhead
}

// Encrypt returns the encrypted form of a stream.
func (k *Key) Encrypt(plain io.Reader) io.Reader {
	b := &blockReader{source: plain, size: blockSize}
	rand.Read(b.nonce[:])
	b.output.WriteString(magic)
	b.output.Write(b.nonce[:])

	b.convert = func(to, block []byte) ([]byte, bool) { return secretbox.Seal(to, block, &b.nonce, &k.secret), true }
	return b
}

// Decrypt returns the content of an encrypted stream. An error of that stream is never reported as ErrUndecryptable.
func (k *Key) Decrypt(encrypted io.Reader) (io.Reader, error) {
	header, err := io.ReadAll(io.LimitReader(encrypted, int64(headerSize)))
	if err != nil {
		return nil, err
	}
	nonce, hasMagic := bytes.CutPrefix(header, []byte(magic))
	if !hasMagic || len(nonce) != nonceSize {
		return nil, ErrUndecryptable
	}

	b := &blockReader{source: encrypted, size: blockSize + secretbox.Overhead, nonce: [nonceSize]byte(nonce)}
	b.convert = func(to, block []byte) ([]byte, bool) { return secretbox.Open(to, block, &b.nonce, &k.secret) }
	return b, nil
}

// blockReader converts its source in blocks of one size. Only the last block can be shorter.
type blockReader struct {
	source  io.Reader
	size    int64
	convert func(to, block []byte) (result []byte, valid bool)

	nonce         [nonceSize]byte
	input, output bytes.Buffer
	err           error
}

func (b *blockReader) Read(p []byte) (int, error) {
	for b.output.Len() == 0 && b.err == nil {
		b.err = b.convertNext()
	}
	if b.err != nil {
		return 0, b.err
	}
	return b.output.Read(p)
}

func (b *blockReader) convertNext() error {
	b.input.Reset()
	b.output.Reset()
	if _, err := b.input.ReadFrom(io.LimitReader(b.source, b.size)); err != nil {
		return err
	}
	if b.input.Len() == 0 {
		return io.EOF
	}

	block, valid := b.convert(b.output.AvailableBuffer(), b.input.Bytes())
	if !valid {
		return ErrUndecryptable
	}
	b.output.Write(block)

	// The nonce is a little-endian counter, because no two blocks may share one.
	for i := range b.nonce {
		b.nonce[i]++
		if b.nonce[i] != 0 {
			break
		}
	}
	return nil
}
