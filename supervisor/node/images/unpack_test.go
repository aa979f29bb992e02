package images

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/sys/xslices"
	"supd/supervisor/test/waittest"
)

// unpack loads and unpacks an image with these layers. It returns the root, and the image as an archive.
func unpack(t *testing.T, limits Limits, layers ...[]byte) (root string, archive []byte, err error) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("unpacking an image needs root")
	}
	b := blobs{}
	manifest := b.image("amd64", layers...)
	archive = b.archive(manifest, "image")
	s, dir := NewStore(t.TempDir(), DefaultLimits), t.TempDir()
	must(s.Load(t.Context(), "default", bytes.NewReader(archive), "app:1", "amd64"))

	s.limits = limits
	return filepath.Join(dir, RootDir), archive, s.Unpack(t.Context(), pullOf("app:1", manifest), "amd64", dir, unpackInChild)
}

// randomLayers returns layers that create, replace and remove files, directories and links at a few paths.
func randomLayers(rng *rand.Rand) (layers [][]byte) {
	names := []string{"a", "b", "c"}
	for range 1 + rng.IntN(4) {
		var entries []entry
		var fill func(dir string, depth int)
		fill = func(dir string, depth int) {
			for _, name := range names {
				e := entry{Header: tar.Header{Name: dir + name, Uid: rng.IntN(3) * 500, Gid: rng.IntN(3) * 700, Mode: rng.Int64N(0o10000), ModTime: time.Unix(1e9, 0)}}
				regular, hasRegular := xslices.Find(entries, func(e entry) bool { return e.Typeflag == tar.TypeReg && !strings.Contains(e.Name, ".wh.") })
				switch kind := rng.IntN(8); {
				case kind < 3 && depth < 3:
					e.Typeflag = tar.TypeDir
					entries = append(entries, e)
					if rng.IntN(4) == 0 {
						entries = append(entries, file(e.Name+"/.wh..wh..opq", ""))
					}
					fill(e.Name+"/", depth+1)
					continue
				case kind == 3:
					e.Typeflag, e.Linkname = tar.TypeSymlink, []string{"/a", "../b", "absent"}[rng.IntN(3)]
				case kind == 4:
					e = file(dir+".wh."+name, "")
				case kind == 5 && hasRegular:
					e.Header = regular.Header
					e.Typeflag, e.Name, e.Linkname = tar.TypeLink, dir+name, regular.Name
				case kind == 6:
					continue
				default:
					e.Typeflag, e.content = tar.TypeReg, strconv.Itoa(rng.Int())
				}
				entries = append(entries, e)
			}
		}
		fill("", 0)
		layers = append(layers, tarOf(entries...))
	}
	return layers
}

// describeTree returns a line for each file below a directory.
func describeTree(root string) string {
	var out strings.Builder
	must(0, filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error {
		if err != nil || path == root {
			return err
		}
		info := must(e.Info())
		st := info.Sys().(*syscall.Stat_t)
		fmt.Fprintf(&out, "%s %s %d:%d", strings.TrimPrefix(path, root), info.Mode(), st.Uid, st.Gid)
		switch {
		case info.Mode().IsRegular():
			fmt.Fprintf(&out, " %d links %s", st.Nlink, must(os.ReadFile(path)))
		case !info.IsDir():
			fmt.Fprintf(&out, " -> %s", must(os.Readlink(path)))
		}
		out.WriteString("\n")
		return nil
	}))
	return out.String()
}

func TestRandomLayersGiveTheTreeOfUmoci(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("umoci"); err != nil {
		t.Skip("umoci is not installed")
	}
	for seed := range uint64(waittest.Rounds(3, 15)) {
		root, archive, err := unpack(t, DefaultLimits, randomLayers(rand.New(rand.NewPCG(seed, 1)))...)
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}

		peer := exec.CommandContext(t.Context(), "sh", "-ec", "mkdir oci; tar -x -C oci; umoci raw unpack --image oci:image root")
		peer.Dir, peer.Stdin = t.TempDir(), bytes.NewReader(archive)
		if out, err := peer.CombinedOutput(); err != nil {
			t.Fatalf("seed %d: umoci: %v: %s", seed, err, out)
		}
		if got, want := describeTree(root), describeTree(filepath.Join(peer.Dir, "root")); got != want {
			t.Errorf("seed %d: got\n%swant\n%s", seed, got, want)
		}
	}
}

