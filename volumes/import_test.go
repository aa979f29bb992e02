package volumes_test

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
	"supd/volumes"
)

// oldDir returns the directory to import, which is beside the pool.
func oldDir(t *testing.T, p *volumes.Pool) string {
	t.Helper()
	d, err := p.Where(sample)
	must(t, err)
	return filepath.Join(d.VolumeDir, "../../../old")
}

func withOldDir(t *testing.T, p *volumes.Pool) {
	t.Helper()
	must(t, os.MkdirAll(oldDir(t, p)+"/sub", 0o755))
	write(t, oldDir(t, p)+"/row", "1")
}

func importOf(source string) volumes.Import { return volumes.Import{Source: source, Claim: sample} }

// rowOnce checks that the row exists exactly once beside and below the pool, and returns its directory.
func rowOnce(t *testing.T, pool string) string {
	t.Helper()
	var rows []string
	must(t, filepath.WalkDir(filepath.Dir(pool), func(path string, _ os.DirEntry, err error) error {
		if filepath.Base(path) == "row" {
			rows = append(rows, path)
		}
		return err
	}))
	if len(rows) != 1 || read(t, rows[0]) != "1" {
		t.Fatalf("the row is in %q, want exactly one intact copy", rows)
	}
	return filepath.Dir(rows[0])
}

// importing is the operation for TestCrashAnywhere. Each attempt offers another UID, as the command does.
func importing(subdir string) operation {
	return operation{
		before: withOldDir,
		do: func(t *testing.T, p *volumes.Pool) error {
			_, err := p.Import(volumes.Import{Source: oldDir(t, p), Subdir: subdir, Claim: claim(0, strings.ToLower(rand.Text()))})
			return err
		},
		held: func(t *testing.T, p *volumes.Pool, dir string) {
			at, found := rowOnce(t, dir), listed(t, p)
			if len(found) > 0 && at != filepath.Join(found[0].Data(), subdir) {
				t.Fatalf("the row is in %s, but %+v is listed", at, found)
			}
			if strings.Contains(at, "/.import/") {
				_, err := p.Ensure(t.Context(), sample)
				wants(t, err, volumes.ErrInUse)
			}
		},
		after: func(t *testing.T, p *volumes.Pool, dir string) {
			found := listed(t, p)
			if len(found) != 1 || !found[0].Used || rowOnce(t, dir) != filepath.Join(found[0].Data(), subdir) || exists(t, dir+"/.import") {
				t.Fatalf("got %+v, want one used volume with the row and no stage, in\n%s", found, tree(t, filepath.Dir(dir)))
			}
			if got := p.LastImport(); got != found[0].Marker.UID+"\n" {
				t.Fatalf("the last import is %q, want the volume's UID", got)
			}
		},
	}
}

func TestImportedDirectoryIsAdopted(t *testing.T) {
	t.Parallel()
	p, dir := newPool(t)
	withOldDir(t, p)
	old := oldDir(t, p)
	must(t, os.Chmod(old, 0o755))
	must(t, errors.Join(os.Symlink("../row", old+"/sub/inside"), os.Symlink("../../wal", old+"/sub/wal"), os.Symlink(old+"/row", old+"/was"), unix.Mkfifo(old+"/pipe", 0o600)))
	before := tree(t, filepath.Dir(dir))

	im := importOf(old + "/")
	im.DryRun = true
	planned, err := p.Import(im)
	must(t, err)
	if c := planned.Contents; c.Files != 1 || c.Bytes != 1 || !slices.Equal(c.LinksOut.First, []string{"sub/wal", "was"}) || c.OtherOwners.Count != 0 {
		t.Errorf("got the contents %+v, want one file of one byte and the links sub/wal and was", c)
	}
	if after := tree(t, filepath.Dir(dir)); after != before {
		t.Errorf("a dry run has changed\n%s\nto\n%s", before, after)
	}

	done, err := p.Import(importOf(old))
	must(t, err)
	info, err := os.Stat(done.Path)
	must(t, err)
	if done.Name != "data-web-0.aaaaaaaa" || rowOnce(t, dir) != done.Path || exists(t, old) || info.Mode().Perm() != 0o750 {
		t.Errorf("got %+v with mode %v, want data-web-0.aaaaaaaa moved into the pool with mode 0750", done, info.Mode())
	}
	if others, err := p.Others(claim(0, "bbbbbbbb")); err != nil || len(others) != 1 || others[0].Marker.ClusterID != spec.FromImport {
		t.Errorf("Others returned %+v and %v, want the imported directory", others, err)
	}

	c := made(sample)
	c.From = spec.FromImport
	ensure(t, p, c)
	must(t, p.Take(c, 1, "n1"))
	if l, err := p.UseRecord(made(sample)); err != nil || !l.Used {
		t.Errorf("got the use record %+v and %v, want it used", l, err)
	}
	again, err := p.Import(volumes.Import{Source: old, Claim: claim(0, "cccccccc")})
	if err != nil || again.Name != done.Name || again.Contents != nil {
		t.Errorf("repeating the import returned %+v and %v, want the same volume without contents", again, err)
	}

	must(t, os.Rename(done.Path, old)) // as the guide undoes an import
	must(t, errors.Join(p.Trash(c), p.Empty(t.Context(), c)))
	if left := listed(t, p); len(left) != 0 || rowOnce(t, dir) != old {
		t.Errorf("got %+v, want no volumes and the row at its old path", left)
	}
}

