package system

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"supd/configs"
	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// A kept data directory is one that an earlier build has written. See TestKeptData.
var (
	makeKept = flag.String("make-kept", "", "make testdata/kept/NAME*.tar.gz from SUPD_KEPT_SOURCE and its programs in SUPD_KEPT_BIN (default: this source)")
	keptIn   = filepath.Join("testdata", "kept")
)

// keptHome is where kept directories are created, so that their logs contain no other path.
const keptHome = "/tmp/supd-kept"

// keptAccount is a marker file that exists if the build supported accounts.
const keptAccount = "has-account"

// keptWAL is the suffix of an archive whose node has raft_log: wal.
const keptWAL = "-wal"

// keptByRoot has the functions that create the kept directories whose nodes need root and their own network.
var keptByRoot = map[string]func(t *testing.T, bin, name string, before func(*client.Client)){
	keptServices:   makeKeptServices,
	keptReloads:    makeKeptReloads,
	keptUnfinished: makeKeptUnfinished,
	keptImported:   makeKeptImported,
	keptDefaults:   makeKeptDefaults,
}

// keptUID owns the other kept directories, so that they do not need root.
const keptUID = 65534

// smallSnapshots edits the source so that the build writes a Raft snapshot after 24 entries instead of 8192.
var smallSnapshots = strings.NewReplacer(
	"o.SnapshotThreshold = 8192", "o.SnapshotThreshold = 24",
	"o.TrailingLogs = 8192", "o.TrailingLogs = 16",
	"o.SnapshotInterval = 30 * time.Second", "o.SnapshotInterval = 200 * time.Millisecond",
	// The lines above match released sources, and those below the current one.
	"(o.SnapshotThreshold, 8192)", "(o.SnapshotThreshold, 24)",
	"(o.TrailingLogs, 8192)", "(o.TrailingLogs, 16)",
	"(o.SnapshotInterval, 30*time.Second)", "(o.SnapshotInterval, 200*time.Millisecond)",
)

// buildKept builds the programs of a source tree, with small snapshots.
func buildKept(t *testing.T, source string) string {
	t.Helper()
	source, err := filepath.Abs(source)
	if err != nil {
		t.Fatal(err)
	}
	bin, store := openDir(t), filepath.Join(source, "raftstore", "store.go")
	text, err := os.ReadFile(store)
	if err != nil {
		t.Fatal(err)
	}
	small := smallSnapshots.Replace(string(text))
	if small == string(text) || regexp.MustCompile(`[=,] (8192|30 ?\* ?time\.Second)`).MatchString(small) {
		t.Fatalf("cannot find the snapshot defaults in %s", store)
	}
	if err := buildOver(t, bin, source, map[string]string{store: small}, "-trimpath"); err != nil {
		t.Fatal(err)
	}
	return bin
}

// keptBuild returns the unmodified programs in SUPD_KEPT_BIN, or else those of this source.
func keptBuild(t *testing.T) string {
	t.Helper()
	if bin := os.Getenv("SUPD_KEPT_BIN"); bin != "" {
		return bin
	}
	return currentBuild(t)
}

// makeKeptData has a build create a data directory for each format of the Raft log, one with keptFeatures, and two for each
// of keptByRoot. One of the two has its objects in the log, and the other in a Raft snapshot.
func makeKeptData(t *testing.T, name string) {
	source := os.Getenv("SUPD_KEPT_SOURCE")
	if source == "" {
		source = repository
	}
	bin := buildKept(t, source)
	t.Run("create bolt", func(t *testing.T) { makeKeptNode(t, bin, name, configs.RaftLogBolt) })
	t.Run("create wal", func(t *testing.T) { makeKeptNode(t, bin, name+keptWAL, configs.RaftLogWAL) })
	t.Run("create features", func(t *testing.T) { makeKeptFeatures(t, name) })
	for suffix, create := range keptByRoot {
		t.Run("create"+suffix, func(t *testing.T) { create(t, keptBuild(t), name+suffix, func(*client.Client) {}) })
		t.Run("create"+suffix+keptSnapshot, func(t *testing.T) {
			create(t, bin, name+suffix+keptSnapshot, func(api *client.Client) { writeSnapshots(t, api) })
		})
	}
}

