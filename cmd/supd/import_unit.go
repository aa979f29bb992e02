package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"supd/configs"
	"supd/supervisor/client"
	"supd/supervisor/node/identity"
	"supd/supervisor/node/takeover"
	"supd/supervisor/spec"
	"supd/supervisor/sys/flock"
	"supd/supervisor/sys/retry"
	"supd/supervisor/sys/systemctl"
	"supd/supervisor/sys/xslices"
)

// unitFlags is the command line of supd import --unit.
type unitFlags struct {
	unit, file, member, namespace string
	undo, mount, dryRun           bool
}

// unitMove moves one systemd service into a set, or back.
type unitMove struct {
	*app
	*takeover.Record

	flags unitFlags
	cfg   configs.Daemon
	api   *client.Client
	node  string
	// set is the definition from the file or the cluster. It is nil in an undo that does not find the member.
	set *spec.StatefulSet
	// hasCrashed means that the member has failed during the import, even if it looks healthy between two crashes.
	hasCrashed bool
	// startErr is why the unit has not started after an undo.
	startErr error
}

// step is one change of a move. After an interruption all steps run again, so each must recognize its own result.
type step struct {
	title string
	run   func(context.Context) error
}

func (f unitFlags) check(c *cobra.Command) error {
	actions := xslices.Count([]bool{f.file != "", f.member != "", f.undo, f.mount}, func(given bool) bool { return given })
	_, _, isMember := spec.SplitMember(f.member)
	switch {
	case f.unit == "" || actions != 1:
		return errors.New("specify --unit with exactly one of -f, --member and --undo. For usage, run: supd import --help")
	case strings.ContainsAny(f.unit, "/*?[ ") || f.unit[0] == '-':
		return fmt.Errorf("invalid value %q for --unit: expected the name of a service, such as etcd", f.unit)
	case c.Flags().NArg() > 0 || c.Flags().Changed("volume") || c.Flags().Changed("subdir"):
		return errors.New("--unit cannot be combined with a directory, --volume or --subdir, because the definition names the directories")
	case f.member != "" && !isMember:
		return fmt.Errorf("invalid value %q for --member: expected a set's name and an ordinal, such as etcd-1", f.member)
	}
	return nil
}

func (a *app) importUnit(c *cobra.Command, flags unitFlags) (err error) {
	if err := flags.check(c); err != nil {
		return usageError{err}
	}
	m := &unitMove{app: a, flags: flags}
	if flags.mount { // a mistake in the configuration must not leave the old paths empty
		m.cfg = configs.Daemon{DataDir: c.Flag("data-dir").Value.String(), Socket: c.Flag("socket").Value.String()}
	} else if m.cfg, err = loadConfig(c.Flags()); err != nil {
		return err
	}
	if m.api, err = client.New("unix://"+m.cfg.Socket, client.Options{RequestTimeout: foundTimeout, NoRetry: flags.mount}); err != nil {
		return err
	}
	defer m.api.Close()

	action, verb := m.moveIn, "import"
	if flags.undo {
		action, verb = m.moveOut, "undo the import of"
	} else if flags.mount {
		action, verb = m.mountPaths, "mount the volumes of"
	}
	if err := m.withRecord(c.Context(), action); err != nil {
		return fmt.Errorf("cannot %s unit %s: %w", verb, flags.unit, err)
	}
	return nil
}

// withRecord runs an action while it holds the unit's lock.
func (m *unitMove) withRecord(ctx context.Context, action func(context.Context) error) (err error) {
	if os.Geteuid() != 0 {
		return errors.New("only root can change systemd's units. Run the command as root")
	}
	if err := checkImporter(m.cfg.DataDir, 0); err != nil {
		return err
	}
	id, err := identity.Read(m.cfg.DataDir)
	if err != nil {
		return err
	}
	m.node = id.Name

	name, err := systemctl.Run(ctx, "show", "-P", "Id", strings.TrimSuffix(m.flags.unit, ".service")+".service") // it may be an alias
	if err != nil {
		return err
	}
	name = strings.TrimSuffix(name, ".service")
	lock, err := takeover.Lock(m.cfg.DataDir, name)
	if m.flags.mount && errors.Is(err, takeover.ErrBusy) {
		return nil // the daemon asks again if that command leaves a path outdated
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, flock.Release(lock)) }()

	if m.Record, err = takeover.Load(m.cfg.DataDir, name); err != nil {
		return err
	}
	return action(ctx)
}

