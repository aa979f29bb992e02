package daemon_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"supd/configs/definition"
	"supd/supervisor/api"
	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
	"supd/supervisor/test/waittest"
	"supd/volumes"
)

// The member writes its files once. When it stops, it changes them in ways that a copy can easily miss.
const (
	writeFiles = `cd "$0"; echo once >> inits; mkdir -p deep/er; head -c 300000 /dev/urandom > deep/er/big; truncate -s 1M hole
echo old > same; echo old > ro; chmod 400 ro; echo one > one; ln one two; echo twin > twin; ln twin deep/twin; ln -s /etc/passwd link
mkfifo fifo; touch gone; chmod 500 deep/er`
	changeFiles = `cd "$0"; trap 'touch -r same gone; echo new > same; touch -r gone same; chmod 600 ro; echo newer > ro; chmod 400 ro
rm gone two; echo two > two; exit' TERM; touch "$1"; while :; do sleep 1 & wait; done`
)

// runKeeper starts this binary as the node's keeper. Its cleanup stops the members too.
func runKeeper(t *testing.T, n *node) {
	t.Helper()
	command := func(verb string) *exec.Cmd {
		return exec.Command(os.Args[0], verb, "--dir", filepath.Join(n.cfg.DataDir, "keeper"))
	}
	k := command("run")
	must(t, k.Start())
	t.Cleanup(func() {
		n.end()
		if out, err := command("halt").CombinedOutput(); err != nil {
			t.Errorf("halt: %v: %s", err, out)
		}
		_ = k.Process.Signal(syscall.SIGTERM)
		_ = k.Wait()
		_ = exec.Command("chmod", "-R", "u+w", n.cfg.DataDir).Run()
	})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// describeTree lists the type, mode, owner, link count, size and content of everything below dir.
func describeTree(t *testing.T, dir string) string {
	t.Helper()
	var b strings.Builder
	must(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		var st unix.Stat_t
		if err := errors.Join(err, unix.Lstat(path, &st)); err != nil {
			return err
		}
		fmt.Fprintf(&b, "%s %o %d:%d %d", strings.TrimPrefix(path, dir), st.Mode, st.Uid, st.Gid, st.Nlink)
		switch st.Mode & unix.S_IFMT {
		case unix.S_IFREG:
			var content []byte
			content, err = os.ReadFile(path)
			fmt.Fprintf(&b, " %x sparse=%t %d", sha256.Sum256(content), st.Blocks*512 < st.Size/2, st.Mtim.Sec)
		case unix.S_IFLNK:
			var to string
			to, err = os.Readlink(path)
			b.WriteString(" " + to)
		}
		b.WriteByte('\n')
		return err
	}))
	return b.String()
}

// copyCluster has one voter, which runs member db-0 at first, and two workers.
type copyCluster struct {
	*testing.T
	first, to, other *node
	running          string // the member creates this file when it handles SIGTERM
}

// newCopyCluster runs the member without privileges.
func newCopyCluster(t *testing.T) copyCluster {
	if os.Geteuid() == 0 {
		return newCopyClusterWith(t, `user = "54321"`)
	}
	return newCopyClusterWith(t, "")
}

// newCopyClusterWith adds a line of settings to the member's programs.
func newCopyClusterWith(t *testing.T, settings string) copyCluster {
	c := copyCluster{T: t, first: together(t, 1)[0], running: filepath.Join(t.TempDir(), "running")}
	must(t, errors.Join(os.Chmod(filepath.Dir(c.running), 0o777), os.Chmod(filepath.Dir(c.first.cfg.DataDir), 0o711)))
	runKeeper(t, c.first)
	defs, diags := definition.Parse([]definition.Source{{Name: "db.hcl", Data: fmt.Appendf(nil, `statefulset "db" {
  namespace = "default"
  volume "data" {}
  init "write" {
    once    = true
    command = ["sh", "-ec", %q, "${volume.data}"]
    %s
  }
  process "main" {
    command = ["sh", "-c", %q, "${volume.data}", %q]
    %[2]s
  }
}`, writeFiles, settings, changeFiles, c.running)}})
	if definition.HasErrors(diags) {
		t.Fatal(diags)
	}
	_, _, err := c.first.api.PutStatefulSet(t.Context(), defs[0].Object.(*spec.StatefulSet), client.WriteOptions{})
	must(t, err)
	c.waitRunning(c.first)
	c.to, c.other = joinWorker(t, c.first, "to"), joinWorker(t, c.first, "other")
	runKeeper(t, c.to)
	eventually(t, "the workers have joined", func(ctx context.Context) error { return allReady(ctx, c.to, 3) })
	return c
}

