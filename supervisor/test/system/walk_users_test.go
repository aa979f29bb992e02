package system

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// walkUsers runs the operators' commands, each on one of the nodes.
type walkUsers struct {
	w      *walk
	sets   []*walkSet
	counts map[string]int

	stopped   bool         // the set with volumes is stopped for a snapshot or a restore
	copying   *walkSetCopy // nil if none was requested in this step
	snapshots int          // counter for the snapshots' names
	latest    walkSnapshot // the latest complete snapshot, or zero
	backingUp bool         // a backup was requested in this step
}

// walkSet is the desired state of a set.
type walkSet struct {
	name       string
	volumes    []string
	replicas   int
	generation int
}

func newWalkUsers(w *walk) *walkUsers {
	return &walkUsers{w: w, counts: map[string]int{}, sets: []*walkSet{
		{name: "fence", replicas: 3}, {name: "keep", replicas: 3, volumes: []string{"data"}},
	}}
}

// define returns the set's definition. Each member writes rows into its volumes, and its directory is formatted once.
func (u *walkUsers) define(s *walkSet) *spec.StatefulSet {
	d := &spec.StatefulSet{APIVersion: spec.APIVersion, Kind: spec.KindStatefulSet, Metadata: spec.Meta{Name: s.name}}
	d.Spec.Replicas, d.Spec.PodManagementPolicy, d.Spec.MinReady = &s.replicas, spec.Parallel, new(spec.Duration)
	program := func(role string) spec.Exec {
		return spec.Exec{Command: []string{u.w.exe, walkMark, u.w.id + "/${member.name}", role, "0"}}
	}
	for _, v := range s.volumes {
		d.Spec.Volumes = append(d.Spec.Volumes, spec.VolumeSpec{Name: v, StorageClass: u.w.classes[v]})
	}
	if len(s.volumes) > 0 {
		d.Spec.Init = []spec.InitStep{{Name: "format", Once: true, Exec: program("format")}}
	}
	timeout := spec.Duration(2 * time.Second)
	p := spec.Process{Name: "main", Exec: program("start")}
	p.Env, p.Stop.Timeout = spec.Env{{Name: "GENERATION", Value: fmt.Sprint(s.generation)}, {Name: "PASSWORD", FromSecret: "walk/password"}}, &timeout
	if len(s.volumes) > 0 { // the backup has its own word, so that it does not count as an instance of the member
		command := []string{u.w.exe, walkMark, u.w.id + "-backup/${member.name}", "backup", "0"}
		p.Backups = []spec.Backup{{Name: walkBackup, Command: command, Every: spec.Duration(time.Minute)}}
	}
	d.Spec.Processes = []spec.Process{p}
	return d
}

// try runs a supctl command on a node, and only logs the result.
func (u *walkUsers) try(n int, args ...string) {
	_ = u.supctl(n, args...) // supctl has logged the result
}

// supctl runs a supctl command on a node.
func (u *walkUsers) supctl(n int, args ...string) error { return u.typed(n, nil, args...) }

func (u *walkUsers) typed(n int, in any, args ...string) error {
	c := u.w.world.command(n, "supctl", args...)
	if in != nil {
		b, err := json.Marshal(in)
		if err != nil {
			return err
		}
		c.Stdin = strings.NewReader(string(b))
	}
	out, err := c.CombinedOutput()
	said := strings.Join(strings.Fields(string(out)), " ")
	u.w.t.Logf("%s $ supctl %s    # %s %.150s", u.w.world.name(n), strings.Join(args, " "), status(err), said)
	verb := args[0]
	if slices.Contains([]string{"volume", "node", "cluster", "secret"}, verb) {
		verb = args[1]
	}
	u.counts[verb+" "+status(err)]++
	if err != nil {
		return fmt.Errorf("supctl %s: %w: %s", strings.Join(args, " "), err, said)
	}
	return nil
}

func status(err error) string {
	var exit *exec.ExitError
	switch {
	case err == nil:
		return "ok"
	case errors.As(err, &exit):
		return fmt.Sprintf("exit status %d", exit.ExitCode())
	}
	return err.Error()
}

func (u *walkUsers) tally() string {
	var out []string
	for _, k := range slices.Sorted(maps.Keys(u.counts)) {
		out = append(out, fmt.Sprintf("%s: %d", k, u.counts[k]))
	}
	return strings.Join(out, ", ")
}

// apply applies a set's current definition.
func (u *walkUsers) apply(n int, s *walkSet) error {
	return u.typed(n, u.define(s), "apply", "-f", "-", "--reason", fmt.Sprintf("%s with %v, %d", s.name, s.volumes, s.generation))
}

