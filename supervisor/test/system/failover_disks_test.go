package system

import (
	"context"
	"errors"
	"fmt"
	"strings"
)

// The faults of this file make a database's own writes fail, mostly while supd's tests of the disk still pass.

const (
	failingSyncs = "fails the syncs of its logs for a moment"
	fillingDisk  = "has a disk that fills gradually"
)

// traceSyncs makes the servers' syncs of their open logs fail for five seconds, and prints those calls. A failing device would
// also end the file system's journal, and would therefore not recover.
const traceSyncs = `
	for pid in $(pgrep -x 'postgres|mariadbd|redis-server'); do
		logs=$(readlink /proc/$pid/fd/* | grep -E '/pg_wal/|/binlog\.[0-9]+$|\.aof$' | sed 's/^/-P /')
		[ -z "$logs" ] || timeout 5 strace -fqqy -p $pid $logs -e signal=none -e trace=fsync,fdatasync -e inject=fsync,fdatasync:error=EIO 2>&1 &
	done
	wait`

func failSyncs(d *database, host int) (repair func()) {
	calls := d.must(host, traceSyncs)
	d.t.Logf("h%d has failed %d syncs of WAL, %d of binary logs, and %d of append-only files",
		host, strings.Count(calls, "/pg_wal/"), strings.Count(calls, "/binlog."), strings.Count(calls, ".aof>"))
	return func() {}
}

// takeSpace leaves 64 MiB on the disk of poolDir at first, and then takes a third of the rest each second.
const takeSpace = `free=$(($(stat -f -c '%a * %S' ` + poolDir + `)))
	touch ` + poolFiller + `
	fallocate -o "$(stat -c %s ` + poolFiller + `)" -l $((free > 100 << 20 ? free - (64 << 20) : free / 3 + 4096)) ` + poolFiller + `
	sleep 0.7`

func fillGradually(d *database, host int) (repair func()) { return keepFilling(d, host, takeSpace) }

// keepFull also takes the space that becomes free during the fault. A few megabytes would let the primaries work again.
func keepFull(d *database, host int) (repair func()) {
	d.until("filled", host, fillPool)
	return keepFilling(d, host, fillPool+"; sleep 0.7")
}

// keepFilling repeats a command that extends poolFiller.
func keepFilling(d *database, host int, command string) (repair func()) {
	stop := repeatFault(d, func(context.Context) error {
		if output, err := d.lab.Command(host, "sh", "-c", command).CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, output)
		}
		return nil
	})
	return func() {
		stop()
		d.must(host, "rm -f "+poolFiller)
	}
}

func (f failoverFault) fillsDisk() bool { return f.name == fullDisk || f.name == fillingDisk }

// failingSyncsRound promises no failover, because a server may recover in place.
func (w *failoverWalk) failingSyncsRound() failoverRound {
	round := w.fatalRound(oneDiskHost, failingSyncs)
	round.promise = false
	return round
}

// traceNextLog makes the syncs of MariaDB's next binary log fail for ten seconds. It returns when strace has attached.
const traceNextLog = `pid=$(pgrep -x mariadbd)
	next=$(awk -F . 'END { printf "/var/lib/mysql/binlog.%06d", $NF + 1 }' /proc/$pid/cwd/binlog.index)
	timeout 10 strace -f -p $pid -P $next -e trace=fdatasync -e inject=fdatasync:error=EIO >/root/trace.$$ 2>&1 &
	timeout 10 sh -c "until grep -qs attached /root/trace.$$; do sleep 0.1; done"`

// failRotation makes the primary close its binary log, after which it acknowledges commits that no replica receives.
func (a *adminTask) failRotation(ctx context.Context) error {
	if err := a.sh(ctx, hostNumber(a.primary.Spec.Node), traceNextLog); err != nil {
		return err
	}
	if a.on(ctx, a.primary, "FLUSH LOCAL BINARY LOGS;") == nil {
		return errors.New("the rotation has succeeded")
	}
	return nil
}