func (c copyCluster) waitMember(what string, ok func(*spec.Member) bool) {
	c.Helper()
	eventually(c.T, what, func(ctx context.Context) error {
		m, _, err := client.Get[spec.Member](ctx, c.first.api, client.Members, spec.DefaultNS, "db-0", client.ReadOptions{})
		if err != nil || ok(m) {
			return err
		}
		if last := m.Status.LastMove; last != nil && last.Failure != "" {
			c.Fatalf("%s: the move has failed: %s", what, last.Failure)
		}
		return fmt.Errorf("%+v", m)
	})
}

func (c copyCluster) waitRunning(on *node) {
	c.Helper()
	c.waitMember("the member is ready", func(m *spec.Member) bool { return m.Spec.Node == on.cfg.Name && m.Status.Ready })
	waittest.Until(c, "the member runs", func() error { return os.Remove(c.running) })
}

// volume waits for a volume in a phase.
func (c copyCluster) volume(phase string) (vol spec.Volume) {
	c.Helper()
	eventually(c.T, "a volume is "+phase, func(ctx context.Context) error {
		all, _, err := client.List[spec.Volume](ctx, c.first.api, client.Volumes, client.ReadOptions{})
		var ok bool
		if vol, ok = xslices.Find(all, func(v spec.Volume) bool { return v.Status.Phase == phase }); err == nil && !ok {
			err = fmt.Errorf("%+v", all)
		}
		return err
	})
	return vol
}

func (c copyCluster) move(bwLimit int64) error {
	_, _, err := c.first.api.MoveMember(c.Context(), spec.DefaultNS, "db-0", client.MoveRequest{To: "to", MoveLimits: api.MoveLimits{BWLimit: bwLimit}}, client.WriteOptions{})
	return err
}

func (c copyCluster) sameTree(got, want string) {
	c.Helper()
	if got := describeTree(c.T, got); got != want {
		c.Fatalf("the copy has\n%s\nbut the source has\n%s", got, want)
	}
}

// refusesOthers checks that copy requests which no move requires are refused while a first pass is running.
func (c copyCluster) refusesOthers() {
	ca, err := c.first.api.CA(c.Context())
	must(c.T, err)
	due := api.CopyRequest{Namespace: spec.DefaultNS, Volume: c.volume(spec.VolumeCopying).Metadata.Name}
	final, source := due, due
	final.Final, final.Epoch, source.Volume = true, 1, "data-db-0"
	for name, x := range map[string]struct {
		from *node
		req  api.CopyRequest
	}{"another node": {c.other, due}, "a final pass of a running member": {c.to, final}, "a volume that is not a copy": {c.to, source}} {
		peer, err := client.New(c.first.cfg.API, client.Options{TLS: tlsOf(c.T, x.from, ca.Pin)})
		must(c.T, err)
		_, err = peer.NodeCopy(c.Context(), x.req)
		if err := saying(err, "no move requires node node-1 to send that volume"); err != nil {
			c.Errorf("%s: %v", name, err)
		}
		peer.Close()
	}
}

