package archive_test

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"supd/supervisor/keeper/archive"
)

func TestAttributesAreKept(t *testing.T) {
	t.Parallel()
	dir, then := t.TempDir(), time.Unix(1e9, 0)
	at := func(name string) string { return filepath.Join(dir, name) }
	stat := func(name string) fs.FileInfo {
		st, err := os.Stat(at(name))
		must(t, err)
		return st
	}
	must(t, os.Mkdir(at("src"), 0o755), os.WriteFile(at("src/a\xe9"), []byte("a"), 0o755), os.Link(at("src/a\xe9"), at("src/b")),
		os.Chmod(at("src/b"), 0o755|fs.ModeSetuid), os.WriteFile(at("src/holes"), []byte("head"), 0o600), os.Truncate(at("src/holes"), 4<<20+1),
		os.Chmod(at("src"), 0o777|fs.ModeSticky), os.Chtimes(at("src/b"), then, then), os.Chtimes(at("src"), then, then))
	r, err := archive.Unpack(bytes.NewReader(pack(t, at("src"))), at("to"), "")
	must(t, err)
	if !stat("to").ModTime().Equal(then) || !stat("to/b").ModTime().Equal(then) || stat("to").Mode() != stat("src").Mode() {
		t.Errorf("got %v and %v, want the times and the mode of the source", fs.FormatFileInfo(stat("to")), fs.FormatFileInfo(stat("to/b")))
	}
	if !os.SameFile(stat("to/a\xe9"), stat("to/b")) {
		t.Error("hard links have become two files")
	}
	if stat("to/b").Mode() != 0o755 || len(r.Notes()) != 1 {
		t.Errorf("a member's setuid program has mode %v here, with the notes %q", stat("to/b").Mode(), r.Notes())
	}
	got, err := os.ReadFile(at("to/holes"))
	must(t, err)
	sparse := func(name string) bool { return stat(name).Sys().(*syscall.Stat_t).Blocks < 2048 }
	if len(got) != 4<<20+1 || string(bytes.TrimRight(got, "\x00")) != "head" || (sparse("src/holes") && !sparse("to/holes")) {
		t.Errorf("the sparse file has %d bytes, and holes: %v", len(got), sparse("to/holes"))
	}
}