func makeKeptHome(t *testing.T, owner int) {
	// Opening a kept directory leaves empty mount points at the former paths of its volumes, because a concurrent run may be using them.
	if _, err := os.Stat(keptHome); err == nil {
		if out, err := exec.Command("find", keptHome, "-type", "d", "-empty", "-delete").CombinedOutput(); err != nil {
			t.Fatalf("%v: %s. Remove %s unless another test is using it", err, out, keptHome)
		}
	}

	if err := os.Mkdir(keptHome, 0o755); err != nil {
		t.Fatalf("%v. Remove the directory unless another test is using it", err)
	}
	t.Cleanup(func() { // runs after the daemon has exited
		if err := os.RemoveAll(keptHome); err != nil {
			t.Error(err)
		}
	})
	if err := os.Chown(keptHome, owner, owner); err != nil {
		t.Fatal(err)
	}
}

func makeKeptNode(t *testing.T, bin, name, raftLog string) {
	makeKeptHome(t, keptUID)
	dev := startDevOf(t, bin, keptUID, keptHome, "--nodes", "1", "--address-plan", "none", "--raft-log", raftLog)
	api := dial(t, dev.ready)
	fillKept(t, api, filepath.Join(keptHome, nodeName(1)))
	writeSnapshots(t, api)
	packKept(t, dev, name)
}

// packKept stops the cluster, and saves the directory of its first node.
func packKept(t *testing.T, dev *devProcess, name string) {
	dev.end(t)
	if err := pack(filepath.Join(keptIn, name+".tar.gz"), filepath.Join(keptHome, nodeName(1))); err != nil {
		t.Fatal(err)
	}
}