func TestSnapshotKeepsTheAttributesOfReadOnlyFiles(t *testing.T) {
	t.Parallel()
	c := newCopyCluster(t)
	_, err := c.first.api.Stop(t.Context(), client.StatefulSets, spec.DefaultNS, "db", client.WriteOptions{})
	must(t, err)
	c.waitMember("the member has stopped", func(m *spec.Member) bool { return m.Status.Phase == spec.MemberStopped })

	// cp behaves differently if the volume belongs to root.
	data := c.volume(spec.VolumeBound).Status.Path
	must(t, filepath.WalkDir(data, func(path string, _ fs.DirEntry, err error) error {
		return errors.Join(err, os.Lchown(path, os.Geteuid(), os.Getegid()))
	}))
	must(t, os.Remove(filepath.Join(data, "link"))) // root could write to its target
	file := filepath.Join(data, "same")
	must(t, errors.Join(unix.Setxattr(file, "user.key", []byte("value"), 0), os.Chmod(file, 0o444)))
	eventually(t, "a snapshot begins", func(ctx context.Context) error {
		_, _, err := c.first.api.SnapshotVolumes(ctx, spec.DefaultNS, "db", client.SetCopyRequest{Snapshot: "before", Copy: true}, client.WriteOptions{})
		return err
	})

	if _, err := unix.Getxattr(filepath.Join(c.volume(spec.VolumeSnapshot).Status.Path, "same"), "user.key", nil); err != nil {
		t.Errorf("the snapshot lacks the attribute: %v", err)
	}
}

// watchOpens returns a function that counts how often a file has been opened since. Each open is followed by a close, so
// that inotify does not merge the events.
func watchOpens(t *testing.T, path string) (count func() int) {
	fd, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	must(t, err)
	t.Cleanup(func() { must(t, unix.Close(fd)) })
	_, err = unix.InotifyAddWatch(fd, path, unix.IN_OPEN|unix.IN_CLOSE)
	must(t, err)
	return func() int {
		n, err := unix.Read(fd, make([]byte, 4096))
		must(t, err)
		return n / unix.SizeofInotifyEvent / 2
	}
}

func TestLongMoveReadsUnchangedFilesOnlyOnce(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	c := newCopyCluster(t)
	old, written := c.volume(spec.VolumeBound).Status.Path, time.Now()
	waittest.Until(t, "the files are old enough for a baseline", func() error {
		if age := time.Since(written); age <= volumes.SettleTime {
			return fmt.Errorf("the files are %v old", age)
		}
		return nil
	})

	opens := watchOpens(t, filepath.Join(old, "deep/er/big"))
	eventually(t, "the move begins", func(context.Context) error { return c.move(0) })
	c.waitRunning(c.to)
	if got := opens(); got != 2 {
		t.Errorf("an unchanged file was opened %d times, want once to wait for its writers and once to copy it", got)
	}
	c.sameTree(c.volume(spec.VolumeBound).Status.Path, describeTree(t, old))
}

func TestLongCopiesKeepSeveralOwners(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root can give files to other users")
	}
	c := newCopyClusterWith(t, `user = "root"`)
	old := c.volume(spec.VolumeBound).Status.Path
	fill := exec.Command("sh", "-ec", `mkdir queue; echo mail > queue/1; ln -s 1 queue/link; chown -hR daemon:mail queue; chmod 3730 queue; chmod 600 queue/1
echo nameless > box; chown 54321:54322 box; chmod 400 box; touch program; chmod 4755 program
rm link # root could write to its target`)
	fill.Dir = old
	must(t, fill.Run())

	eventually(t, "a setuid file prevents the move", func(context.Context) error { return saying(c.move(0), `setuid or setgid files ("program")`) })
	must(t, errors.Join(os.Remove(filepath.Join(old, "program")), c.move(0)))
	c.waitRunning(c.to)
	moved := c.volume(spec.VolumeBound).Status.Path
	c.sameTree(moved, describeTree(t, old))

	_, err := c.first.api.Stop(t.Context(), client.StatefulSets, spec.DefaultNS, "db", client.WriteOptions{})
	must(t, err)
	eventually(t, "a snapshot begins", func(ctx context.Context) error {
		_, _, err := c.first.api.SnapshotVolumes(ctx, spec.DefaultNS, "db", client.SetCopyRequest{Snapshot: "before", Copy: true}, client.WriteOptions{})
		return err
	})
	c.sameTree(c.volume(spec.VolumeSnapshot).Status.Path, describeTree(t, moved))
}

