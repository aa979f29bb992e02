package crypt_test

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"
	"testing/iotest"

	"supd/supervisor/programs/dbmanager/crypt"
)

func TestDecryptTellsDamageFromAFailedTransfer(t *testing.T) {
	t.Parallel()
	const header, block = 32, 64<<10 + 16
	key, err := crypt.NewKey("mandrake")
	if err != nil {
		t.Fatal(err)
	}
	plain := bytes.Repeat([]byte("row"), 50_000)
	stored, err := io.ReadAll(key.Encrypt(iotest.HalfReader(bytes.NewReader(plain))))
	if want := crypt.EncryptedSize(int64(len(plain))); err != nil || int64(len(stored)) != want {
		t.Fatalf("got %d bytes and %v, want %d", len(stored), err, want)
	}
	if again, _ := io.ReadAll(key.Encrypt(bytes.NewReader(nil))); bytes.HasPrefix(stored, again) {
		t.Error("got the same header for two files, want a new nonce for each")
	}

	for name, c := range map[string]struct {
		stored    []byte
		end, want error
	}{
		"an intact file":           {stored, io.EOF, nil},
		"a plain file":             {plain, io.EOF, crypt.ErrUndecryptable},
		"a truncated header":       {stored[:header-1], io.EOF, crypt.ErrUndecryptable},
		"a truncated block":        {stored[:len(stored)-1], io.EOF, crypt.ErrUndecryptable},
		"a missing first block":    {slices.Concat(stored[:header], stored[header+block:]), io.EOF, crypt.ErrUndecryptable},
		"a failure in the header":  {stored[:header-1], io.ErrUnexpectedEOF, io.ErrUnexpectedEOF},
		"a failure within a block": {stored[:block], io.ErrUnexpectedEOF, io.ErrUnexpectedEOF},
	} {
		var got []byte
		content, err := key.Decrypt(io.MultiReader(bytes.NewReader(c.stored), iotest.ErrReader(c.end)))
		if err == nil {
			got, err = io.ReadAll(content)
		}
		if !errors.Is(err, c.want) || (err == nil && !bytes.Equal(got, plain)) {
			t.Errorf("%s: got %d bytes and %v, want the error %v", name, len(got), err, c.want)
		}
	}
}
