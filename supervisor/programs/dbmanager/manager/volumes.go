package manager

import (
	"cmp"
	"context"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"supd/supervisor/sys/boottime"
	"supd/supervisor/sys/durable"
)

// A server answers queries, and overwrites its existing blocks, long after it has stopped accepting new rows. The status command
// therefore tests each volume for what a new row needs, before its first query.

const (
	// A volume is full below fullBelow, because servers extend their files by several megabytes at a time. It has clearly more
	// room from roomFrom. A small volume has proportionally lower limits.
	fullBelow = 8 << 20
	roomFrom  = 256 << 20
	// The same limits for inodes.
	fewestInodes, roomyInodes = 4, 100

	// allocationPeriod is the time between two allocations. Only they reveal a user's quota, or a disk that hangs.
	allocationPeriod = 3 * time.Second
	allocationSize   = 256 << 10
)

// judgeSpace returns what a volume lacks, or "", and whether it has little room.
func judgeSpace(s durable.Space) (lacks string, isLow bool) {
	hasInodeLimit := s.Inodes > 0
	switch {
	case s.Free < min(fullBelow, s.Total/32):
		return "blocks", true
	case hasInodeLimit && s.FreeInodes < fewestInodes:
		return "inodes", true
	}
	return "", s.Free < min(roomFrom, s.Total/10) || (hasInodeLimit && s.FreeInodes < roomyInodes)
}

// volumesOf returns the directories of the member's volumes by name, without its scratch directories.
func volumesOf(env Env) map[string]string {
	scratch := filepath.Dir(env.Get("SUP_VOLUME_SUPD_PROGRAM"))
	volumes := map[string]string{}
	for _, entry := range env {
		variable, dir, _ := strings.Cut(entry, "=")
		if name, found := strings.CutPrefix(variable, "SUP_VOLUME_"); found && filepath.Dir(dir) != scratch {
			volumes[strings.ToLower(strings.ReplaceAll(name, "_", "-"))] = dir
		}
	}
	return volumes
}

// volumeChecks is safe for concurrent use, because it must not wait for a serial command that hangs.
type volumeChecks struct {
	mu          sync.Mutex // guards allocations
	allocations map[string]*allocation
}

// report prints the checks of all volumes.
func (v *volumeChecks) report(ctx context.Context, call *Call) {
	volumes := volumesOf(call.Env)
	for _, name := range slices.Sorted(maps.Keys(volumes)) {
		var denied string
		var hangs bool
		if call.resident {
			denied, hangs = v.allocate(ctx, volumes[name])
		}
		if hangs {
			call.ReportHang("disk")
			continue
		}

		space, err := durable.SpaceOf(volumes[name])
		call.Tolerate(err, "cannot measure the volume "+name)
		lacks, isLow := judgeSpace(space)
		if lacks = cmp.Or(lacks, denied); lacks != "" {
			call.reportCheck("full", name+":"+lacks)
		} else if isLow {
			call.reportCheck("low", "true")
		}
	}
}

// allocation follows the calls of tryAllocation for one directory.
type allocation struct {
	attempt Background[string]
	began   Timer
	// lacks is the last result.
	lacks string
}

// allocate returns the last result for a directory, and begins the next attempt if that is due.
func (v *volumeChecks) allocate(ctx context.Context, dir string) (lacks string, hangs bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.allocations[dir] == nil {
		v.allocations[dir] = &allocation{}
	}
	a, now := v.allocations[dir], boottime.Now()

	if result, finished := a.attempt.Result(); finished {
		a.lacks = result
	}
	if !a.attempt.isBusy() && a.began.Due(now, allocationPeriod) {
		a.attempt.Start(ctx, stallLimit, func(context.Context) string { return tryAllocation(dir) })
	}
	return a.lacks, a.attempt.isBusy() && now-a.began.Since >= stallLimit
}