func TestLongVolumeCopies(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	if _, err := exec.LookPath("rsync"); err != nil {
		t.Skip("rsync is not installed")
	}
	c := newCopyCluster(t)
	ctx, none, old := t.Context(), client.WriteOptions{}, c.volume(spec.VolumeBound).Status.Path

	// A slow move shows its progress and serves only its destination. Cancelling it leaves nothing behind.
	eventually(t, "a slow move begins", func(context.Context) error { return c.move(4 << 10) })
	c.waitMember("data arrives", func(m *spec.Member) bool {
		move := m.Status.Move
		return move != nil && move.Transfer != nil && move.Transfer.DoneBytes > 0 && move.Transfer.TotalBytes > 1<<20
	})
	c.refusesOthers()
	_, _, err := c.first.api.CancelMove(ctx, spec.DefaultNS, "db-0", none)
	must(t, err)
	waittest.Until(t, "the cancelled copy is deleted", func() error {
		if out, err := exec.Command("find", filepath.Join(c.to.cfg.DataDir, "volumes"), "-name", "*data-db-0*").CombinedOutput(); err != nil || len(out) > 0 {
			return fmt.Errorf("%s%w", out, err)
		}
		return nil
	})

	if os.Geteuid() == 0 {
		foreign := filepath.Join(old, "deep", "root's")
		must(t, os.WriteFile(foreign, []byte("x"), 0o600))
		must(t, errors.Join(saying(c.move(0), `belong to other users ("deep/root's")`), os.Remove(foreign)))
	}

	must(t, c.move(0))
	c.waitRunning(c.to)
	moved := c.volume(spec.VolumeBound).Status.Path
	if b, err := os.ReadFile(filepath.Join(old, "same")); err != nil || string(b) != "new\n" || !strings.HasPrefix(moved, c.to.cfg.DataDir) {
		t.Fatalf("the old directory has %q (%v), and the new one is %s", b, err, moved)
	}
	c.sameTree(moved, describeTree(t, old))

	// A restore brings back a snapshot, and the member starts on it without repeating its once step.
	_, err = c.first.api.Stop(ctx, client.StatefulSets, spec.DefaultNS, "db", none)
	must(t, err)
	req := client.SetCopyRequest{Snapshot: "before"}
	eventually(t, "a snapshot begins", func(ctx context.Context) error {
		_, _, err := c.first.api.SnapshotVolumes(ctx, spec.DefaultNS, "db", req, none)
		req.Copy = req.Copy || saying(err, "add --copy") == nil // depending on the file system
		return err
	})
	t.Logf("full copies: %t", req.Copy)
	snapshot, before := c.volume(spec.VolumeSnapshot).Status.Path, describeTree(t, moved)
	c.sameTree(snapshot, before)
	must(t, os.Remove(filepath.Join(moved, "one")))
	req.Confirm = "db"
	_, _, err = c.first.api.RestoreVolumes(ctx, spec.DefaultNS, "db", req, none)
	must(t, err)
	waittest.Until(t, "the restore has finished", func() error {
		if c.volume(spec.VolumeBound).Status.Path == moved {
			return errors.New("the member has its old directory")
		}
		return nil
	})
	_, err = c.first.api.Start(ctx, client.StatefulSets, spec.DefaultNS, "db", none)
	must(t, err)
	c.waitRunning(c.to)
	c.sameTree(c.volume(spec.VolumeBound).Status.Path, before)
	c.sameTree(snapshot, before)
}