// perform records the direction of the move, and then runs the steps. A dry run only prints them.
func (m *unitMove) perform(ctx context.Context, phase takeover.Phase, steps []step) error {
	if m.flags.dryRun {
		fmt.Fprintln(m.stdout, "The checks have passed, and nothing was changed. Without --dry-run, the command takes these steps:")
	} else {
		m.Phase = phase
		if err := m.Save(); err != nil {
			return err
		}
	}

	for i, s := range steps {
		fmt.Fprintf(m.stdout, "[%d/%d] %s\n", i+1, len(steps), s.title)
		if m.flags.dryRun {
			continue
		}
		if err := s.run(ctx); err != nil {
			return err
		}
	}
	return nil
}

// mountPaths runs at boot, and whenever the daemon finds that a volume has changed.
func (m *unitMove) mountPaths(ctx context.Context) error {
	if m.Phase == "" {
		return nil
	}
	return errors.Join(m.showVolumes(ctx), m.changeOverOneshot(ctx))
}

func (m *unitMove) showVolumes(ctx context.Context) error {
	if err := m.locateVolumes(ctx); err != nil {
		// The last known directories are safe only at boot. Later, removing a path could detach a member that has returned.
		if state, stateErr := activeState(ctx, "sysinit.target"); stateErr != nil || state == "active" {
			return errors.Join(err, stateErr)
		}
	}
	return m.ShowPaths()
}

// locateVolumes follows the moves and restores that have replaced the imported volumes.
func (m *unitMove) locateVolumes(ctx context.Context) error {
	for _, d := range m.Dirs {
		if d.State != takeover.Adopted {
			continue
		}
		switch vol, err := lookUp[spec.Volume](ctx, m, client.Volumes, m.VolumeName(d)); {
		case err != nil:
			return err
		case vol != nil && vol.Spec.Node == m.node && vol.Status.Phase != spec.VolumeReleasing:
			d.UID, d.Data = vol.Metadata.UID, vol.Status.Path
		default:
			d.Data = ""
		}
	}
	return nil
}

// outlastElection repeats a read while there is no leader, as the client does with writes. An election would otherwise fail
// both an import and its undo, with the service down. The mounter must not delay a boot.
func (m *unitMove) outlastElection(ctx context.Context, read func() error) error {
	ctx, cancel := context.WithTimeout(ctx, foundTimeout)
	defer cancel()
	for {
		err := read()
		if spec.CodeOf(err) != spec.CodeNoLeader || m.flags.mount || !retry.Pause(ctx, pollEvery) {
			return err
		}
	}
}

// lookUp reads an object from the leader. It returns nil if the object does not exist.
func lookUp[T any](ctx context.Context, m *unitMove, r client.Resource, name string) (object *T, err error) {
	err = m.outlastElection(ctx, func() (err error) {
		object, _, err = client.Get[T](ctx, m.api, r, m.Namespace, name, client.ReadOptions{Consistent: true})
		return err
	})
	if spec.CodeOf(err) == spec.CodeNotFound {
		return nil, nil
	}
	return object, err
}

// listAll reads a collection from the leader.
func listAll[T any](ctx context.Context, m *unitMove, r client.Resource) (list []T, err error) {
	err = m.outlastElection(ctx, func() (err error) {
		list, _, err = client.List[T](ctx, m.api, r, client.ReadOptions{Namespace: m.Namespace, Consistent: true})
		return err
	})
	return list, err
}

// awaitMember polls until isDone accepts the member, which is nil if it does not exist. It outlasts an election.
func (m *unitMove) awaitMember(ctx context.Context, isDone func(*spec.Member) (bool, error)) error {
	limit := spec.DefaultProgressDeadline.D()
	if m.set != nil {
		limit = m.set.Spec.StalledAfter()
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()

	state := "it does not exist"
	for {
		member, err := lookUp[spec.Member](ctx, m, client.Members, m.Member())
		if err == nil {
			if done, err := isDone(member); done || err != nil {
				return err
			}
		}
		if member != nil {
			state = describeMember(member)
		} else if err != nil && ctx.Err() == nil {
			state = err.Error()
		}
		if !retry.Pause(ctx, 4*pollEvery) {
			return fmt.Errorf("timed out after %s while waiting for member %s: %s", limit, m.Member(), state)
		}
	}
}

func describeMember(member *spec.Member) string {
	return cmp.Or(member.Status.Message, "it is "+member.Status.Phase)
}

// settleTime is how long a server must run before the next host may stop its own. It is the same as in a rollout.
func (m *unitMove) settleTime() time.Duration {
	if m.set != nil {
		return m.set.Spec.ProvenAfter()
	}
	return spec.DefaultMinReady.D()
}

// command returns this command with other arguments.
func (m *unitMove) command(arguments string) string {
	return "supd import --unit " + spec.ShellWord(m.Unit) + " " + arguments
}

// supctl returns a command of supctl for the set's namespace.
func (m *unitMove) supctl(arguments string) string {
	return spec.WithNamespace("supctl "+arguments, m.Namespace)
}