func TestImportKeepsOwners(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("changing owners needs root")
	}
	p, _ := newPool(t)
	withOldDir(t, p)
	im := importOf(oldDir(t, p))
	im.Subdir = "pgdata"
	must(t, errors.Join(os.Chown(im.Source, 1234, 2345), os.Chown(im.Source+"/sub", 1234, 2345)))
	done, err := p.Import(im)
	must(t, err)
	for _, path := range []string{done.Path, filepath.Dir(done.Path)} {
		if uid, gid := owner(t, path); uid != 1234 || gid != 2345 {
			t.Errorf("%s is owned by %d:%d, want 1234:2345", path, uid, gid)
		}
	}
	if got := done.Contents.OtherOwners; !slices.Equal(got.First, []string{"row"}) {
		t.Errorf("got the files of other owners %+v, want only row", got)
	}
}

// hold starts a process that has a working directory, and perhaps a file as its input.
func hold(t *testing.T, dir, file string) string {
	t.Helper()
	c := exec.Command("sleep", "3600")
	c.Dir = dir
	if file != "" {
		f, err := os.Open(file)
		must(t, err)
		defer f.Close()
		c.Stdin = f
	}
	must(t, c.Start())
	t.Cleanup(func() { _, _ = c.Process.Kill(), c.Wait() })
	return fmt.Sprintf(`"sleep" (PID %d)`, c.Process.Pid)
}

func TestImportRefusals(t *testing.T) {
	t.Parallel()
	// Each case prepares the import, and returns a part of the error.
	for name, prepare := range map[string]func(t *testing.T, im *volumes.Import) string{
		"open file": func(t *testing.T, im *volumes.Import) string {
			return "in use by " + hold(t, "/", im.Source+"/row") + `, which has "row" open`
		},
		"mapped file": func(t *testing.T, im *volumes.Import) string {
			f, err := os.Open(im.Source + "/row")
			must(t, err)
			b, err := unix.Mmap(int(f.Fd()), 0, 1, unix.PROT_READ, unix.MAP_SHARED)
			must(t, errors.Join(err, f.Close()))
			t.Cleanup(func() { must(t, unix.Munmap(b)) })
			return `in use by another process, which has "row" open`
		},
		"working directory": func(t *testing.T, im *volumes.Import) string {
			return "working directory of " + hold(t, im.Source+"/sub", "")
		},
		"link": func(t *testing.T, im *volumes.Import) string {
			must(t, os.Symlink("old", im.Source+".link"))
			im.Source += ".link"
			return "it is a symbolic link"
		},
		"missing": func(_ *testing.T, im *volumes.Import) string { im.Source += "/no/such"; return "does not exist" },
		"file":    func(_ *testing.T, im *volumes.Import) string { im.Source += "/row"; return "is not a directory" },
		"empty":   func(_ *testing.T, im *volumes.Import) string { im.Source += "/sub"; return "is empty" },
		"around the pool": func(_ *testing.T, im *volumes.Import) string {
			im.Source += "/.."
			return "contains supd's own directory"
		},
		"in the pool, through a link": func(t *testing.T, im *volumes.Import) string {
			must(t, errors.Join(os.MkdirAll(im.Source+"/../volumes/default", 0o711), os.Symlink("volumes", im.Source+".link")))
			im.Source += ".link/default"
			return "part of supd's own directory"
		},
		"subdirectory": func(_ *testing.T, im *volumes.Import) string { im.Subdir = ".."; return "a single name" },
		"not UTF-8":    func(_ *testing.T, im *volumes.Import) string { im.Source += "\xff"; return "valid UTF-8" },
		"namespace":    func(_ *testing.T, im *volumes.Import) string { im.Claim.Namespace = ".."; return "invalid namespace" },
		"mount point": func(t *testing.T, im *volumes.Import) string {
			im.Source += "/sub"
			mount(t, "tmpfs", im.Source, "tmpfs", 0, "")
			return "it is a mount point (tmpfs on tmpfs)"
		},
		"other file system": func(t *testing.T, im *volumes.Import) string {
			mount(t, "tmpfs", im.Source+"/sub", "tmpfs", 0, "")
			im.Source += "/sub/db"
			must(t, os.Mkdir(im.Source, 0o700))
			return "on a different file system"
		},
		"mount inside": func(t *testing.T, im *volumes.Import) string {
			mount(t, "tmpfs", im.Source+"/sub", "tmpfs", 0, "")
			return `is mounted at its subdirectory "sub"`
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, dir := newPool(t)
			p := open(t, volumes.Options{Dir: dir, Fault: func(op, path string) error {
				t.Errorf("a refused import changes the disk: %s %s", op, path)
				return errCrash
			}})
			withOldDir(t, p)
			im := importOf(oldDir(t, p))
			want := prepare(t, &im)
			if _, err := p.Import(im); err == nil || !strings.HasPrefix(err.Error(), "cannot import ") || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		})
	}
}

