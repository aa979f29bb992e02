package fullarchive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"testing"
	"testing/synctest"

	"supd/supervisor/programs/dbmanager/bucket"
	"supd/supervisor/test/waittest"
)

func TestARefusedRecordIsMissingOnlyIfTheListingAgrees(t *testing.T) {
	t.Parallel()
	for listed, want := range map[string]error{"other": nil, "supd-record": bucket.ErrRefused} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.FormValue("prefix") != "set/old/" {
				w.WriteHeader(http.StatusForbidden)
				return
			}
			fmt.Fprintf(w, "<ListBucketResult><Contents><Key>set/old/%s</Key><Size>7</Size></Contents></ListBucketResult>", listed)
		}))
		t.Cleanup(server.Close)

		r := open(t, "LOCATION=s3://backups/set", "ENDPOINT="+server.URL, "ACCESS_KEY=access", "SECRET_KEY=secret")
		if _, err := r.ReadRecord(t.Context(), "old"); !errors.Is(err, want) {
			t.Errorf("with the file %s, got %v, want %v", listed, err, want)
		}
	}
}

func TestARequestToAHungDirectoryEnds(t *testing.T) {
	t.Parallel()
	r := open(t, "LOCATION="+t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		hung := make(chan error)
		defer close(hung)
		err := r.request(t.Context(), func(context.Context) error { return <-hung })
		if err == nil || !strings.Contains(err.Error(), "does not respond") {
			t.Errorf("got %v, want it to say that the directory does not respond", err)
		}
	})
}

// Releases up to 0.6.0 call rclone in this way, and share a lineage with newer members during an upgrade.
func TestLongEncryptionMatchesRclone(t *testing.T) {
	waittest.Long(t)
	if _, err := exec.LookPath("rclone"); err != nil {
		t.Skip("the encryption is NOT TESTED: rclone is not installed (apt-get install rclone)")
	}
	rclone := func(input []byte, args ...string) []byte {
		cmd := exec.CommandContext(t.Context(), "rclone", append(args, "--config=/dev/null", "--crypt-filename-encryption=off")...)
		cmd.Stdin, cmd.Stderr = bytes.NewReader(input), t.Output()
		output, err := cmd.Output()
		check(t, err)
		return output
	}

	// With more than 256 blocks, the nonce carries into its second byte.
	for passphrase, size := range map[string]int{"mandrake\n": 17<<20 + 1, "mandrake\r\n": 64 << 10, " Zoe\u0308 \n": 1} {
		dir, data := t.TempDir(), randomData(size)
		r := open(t, "LOCATION="+dir, "PASSPHRASE="+passphrase)
		password := "--crypt-password=" + strings.TrimSpace(string(rclone([]byte(passphrase), "obscure", "-")))

		rclone(data, "rcat", ":crypt:old", "--crypt-remote="+dir, password)
		if got, err := r.read(t.Context(), "old.bin"); err != nil || !bytes.Equal(got, data) {
			t.Errorf("%q: got %d bytes and %v, want the %d that rclone has stored", passphrase, len(got), err, size)
		}
		check(t, r.upload(t.Context(), "new.bin", bytes.NewReader(data), 0))
		if got := rclone(nil, "cat", ":crypt:new", "--crypt-remote="+dir, password); !bytes.Equal(got, data) {
			t.Errorf("%q: rclone got %d bytes, want the %d that were stored", passphrase, len(got), size)
		}
	}
}