// fillKept creates three sets, and deletes one so that its directories are retained.
func fillKept(t *testing.T, api *client.Client, dir string) {
	for _, s := range []*spec.StatefulSet{keptSet("web", true), keptSet("plain", false), keptSet("old", true)} {
		if _, _, err := api.PutStatefulSet(t.Context(), s, client.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	memberPids(t, api, 6)
	if _, err := api.CreateAccount(t.Context(), "kept", client.AccountRequest{Role: spec.RoleViewer}, client.WriteOptions{}); err != nil {
		t.Logf("this build has no accounts: %v", err)
	} else if err := os.WriteFile(filepath.Join(dir, keptAccount), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := api.Delete(t.Context(), client.StatefulSets, spec.DefaultNS, "old", client.WriteOptions{}); err != nil {
		t.Fatal(err)
	}
	memberPids(t, api, 4)
	waittest.Until(t, "a directory can be released", func() error {
		_, _, err := api.ReleaseVolume(t.Context(), spec.DefaultNS, "data-old-1", client.ReleaseRequest{}, client.WriteOptions{})
		return err
	})
	fillKeptPool(t, api, dir)
}

// writeSnapshots writes until the node has taken two more Raft snapshots, and some entries after the last one.
func writeSnapshots(t *testing.T, api *client.Client) {
	list := func() []string {
		metas, err := filepath.Glob(filepath.Join(keptHome, nodeName(1), "raft", "snapshots", "*", "meta.json"))
		if err != nil {
			t.Fatal(err)
		}
		return metas
	}
	write := func() {
		for _, do := range []func() error{
			func() error { _, err := api.Cordon(t.Context(), nodeName(1), client.WriteOptions{}); return err },
			func() error { _, err := api.Uncordon(t.Context(), nodeName(1), client.WriteOptions{}); return err },
		} {
			if err := do(); err != nil {
				t.Fatal(err)
			}
		}
	}

	old := list()
	waittest.Until(t, "two snapshots", func() error {
		write()
		added := slices.DeleteFunc(list(), func(meta string) bool { return slices.Contains(old, meta) })
		if len(added) < 2 {
			return fmt.Errorf("got %d new snapshots, want 2", len(added))
		}
		return nil
	})
	for range 3 {
		write()
	}
}

// keptSet returns a set of two members. If they have a volume, they append their epoch to a file in it.
func keptSet(name string, volume bool) *spec.StatefulSet {
	s := set(2)
	s.Metadata.Name = name
	s.Spec.Processes[0].Command = []string{"sh", "-c", `echo "$SUP_EPOCH" >> "$SUP_VOLUME_DATA/epochs"; exec sleep 3600`}
	if !volume {
		s.Spec.Volumes = nil
		s.Spec.Processes[0].Command = []string{"sleep", "3600"}
	}
	return s
}

// pack archives the files and directories below dir, without their owners and times.
func pack(archive, dir string) (err error) {
	f, err := os.Create(archive)
	if err != nil {
		return err
	}
	z, err := gzip.NewWriterLevel(f, gzip.BestCompression)
	if err != nil {
		return err
	}
	w := tar.NewWriter(z)
	defer func() { err = errors.Join(err, w.Close(), z.Close(), f.Close()) }()
	return filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || path == dir {
			return err
		}
		info, err := d.Info()
		if err != nil || (!info.Mode().IsRegular() && !info.IsDir()) {
			return err // skip sockets
		}
		if isProgram := info.Mode()&0o111 != 0 && info.Size() > 1<<20; isProgram {
			return nil // a node copies its supd-db again when it starts a member
		}
		rel, err := filepath.Rel(dir, path)
		if err != nil {
			return err
		}
		h := &tar.Header{Name: filepath.ToSlash(rel), Mode: int64(info.Mode().Perm()), Typeflag: tar.TypeDir}
		if info.IsDir() {
			return w.WriteHeader(h)
		}
		h.Typeflag, h.Size = tar.TypeReg, info.Size()
		if err := w.WriteHeader(h); err != nil {
			return err
		}
		b, err := os.ReadFile(path)
		if err == nil {
			_, err = w.Write(b)
		}
		return err
	})
}

// unpack extracts an archive that pack has written.
func unpack(archive, dir string) error {
	f, err := os.Open(archive)
	if err != nil {
		return err
	}
	defer f.Close()
	z, err := gzip.NewReader(f)
	if err != nil {
		return err
	}
	for r := tar.NewReader(z); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if !filepath.IsLocal(h.Name) {
			return fmt.Errorf("%s leads out of the directory", h.Name)
		}
		path := filepath.Join(dir, h.Name)
		if h.Typeflag == tar.TypeDir {
			err = errors.Join(os.MkdirAll(path, 0o755), os.Chmod(path, fs.FileMode(h.Mode)|0o200)) // artifacts are read-only
		} else {
			var b []byte
			if b, err = io.ReadAll(r); err == nil {
				err = errors.Join(os.WriteFile(path, b, 0o600), os.Chmod(path, fs.FileMode(h.Mode)))
			}
		}
		if err != nil {
			return err
		}
	}
}

// buildOver builds supd and supd-keeper from a source tree, with the contents of some files replaced. An empty text removes the file.
func buildOver(t *testing.T, bin, source string, texts map[string]string, flags ...string) error {
	t.Helper()
	overlay := map[string]string{}
	dir := t.TempDir()
	for path, text := range texts {
		if overlay[path] = ""; text == "" {
			continue
		}
		overlay[path] = filepath.Join(dir, fmt.Sprint(len(overlay))+".go")
		if err := os.WriteFile(overlay[path], []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	file := filepath.Join(dir, "overlay.json")
	if err := os.WriteFile(file, overlayJSON(t, overlay), 0o644); err != nil {
		t.Fatal(err)
	}
	args := append([]string{"build", "-overlay", file, "-o", bin}, flags...)
	c := exec.Command("go", append(args, "./cmd/supd", "./cmd/supd-keeper")...)
	c.Dir = source
	if out, err := c.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}