// wantAll unfreezes the cluster, uncordons every node, and applies all sets with three replicas.
func (u *walkUsers) wantAll() error {
	err := u.supctl(1, "cluster", "unfreeze")
	for n := 1; n <= 3 && err == nil; n++ {
		err = u.supctl(1, "node", "uncordon", u.w.world.name(n))
	}
	if err == nil {
		if err = u.supctl(1, "secret", "create", "walk", "--generate", "password"); isRefusal(err) { // the secret already exists
			err = nil
		}
	}
	for _, s := range u.sets {
		if err == nil {
			s.replicas = 3
			err = u.apply(1, s)
		}
	}
	return err
}

// do performs one action on node at. Node struck is the one that fails in this step.
func (u *walkUsers) do(d walkAction, at, struck int) {
	s := u.sets[d.pick%len(u.sets)]
	member := fmt.Sprintf("%s-%d", s.name, d.pick%3)
	other := u.w.world.name(1 + d.pick%3)
	switch d.do {
	case "scale":
		s.replicas = d.pick % 4
		u.try(at, "scale", s.name, "--replicas", fmt.Sprint(s.replicas))
	case "roll":
		s.generation++
		_ = u.apply(at, s)
	case "restart":
		u.try(at, "secret", "delete", "walk") // must be refused, or no member could start
		u.try(at, "secret", "update", "walk", "--generate", "password")
		u.try(at, "restart", s.name)
	case "restart-member":
		u.try(at, "restart", member)
	case "delete-member":
		u.try(at, "confirm-members", s.name) // must not affect a member that has not been removed
		u.try(at, "delete", "member", member)
	case "remake":
		u.remake(at, d.pick)
	case "release", "undo-release":
		u.release(at, d)
	case "abandon":
		u.abandon(at, struck)
	case "drain", "cordon":
		u.try(at, "node", d.do, other)
	case "drain-move":
		u.try(at, "node", "drain", other, "--move")
	case "move", "rebuild", "cancel-move":
		u.move(at, d)
	case "move-retained":
		u.moveRetained(at, d)
	case "snapshot-volumes", "restore-volumes":
		u.setCopy(at, d)
	case "backup":
		u.backUp(at)
	case "switchover", "failover":
		u.requestPrimary(at, d)
	case "restore":
		u.restore(at)
	case "transfer-leader":
		u.try(at, "cluster", "transfer-leader")
	case "kill-supd": // the daemon restarts immediately
		n := 1 + (struck+d.pick%2)%3
		u.w.must("kill-supd", errors.Join(u.w.world.end(n, partSupd, true), u.w.world.begin(n, partSupd)))
	case "freeze":
		u.try(at, "cluster", "freeze")
	default:
		panic("unknown action " + d.do)
	}
}

// remake deletes the set with volumes and recreates it with a different list of volumes.
func (u *walkUsers) remake(at, pick int) {
	s := u.sets[1]
	if u.supctl(at, "delete", "sts", s.name) != nil {
		return
	}
	wait := fmt.Sprint(u.w.lost())
	if u.supctl(at, "wait", "sts/"+s.name, "--for=deleted", "--timeout", wait) != nil {
		return // part of the set is on the node that is down
	}
	s.volumes = [][]string{{"data"}, {"data", "log"}, {"data", "log", "more"}}[pick%3]
	_ = u.apply(at, s)
}

// move begins to move or rebuild a member, and does not wait, so that the step's failure can interrupt it.
func (u *walkUsers) move(at int, d walkAction) {
	set, ordinal := u.sets[min(d.pick%5, 1)].name, d.pick%3 // mostly the set with volumes
	member, verb := spec.MemberName(set, ordinal), "move"
	if d.do == "rebuild" || (d.do == "cancel-move" && d.pick%4 == 0) {
		verb = "rebuild"
	}
	args := []string{verb, member}
	if d.pick%2 == 1 {
		args = append(args, "--to", u.w.world.name(1+d.pick/6%3))
	}
	if verb == "move" {
		u.try(at, args...) // for a member that was scaled down, this moves its retained volumes
	} else {
		undo := u.giveUp(u.volumes(at, func(v *spec.Volume) bool {
			return v.Spec.Set == set && v.Spec.Ordinal == ordinal && v.Status.Phase != spec.VolumeAbandoned && v.Status.Phase != spec.VolumeReleasing
		}))
		if isRefusal(u.supctl(at, append(args, "--confirm", member)...)) {
			undo()
		}
	}
	if d.do == "cancel-move" {
		u.try(at, verb, "--cancel", member)
	}
}

// moveRetained scales the set with volumes down by one member, and moves that member's retained volumes. With an odd pick
// it does not wait, so that the step's failure or the member's return can interrupt the move.
func (u *walkUsers) moveRetained(at int, d walkAction) {
	s := u.sets[1]
	timeout := u.w.lost().String()
	s.replicas = max(s.replicas-1, 0)
	if u.supctl(at, "scale", s.name, "--replicas", fmt.Sprint(s.replicas), "--wait", "--timeout", timeout) != nil {
		return
	}

	args := []string{"move", "volume/" + s.volumes[0] + "-" + spec.MemberName(s.name, s.replicas)}
	if d.pick%2 == 0 {
		args = append(args, "--wait", "--timeout", timeout)
	}
	u.try(at, args...)
}