// TestImportIsUndoneIfUseBegins starts a process between the first check and the rename. The directory is moved back,
// and if that is interrupted anywhere, a later import succeeds.
func TestImportIsUndoneIfUseBegins(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	for at := int64(1); ; at++ {
		good, dir := newPool(t)
		withOldDir(t, good)
		old, f := oldDir(t, good), &faults{err: errCrash, crash: true, at: at}
		var err error
		t.Run(fmt.Sprint(at), func(t *testing.T) { // the end of the subtest stops the process
			held := false
			_, err = open(t, volumes.Options{Dir: dir, Fault: func(op, path string) error {
				if held {
					return f.fault(op, path)
				}
				if held = op == "rename" && path == old; held {
					hold(t, old, "")
				}
				return nil
			}}).Import(importOf(old))
		})
		wants(t, err, volumes.ErrInUse)
		finished := f.n.Load() < at
		if finished && (rowOnce(t, dir) != old || exists(t, dir+"/.import")) {
			t.Fatalf("the directory was not moved back cleanly:\n%s", tree(t, filepath.Dir(dir)))
		}
		op := importing("")
		op.held(t, good, dir)
		must(t, op.do(t, good))
		op.after(t, good, dir)
		if finished {
			return
		}
	}
}

// After an interrupted import, any other import fails with the command that finishes the first. Finishing it does not touch
// a new directory at the old path.
func TestInterruptedImportComesFirst(t *testing.T) {
	t.Parallel()
	p, dir := newPool(t)
	withOldDir(t, p)
	old := oldDir(t, p)
	_, err := open(t, volumes.Options{Dir: dir, Fault: func(op, path string) error {
		if op == "rename" && path == dir+"/.import" {
			return errCrash
		}
		return nil
	}}).Import(importOf(old))
	_, otherErr := p.Import(volumes.Import{Source: old, Claim: claim(1, "bbbbbbbb")})
	for _, err := range []error{err, otherErr} {
		if want := ": supd import " + old + " --member web-0 --volume data"; err == nil || !strings.HasSuffix(err.Error(), want) {
			t.Errorf("got %v, want %q at the end", err, want)
		}
	}
	ensure(t, p, claim(1, "bbbbbbbb"))

	must(t, os.Mkdir(old, 0o700))
	write(t, old+"/new", "")
	done, err := p.Import(importOf(old))
	if err != nil || rowOnce(t, dir) != done.Path || !exists(t, old+"/new") {
		t.Errorf("got %+v and %v, want the import finished and the new directory untouched", done, err)
	}
}

func TestOneImportAtATime(t *testing.T) {
	t.Parallel()
	p, dir := newPool(t)
	withOldDir(t, p)
	im := importOf(oldDir(t, p))
	var second error
	_, err := open(t, volumes.Options{Dir: dir, Fault: func(op, path string) error {
		if op == "rename" && path == im.Source {
			_, second = p.Import(im)
		}
		return nil
	}}).Import(im)
	must(t, err)
	wants(t, second, volumes.ErrInUse)
}
