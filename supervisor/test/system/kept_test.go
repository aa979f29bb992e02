package system

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"supd/configs"
	"supd/netid"
	"supd/supervisor/client"
	"supd/supervisor/keeper"
	"supd/supervisor/keeper/network"
	"supd/supervisor/node/identity"
	"supd/supervisor/node/recovery"
	"supd/supervisor/spec"
	"supd/supervisor/sys/build"
	"supd/supervisor/sys/xslices"
	"supd/supervisor/test/waittest"
)

func overlayJSON(t *testing.T, replace map[string]string) []byte {
	t.Helper()
	b, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// TestKeptData opens the data directories that earlier builds have written. testdata/kept has one for each build that changed the format,
// and every later build must open all of them. make save-release adds one. Each is unpacked to a different path than the one it was created at,
// so a data directory may depend on its path only in values that are reported again at each start.
func TestKeptData(t *testing.T) {
	if testing.Short() {
		t.Skip("starts daemons and members")
	}
	if *makeKept != "" {
		makeKeptData(t, *makeKept)
	}
	openKept(t, func(archive string) bool { return !isSlowKept(archive) })
}

// TestLongReleasedData opens the kept directories that TestKeptData leaves out.
func TestLongReleasedData(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	openKept(t, isSlowKept)
}

// isSlowKept leaves only the basic directories of the first and the last release to make test.
func isSlowKept(archive string) bool {
	isFirstOrLast := strings.Contains(archive, firstRelease) || strings.Contains(archive, build.LastRelease().Commit)
	return !isFirstOrLast || strings.Contains(archive, keptFeatures) || isKeptByRoot(archive)
}

func isKeptByRoot(archive string) bool {
	for kind := range keptByRoot {
		if strings.Contains(archive, kind) {
			return true
		}
	}
	return false
}

// openKept checks each selected archive in a subtest.
func openKept(t *testing.T, selected func(archive string) bool) {
	archives, err := filepath.Glob(filepath.Join(keptIn, "*.tar.gz"))
	if err != nil || len(archives) == 0 {
		t.Fatalf("no kept directories: %v", err)
	}
	for _, a := range xslices.Filter(archives, selected) {
		t.Run(strings.TrimSuffix(filepath.Base(a), ".tar.gz"), func(t *testing.T) {
			t.Parallel()
			switch {
			case strings.Contains(a, keptServices):
				skipWithoutServices(t)
				startKept(t, a).services()
			case strings.Contains(a, keptReloads):
				skipWithoutDatabases(t)
				startKept(t, a).reloads()
			case strings.Contains(a, keptUnfinished):
				if err := network.PossibleIn(spec.LocalPools); err != nil {
					t.Skipf("NOT TESTED: the kept unit needs root and network namespaces: %v", err)
				}
				startKept(t, a).unfinished()
			case strings.Contains(a, keptImported):
				if err := network.PossibleIn(spec.LocalPools); err != nil {
					t.Skipf("NOT TESTED: the imported service needs root and namespaces: %v", err)
				}
				startKept(t, a).imported()
			case strings.Contains(a, keptDefaults):
				skipWithoutDefaults(t)
				startKept(t, a).defaults()
			case strings.Contains(a, keptFeatures):
				startKept(t, a).features()
			default:
				k := startKept(t, a)
				k.objects()
				k.poolAndRules()
				k.membersAgain()
				k.directories()
				k.writes()
			}
		})
	}
}

// kept is a daemon that runs on a kept directory. The test starts the keeper itself, because a keeper that supd starts would take the
// cgroup of the directory's node, which concurrent tests may be using.
type kept struct {
	*testing.T
	dir string
	api *client.Client
	log string
	// network is a process in the node's own network and mount namespaces, or 0 if the node uses the test's.
	network int
	started time.Time
	// disks and systemctl are the directories of the storage classes and of a stand-in for systemctl, or "". See attachImported.
	disks, systemctl string
}

func startKept(t *testing.T, archive string) *kept {
	t.Helper()
	bin, err := binaries()
	if err != nil {
		t.Fatal(err)
	}
	dir := openDir(t)
	if err := unpack(archive, dir); err != nil {
		t.Fatal(err)
	}
	cfg := configs.DefaultDaemon()
	cfg.Name, cfg.DataDir, cfg.Socket, cfg.SocketGroup = nodeName(1), dir, filepath.Join(dir, "supd.sock"), ""
	cfg.BootstrapExpect, cfg.KeeperManaged = 1, configs.KeeperBySystemd
	if strings.HasSuffix(archive, keptWAL+".tar.gz") {
		cfg.RaftLog = configs.RaftLogWAL
	}
	addrs, err := netid.ClaimPorts(4)
	if err != nil {
		t.Fatal(err)
	}
	cfg.API, cfg.Raft, cfg.Gossip, cfg.DNS = addrs[0], addrs[1], addrs[2], addrs[3]
	text, err := cfg.YAML()
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, "supd.yaml"), []byte(text), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	k := &kept{T: t, dir: dir, log: filepath.Join(dir, "test.log"), started: time.Now()}
	if isKeptByRoot(archive) {
		k.isolate()
	}
	if strings.Contains(archive, keptImported) {
		k.attachImported()
	}
	if strings.Contains(archive, keptDefaults) {
		k.attachDefaults()
	}
	if strings.Contains(archive, keptReloads) { // only a single server opens a copy of its store without supd recover --moved
		id, err := identity.ReadStopped(dir)
		if err == nil {
			err = recovery.Moved(dir, id.ID)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	k.start(filepath.Join(bin, "supd-keeper"), "run", "--dir", filepath.Join(dir, "keeper"), "--log-file", filepath.Join(dir, "keeper", "keeper.log"))
	k.start(filepath.Join(bin, "supd"), "run", "--config", filepath.Join(dir, "supd.yaml"))
	k.api = dial(t, "unix://"+cfg.Socket)
	t.Cleanup(func() {
		if t.Failed() {
			b, err := os.ReadFile(k.log)
			t.Logf("%s%v", b, err)
		}
	})
	t.Cleanup(k.stopMembers)
	waittest.Until(t, "the daemon leads", func() error {
		err := k.api.Ready(t.Context())

		// In another boot than the release's, a node that has peers and a new address could be a clone.
		if err != nil && strings.Contains(archive, keptReloads) && strings.Contains(err.Error(), "confirm-move") {
			if _, refusal := k.api.ConfirmMove(t.Context(), cfg.Name, client.ConfirmMoveRequest{To: cfg.API}, client.WriteOptions{}); refusal != nil {
				return refusal
			}
		}
		return err
	})
	kc := keeper.Dial(cfg.KeeperSocket())
	defer kc.Close()
	if _, err := kc.List(t.Context(), 0); err != nil {
		t.Errorf("cannot list the keeper's records: %v", err)
	}
	return k
}

// command returns a command that runs in the node's namespaces.
func (k *kept) command(name string, args ...string) *exec.Cmd {
	if k.network == 0 {
		return exec.Command(name, args...)
	}
	return exec.Command("nsenter", append([]string{"--net", "--mount", "--target", strconv.Itoa(k.network), name}, args...)...)
}

// start starts a program, and stops it when the test ends.
func (k *kept) start(name string, args ...string) {
	k.Helper()
	log, err := os.OpenFile(k.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		k.Fatal(err)
	}
	defer log.Close()
	c := k.command(name, args...)
	c.Stdout, c.Stderr = log, log
	if k.systemctl != "" {
		c.Env = append(os.Environ(), "PATH="+k.systemctl+":"+os.Getenv("PATH"))
	}
	if err := c.Start(); err != nil {
		k.Fatal(err)
	}
	k.Cleanup(func() {
		if err := c.Process.Signal(os.Interrupt); err != nil {
			k.Error(err)
		}
		if err := c.Wait(); err != nil {
			k.Errorf("%s: %v", name, err)
		}
	})
}

// stopMembers stops all members, so that the keeper can exit.
func (k *kept) stopMembers() {
	ctx := context.WithoutCancel(k.Context())
	waittest.Until(k, "the members stop", func() error {
		if err := k.api.Stopping(ctx, true); err != nil {
			return err
		}
		ms, _, err := client.List[spec.Member](ctx, k.api, client.Members, client.ReadOptions{})

		// A member of another node keeps the process ID that the archive has stored. Any process of this host may have that ID now.
		isLocal := func(m spec.Member) bool { return m.Spec.Node == nodeName(1) }
		for _, m := range xslices.Filter(ms, isLocal) {
			for _, p := range m.Status.Processes {
				if p.PID > 0 && alive(p.PID) {
					return fmt.Errorf("%s has process %d", m.Metadata.Name, p.PID)
				}
			}
		}
		return err
	})
}

// objects checks that the stored sets, volumes, accounts and events are present.
func (k *kept) objects() {
	sets, _, err := client.List[spec.StatefulSet](k.Context(), k.api, client.StatefulSets, client.ReadOptions{Namespace: spec.DefaultNS})
	if err != nil || len(sets) != 2 {
		k.Errorf("got %d sets (error %v), want 2", len(sets), err)
	}
	volumes := map[string]string{}
	vols, _, err := client.List[spec.Volume](k.Context(), k.api, client.Volumes, client.ReadOptions{})
	if err != nil {
		k.Error(err)
	}
	for _, v := range vols {
		volumes[v.Metadata.Name] = v.Status.Phase
	}
	for name, want := range map[string]string{"data-web-0": spec.VolumeBound, "data-web-1": spec.VolumeBound, "data-old-0": spec.VolumeRetained} {
		if volumes[name] != want {
			k.Errorf("volume %s is %q, want %s", name, volumes[name], want)
		}
	}
	// The released volume disappears once its time in the trash has expired.
	if p := volumes["data-old-1"]; p != spec.VolumeReleasing && p != "" {
		k.Errorf("the released volume is %s, want Releasing or deleted", p)
	}
	if _, err := os.Stat(filepath.Join(k.dir, keptAccount)); err == nil {
		l, err := k.api.Accounts(k.Context())
		if err != nil || len(l.Items) != 1 {
			k.Errorf("got the accounts %v (error %v), want one", l.Items, err)
		}
	}
	events, _, err := client.List[spec.Event](k.Context(), k.api, client.Events, client.ReadOptions{})
	if err != nil || len(events) < 10 {
		k.Errorf("got %d events (error %v), want at least 10", len(events), err)
	}
}

// membersAgain starts the members, and waits until they run.
func (k *kept) membersAgain() {
	if err := k.api.Stopping(k.Context(), false); err != nil {
		k.Fatal(err)
	}
	memberPids(k.T, k.api, 4)
}

// directories checks that the members found their old data and have higher epochs, and that the retained directory still exists.
func (k *kept) directories() {
	for _, m := range []string{"web-0", "web-1"} {
		files, err := filepath.Glob(filepath.Join(k.dir, "volumes", "*", "data-"+m+".*", "data", "epochs"))
		if err != nil || len(files) != 1 {
			k.Errorf("%s has %d files of epochs (error %v), want 1", m, len(files), err)
			continue
		}
		var f []string
		waittest.Until(k, m+" writes", func() error { // a member is ready before its first write
			b, err := os.ReadFile(files[0])
			if f = strings.Fields(string(b)); err == nil && len(f) < 2 {
				err = fmt.Errorf("got %d epochs, want one from the archive and one from this start", len(f))
			}
			return err
		})
		last := 0
		for _, s := range f {
			n, err := strconv.Atoi(s)
			if err != nil || n <= last {
				k.Errorf("%s has had the epochs %v, want increasing numbers", m, f)
			}
			last = n
		}
		if len(f) != 2 {
			k.Errorf("%s has written %d epochs, want one from the archive and one from this start", m, len(f))
		}
		var v *spec.Volume
		waittest.Until(k, "the volume's new path is reported", func() error {
			vs, _, err := client.Get[spec.Volume](k.Context(), k.api, client.Volumes, spec.DefaultNS, "data-"+m, client.ReadOptions{})
			v = vs
			if err == nil && v.Status.Path != filepath.Dir(files[0]) {
				err = fmt.Errorf("the volume of %s is reported at %s, but its file is %s", m, v.Status.Path, files[0])
			}
			return err
		})
	}
	if files, err := filepath.Glob(filepath.Join(k.dir, "volumes", "*", "data-old-0.*", "data", "epochs")); err != nil || len(files) != 1 {
		k.Errorf("got the files %v (error %v), want one in the retained directory", files, err)
	}
}

// writes checks that the cluster accepts changes, by scaling a set up.
func (k *kept) writes() {
	three := 3
	if _, _, err := k.api.Scale(k.Context(), spec.DefaultNS, "web", client.ScaleRequest{Replicas: &three}, client.WriteOptions{}); err != nil {
		k.Fatal(err)
	}
	memberPids(k.T, k.api, 5)
}