// giveUp records in the books that the members of these volumes may switch to other directories.
func (u *walkUsers) giveUp(volumes []spec.Volume) (undo func()) {
	before := map[string]walkGiven{}
	for _, v := range volumes {
		before[containerOf(&v)] = u.w.books.give(containerOf(&v), givenUp)
	}
	return func() {
		for container, g := range before {
			u.w.books.give(container, g)
		}
	}
}

// isRefusal reports whether a command is known to have changed nothing.
func isRefusal(err error) bool {
	var exit *exec.ExitError
	return errors.As(err, &exit) && exit.ExitCode() == 4
}

// volumes lists the volumes for which f returns true.
func (u *walkUsers) volumes(at int, f func(*spec.Volume) bool) []spec.Volume {
	var out []spec.Volume
	err := u.w.ask(at, func(ctx context.Context, api *client.Client) error {
		vs, _, err := client.List[spec.Volume](ctx, api, client.Volumes, client.ReadOptions{})
		for _, v := range vs {
			if f(&v) {
				out = append(out, v)
			}
		}
		return err
	})
	if err != nil {
		u.w.t.Logf("volumes: %v", err)
	}
	return out
}

// release releases a directory that no member uses, or undoes a release.
func (u *walkUsers) release(at int, d walkAction) {
	phases := []string{spec.VolumeRetained, spec.VolumeAbandoned, spec.VolumeSnapshot}
	if d.do == "undo-release" {
		phases = []string{spec.VolumeReleasing}
	}
	vs := u.volumes(at, func(v *spec.Volume) bool { return slices.Contains(phases, v.Status.Phase) })
	if len(vs) == 0 {
		return
	}
	v := vs[d.pick%len(vs)]
	if d.do == "undo-release" {
		if u.supctl(at, "volume", d.do, v.Metadata.Name) == nil {
			u.w.books.give(containerOf(&v), givenNothing)
		}
		return
	}
	before := u.w.books.give(containerOf(&v), givenRows)
	if isRefusal(u.supctl(at, "volume", "release", v.Metadata.Name)) {
		u.w.books.give(containerOf(&v), before)
	}
}

// abandon abandons the directories of one member on a node that is lost or forgotten. Like a careful operator, it first checks that the
// member no longer runs there.
func (u *walkUsers) abandon(at, lost int) {
	lives := u.w.lives()
	vs := u.volumes(at, func(v *spec.Volume) bool {
		node, _, forgotten := strings.Cut(v.Spec.Node, ".") // a forgotten node is NAME.ID; a member that returns would wait for its retained volumes too
		return node == u.w.world.name(lost) && v.Status.Phase != spec.VolumeCopying &&
			(v.Status.Member != "" || (forgotten && v.Status.Phase == spec.VolumeRetained)) && len(lives[v.Status.Member]) == 0
	})
	// One command abandons all directories of a member, so the books must record all of them first.
	vs = xslices.Filter(vs, func(v spec.Volume) bool { return v.Spec.Ordinal == vs[0].Spec.Ordinal })
	undo, refused := u.giveUp(vs), true
	for _, v := range vs {
		refused = isRefusal(u.supctl(at, "volume", "abandon", v.Metadata.Name, "--confirm", v.Metadata.Name)) && refused
	}
	if refused {
		undo()
	}
}

// save writes a cluster snapshot to a local file.
func (u *walkUsers) save(path string) error {
	return u.w.ask(1, func(ctx context.Context, api *client.Client) error {
		f, err := os.Create(path)
		if err != nil {
			return err
		}
		return errors.Join(api.SaveSnapshot(ctx, f, false), f.Close())
	})
}

// restore restores the desired state from the walk's first cluster snapshot.
func (u *walkUsers) restore(at int) {
	file, err := u.w.hand(at, u.w.first())
	if err == nil {
		var st *spec.ClusterStatus
		err = u.w.ask(at, func(ctx context.Context, api *client.Client) (err error) { st, err = api.Cluster(ctx); return err })
		if err == nil {
			_ = u.supctl(at, "cluster", "snapshot", "restore", file, "--confirm", st.ClusterID)
			return
		}
	}
	u.w.t.Logf("restore: %v", err)
}

// hand copies a local file to a node, and returns its path there.
func (w *walk) hand(n int, path string) (string, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	name := filepath.Base(path)
	return filepath.Join(w.world.home(n), name), os.WriteFile(filepath.Join(w.world.data(n), name), b, 0o600)
}