func TestNoLayerChangesAnythingOutsideItsDirectory(t *testing.T) {
	t.Parallel()
	outside := t.TempDir()
	must(0, os.WriteFile(filepath.Join(outside, "victim"), []byte("intact"), 0o600))
	before := describeTree(outside)
	link := func(kind byte, name, target string) entry {
		return entry{Header: tar.Header{Typeflag: kind, Name: name, Linkname: target, Mode: 0o777}}
	}
	up := strings.Repeat("../", 20) + outside[1:]

	for name, layers := range map[string][][]byte{
		"an absolute path":    {tarOf(file(outside+"/victim", "changed"))},
		"a relative path":     {tarOf(file(up+"/victim", "changed"))},
		"a symbolic link":     {tarOf(link(tar.TypeSymlink, "out", outside)), tarOf(file("out/victim", "changed"))},
		"a relative link":     {tarOf(link(tar.TypeSymlink, "out", up), file("out/new", "created"))},
		"a hard link":         {tarOf(link(tar.TypeLink, "out", up+"/victim"))},
		"a whiteout":          {tarOf(link(tar.TypeSymlink, "out", outside)), tarOf(file("out/.wh.victim", ""))},
		"an opaque directory": {tarOf(link(tar.TypeSymlink, "out", outside)), tarOf(file("out/.wh..wh..opq", ""))},
	} {
		_, _, err := unpack(t, DefaultLimits, layers...)
		if after := describeTree(outside); after != before {
			t.Fatalf("%s (error %v) has changed the directory to:\n%s", name, err, after)
		}
	}
}

func TestUnpackLeavesOutDevicesAndTrustedAttributes(t *testing.T) {
	t.Parallel()
	const bindService = "\x01\x00\x00\x02\x00\x04\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00"
	program := file("program", "code")
	program.PAXRecords = map[string]string{"SCHILY.xattr.trusted.overlay.redirect": "/other", "SCHILY.xattr.security.capability": bindService}
	root, _, err := unpack(t, DefaultLimits, tarOf(
		program, entry{Header: tar.Header{Typeflag: tar.TypeBlock, Name: "disk", Devmajor: 8}}, entry{Header: tar.Header{Typeflag: tar.TypeLink, Name: "again", Linkname: "disk"}},
	))
	if err != nil {
		t.Fatal(err)
	}

	if got, want := describeTree(root), "/program -rw-r--r-- 0:0 1 links code\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	for name, kept := range map[string]bool{"trusted.overlay.redirect": false, "security.capability": true} {
		if _, err := unix.Getxattr(filepath.Join(root, "program"), name, nil); (err == nil) != kept {
			t.Errorf("attribute %s: got %v, want kept=%v", name, err, kept)
		}
	}
}

func TestUnpackLimitsCoverAllLayers(t *testing.T) {
	t.Parallel()
	layer := tarOf(file("a", "123456"), file("b", ""))
	_, _, err := unpack(t, Limits{Unpacked: 10, Files: 100}, layer, layer)
	wantError(t, err, "layer 2: the unpacked image exceeds the size limit")
	_, _, err = unpack(t, Limits{Unpacked: 100, Files: 3}, layer, layer)
	wantError(t, err, "layer 2: the image has more than 3 files")
}

func TestUnpackDeletesABlobThatWasDamagedOnDisk(t *testing.T) {
	t.Parallel()
	b := blobs{}
	manifest := b.image("amd64", tarOf(file("a", "content")))
	s := NewStore(t.TempDir(), DefaultLimits)
	must(s.Load(t.Context(), "default", bytes.NewReader(b.archive(manifest, "app:1")), "", "amd64"))
	layer := filepath.Join(s.blobDir("default"), must(fileName(b.firstLayer(manifest))))
	must(0, os.WriteFile(layer, make([]byte, len(b[b.firstLayer(manifest)])), 0o600))

	acceptAll := func(_ context.Context, input io.Reader) error {
		_, _ = io.Copy(io.Discard, input) // Unpack must notice the damage by itself
		return nil
	}
	wantError(t, s.Unpack(t.Context(), pullOf("app:1", manifest), "amd64", t.TempDir(), acceptAll), "does not match its digest")
	if _, err := os.Stat(layer); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the damaged blob is still stored: %v", err)
	}
}
