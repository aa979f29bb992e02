package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"supd/supervisor"
	"supd/supervisor/client"
	"supd/supervisor/keeper"
	"supd/supervisor/node/takeover"
	"supd/supervisor/node/unitproxy"
	"supd/supervisor/spec"
	"supd/supervisor/sys/systemctl"
	"supd/volumes"
)

// membersCgroup is the cgroup that supd's units give the keeper.
const membersCgroup = "/sys/fs/cgroup/system.slice/supd-cgroup.service"

// importedUnit is the command line of an imported unit's commands. They need no configuration, so that a mistake there cannot
// keep a server from stopping.
type importedUnit struct {
	*app
	service, qualifiedMember, serverType string
	socket, dataDir, keeperDir           string
}

// unitVerb is one command of an imported unit.
type unitVerb func(importedUnit, context.Context) error

func (a *app) unitProxyCommand() *cobra.Command {
	return a.importedUnitCommand(unitproxy.Command, map[string]unitVerb{
		"check": importedUnit.check, "run": importedUnit.run, "reload": importedUnit.reload, "finish": importedUnit.finish,
	})
}

func (a *app) importedUnitCommand(name string, verbs map[string]unitVerb) *cobra.Command {
	u := importedUnit{app: a}
	cmd := &cobra.Command{
		Use:    name + " VERB",
		Short:  "Stand for a member in the systemd unit that it was imported from",
		Hidden: true,
		RunE: func(c *cobra.Command, args []string) error {
			// An older supctl converts an imported unit into a member that runs this command. That proxy would wait for itself.
			isMember := os.Getenv("SUP_MEMBER") != ""
			lacksFlag := slices.Contains([]string{u.service, u.qualifiedMember, u.socket, u.keeperDir}, "")
			if isMember || lacksFlag || len(args) != 1 || verbs[args[0]] == nil {
				return usageError{errors.New("only an imported unit runs this command. Use systemctl instead")}
			}
			signal.Ignore(syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGUSR2) // systemctl kill means the server
			return verbs[args[0]](u, c.Context())
		},
	}
	cmd.Flags().StringVar(&u.service, "unit", "", "the unit's name")
	cmd.Flags().StringVar(&u.qualifiedMember, "member", "", "NAMESPACE/NAME of the member")
	cmd.Flags().StringVar(&u.serverType, "type", "", "how the unit ran its server: simple, notify or forking")
	cmd.Flags().StringVar(&u.socket, "socket", "", "the daemon's socket")
	cmd.Flags().StringVar(&u.dataDir, "data-dir", "", "the daemon's data directory")
	cmd.Flags().StringVar(&u.keeperDir, "keeper-dir", "", "the keeper's directory")
	return cmd
}

func (u importedUnit) names() (namespace, member string) {
	namespace, member, _ = strings.Cut(u.qualifiedMember, "/")
	return namespace, member
}

func (u importedUnit) proxy() unitproxy.Proxy {
	return unitproxy.Proxy{
		Unit:    unitproxy.HostOf(u.socket, u.dataDir).Unit(u.names()),
		Service: u.service, Type: unitproxy.ServerType(u.serverType),
		Keeper: keeper.Dial(filepath.Join(u.keeperDir, "keeper.sock")),
		Report: u.report, Halt: u.halt, Remount: u.remount, Journal: u.stdout,
	}
}

func (u importedUnit) check(ctx context.Context) error {
	u.warnAboutEdits(ctx)
	return u.proxy().Check(ctx).Exit()
}

// warnAboutEdits tells the operator who restarts a changed unit that the change has no effect.
func (u importedUnit) warnAboutEdits(ctx context.Context) {
	var edited string
	r, err := u.record()
	if err == nil {
		edited, err = r.DescribeEdits(ctx)
	}

	if err != nil {
		u.warnf("cannot check whether the unit has changed: %v", err)
	} else if edited != "" {
		u.warnf("%s. Change that definition, and then run: %s", edited, r.AcceptCommand())
	}
}

func (u importedUnit) record() (*takeover.Record, error) {
	return takeover.Load(u.dataDir, strings.TrimSuffix(u.service, ".service"))
}

func (u importedUnit) run(ctx context.Context) error {
	if r, err := u.record(); err == nil { // check has warned of an unreadable record, which must not keep the server down
		if err := r.CheckNotReplaced(); err != nil {
			return err
		}
	}

	ending, err := u.proxy().Run(ctx)
	if err != nil {
		return err
	}
	return ending.Exit()
}

func (u importedUnit) remount(ctx context.Context) error {
	r, err := u.record()
	if err == nil {
		err = r.Remount(ctx)
	}
	if err != nil {
		return fmt.Errorf("the old data path may be empty: %w", err)
	}
	return nil
}

func (u importedUnit) finish(ctx context.Context) error { return u.proxy().Finish(ctx) }

func (u importedUnit) dial(timeout time.Duration) (*client.Client, error) {
	return client.New("unix://"+u.socket, client.Options{RequestTimeout: timeout, NoRetry: true})
}

func (u importedUnit) reload(ctx context.Context) error {
	api, err := u.dial(10 * time.Minute) // the hook has its own timeout
	if err != nil {
		return err
	}
	defer api.Close()
	namespace, member := u.names()
	return api.ReloadMember(ctx, namespace, member)
}

func (u importedUnit) report(ctx context.Context) unitproxy.Report {
	api, err := u.dial(2 * time.Second)
	if err != nil {
		return unitproxy.Report{Why: err.Error()}
	}
	defer api.Close()

	namespace, name := u.names()
	member, _, err := client.Get[spec.Member](ctx, api, client.Members, namespace, name, client.ReadOptions{})
	if err != nil {
		return unitproxy.Report{Why: err.Error()}
	}
	return unitproxy.ReportOf(member.Status)
}

// halt stops the member, and marks its volumes. A failure to mark them must not keep the server running.
func (u importedUnit) halt(ctx context.Context, hasShutDown bool) error {
	begin := (*volumes.Pools).BeginStop
	if hasShutDown {
		begin = (*volumes.Pools).EndShutdown
	}
	u.mark(begin)

	// systemctl kill also reaches the command. The keeper continues the stop, so a second command waits for the rest of it.
	const attempts = 5
	var err error
	for range attempts {
		if err = u.haltOnce(ctx); err == nil {
			u.mark((*volumes.Pools).FinishStop)
			break
		}
	}
	return err
}

func (u importedUnit) haltOnce(ctx context.Context) error {
	own, err := installed()
	if err != nil {
		return err
	}
	program := filepath.Join(filepath.Dir(own), supervisor.KeeperName)
	cmd := exec.CommandContext(ctx, program, "halt", "--dir", u.keeperDir, "--cgroup-root", membersCgroup, "--member", u.qualifiedMember)
	cmd.Env, cmd.Stderr = systemctl.ChildEnv(), u.stderr
	return cmd.Run()
}

func (u importedUnit) mark(how func(pools *volumes.Pools, member string) error) {
	defaults := pflag.NewFlagSet(unitproxy.Command, pflag.ContinueOnError)
	configFlags(defaults)
	if err := markVolumes(defaults, func(pools *volumes.Pools) error { return how(pools, u.qualifiedMember) }); err != nil {
		u.warnf("%v", err)
	}
}

func (u importedUnit) warnf(format string, args ...any) {
	fmt.Fprintf(u.stderr, "warning: "+format+"\n", args...)
}
