package state

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"fmt"
	"testing"
)

// Backups must continue when the daemons are upgraded before the supctl that saves them.
func TestCheckFileOfANewerVersion(t *testing.T) {
	t.Parallel()
	const text = `{"t":"header","v":{"version":1,"future":true}}
{"t":"set","k":"default/web","v":{"future":1}}
{"t":"future","v":{}}
{"t":"end","v":3}
`
	file := func(content string) *bytes.Buffer {
		b := bytes.NewBufferString(fmt.Sprintf("%s{\"hash\":\"%x\"}\n", fileMagic, sha256.Sum256([]byte(text))))
		z := gzip.NewWriter(b)
		_, err := z.Write([]byte(content))
		if err = errors.Join(err, z.Close()); err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(b, "\n%x\n", sha256.Sum256(b.Bytes()))
		return b
	}
	if _, counts, err := CheckFile(file(text)); err != nil || counts["statefulsets"] != 1 || len(counts) != len(New().Counts()) {
		t.Errorf("got %v, %v; want one set", counts, err)
	}
	if _, _, err := ReadFile(file(text)); !errors.Is(err, ErrBadFile) {
		t.Errorf("ReadFile: got %v, want ErrBadFile", err)
	}
	if _, _, err := CheckFile(file(text + "{}\n")); !errors.Is(err, ErrBadFile) {
		t.Errorf("with content that does not match the hash: got %v, want ErrBadFile", err)
	}
}
