package system

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"supd/supervisor/programs/builtin"
)

// The faults and actions of this file make something hang or take long, without ending it.

const (
	// stateDir holds supd's state on a lab host, and contains poolDir.
	stateDir = "/var/lib/supd"
	// twoDiskHost has separate disks for stateDir and poolDir. On the other hosts that fail, such as oneDiskHost, they share one.
	oneDiskHost, twoDiskHost = 1, 2

	// hangTime outlasts the time after which supd replaces a hung primary, or excludes a hung replica.
	hangTime = 35 * time.Second
)

// These commands print PIDs on a lab host. MariaDB and Redis replicate in threads, which a signal cannot stop separately.
const (
	serverPIDs   = ownMemberPID + "; echo; pgrep -x mariadbd" // its member's main process is a wrapper
	oneSenderPID = `pgrep --oldest -f '^postgres: .*walsender supd_replication'`
	receiverPIDs = `pgrep -f '^postgres: .*walreceiver'; pgrep -x 'mariadbd|redis-server'`
	managerPIDs  = `pgrep -f '^` + builtin.DBManagerDir + `/supd-db [a-z]* serve '`
)

// addDisks gives the members' hosts disks that the walk can freeze and fill. On each, the disk "volumes" holds poolDir.
func (w *failoverWalk) addDisks() {
	for host := 1; host < consoleHost; host++ {
		dir := stateDir
		if host == twoDiskHost {
			w.shell.do(fmt.Sprintf("disk %d state %s 12G", host, stateDir))
			dir = poolDir
		}
		w.shell.do(fmt.Sprintf("disk %d volumes %s 12G", host, dir))
	}
}

func freezeDisk(d *database, host int, disk string) (repair func()) {
	d.do(fmt.Sprintf("hang %d %s", host, disk))
	return func() { d.do(fmt.Sprintf("resume %d", host)) }
}

func freezeVolumes(d *database, host int) (repair func()) { return freezeDisk(d, host, "volumes") }

func freezeState(d *database, host int) (repair func()) {
	if host == twoDiskHost {
		return freezeDisk(d, host, "state")
	}
	return freezeVolumes(d, host)
}

// slowVolumes delays writes by up to a second. Short freezes do that even where cgroup v2 has no io controller.
func slowVolumes(d *database, host int) (repair func()) {
	return repeatFault(d, func(ctx context.Context) error {
		err := d.lab.Do("hang", fmt.Sprint(host), "volumes")
		pause(ctx, time.Second)
		return errors.Join(err, d.lab.Do("resume", fmt.Sprint(host)))
	})
}

// stopManagers stops the managers on a host, and each of their replacements.
func stopManagers(d *database, host int) (repair func()) {
	return repeatFault(d, func(context.Context) error {
		return d.lab.Command(host, "sh", "-c", signalEach("STOP", managerPIDs)).Run()
	})
}

// repeatFault repeats a step, with short breaks, until the repair.
func repeatFault(d *database, step func(context.Context) error) (repair func()) {
	ctx, cancel := context.WithCancel(d.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for pause(ctx, 300*time.Millisecond) {
			if err := step(ctx); err != nil {
				d.t.Errorf("cannot continue the fault: %v", err)
				return
			}
		}
	})

	return func() {
		cancel()
		running.Wait()
	}
}

// signalEach returns a command that signals the processes that another command lists, and prints the PIDs of those that still exist.
// A member that is not running has the PID 0, which would signal the test's own process group.
func signalEach(signal, list string) string {
	return fmt.Sprintf("for pid in $(%s); do if [ $pid -gt 0 ] && kill -%s $pid; then echo $pid; fi; done", list, signal)
}

// stopProcesses returns a fault that stops the processes that a command lists.
func stopProcesses(list string) func(*database, int) func() {
	return func(d *database, host int) func() {
		stopped := strings.Fields(d.must(host, signalEach("STOP", list)))
		d.t.Logf("h%d has stopped the processes %v", host, stopped)
		return func() { d.must(host, signalEach("CONT", "echo "+strings.Join(stopped, " "))) }
	}
}

// onMemberHosts returns a fault that strikes the hosts of all three members.
func onMemberHosts(strike func(*database, int) func()) func(*database, int) func() {
	return func(d *database, _ int) func() {
		var repairs []func()
		for host := 1; host < consoleHost; host++ {
			repairs = append(repairs, strike(d, host))
		}

		return func() {
			for _, repair := range repairs {
				repair()
			}
		}
	}
}

// pauseWriter leaves the database idle until the host is repaired.
func (a *adminTask) pauseWriter(context.Context) error {
	a.writing.Lock()
	a.later(func(context.Context) error {
		a.writing.Unlock()
		return nil
	})
	return nil
}

// occupyPrimary runs statements that take hangTime.
func (a *adminTask) occupyPrimary(ctx context.Context) error {
	return a.on(ctx, a.primary, strings.ReplaceAll(a.engine.longWork, "SECONDS", fmt.Sprint(hangTime.Seconds())))
}

// blockCommits holds the last lock of a MariaDB backup, under which statements still run.
func (a *adminTask) blockCommits(ctx context.Context) error {
	return a.on(ctx, a.primary, fmt.Sprintf("BACKUP STAGE START; BACKUP STAGE BLOCK_COMMIT; DO SLEEP(%v); BACKUP STAGE END;", hangTime.Seconds()))
}

// checkpointSlowly first changes enough buffers to keep the checkpoint busy.
func (a *adminTask) checkpointSlowly(ctx context.Context) error {
	if err := a.loadInBulk(ctx); err != nil {
		return err
	}
	return a.occupyPrimary(ctx)
}

func (a *adminTask) restartReplica(ctx context.Context) error {
	return a.supctl(ctx, "restart "+a.replica.Metadata.Name+" --wait")
}
