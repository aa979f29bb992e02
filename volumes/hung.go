package volumes

import (
	"errors"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// No signal ends a system call that waits for a hung disk. The call outlasts its daemon, and takes effect when the disk
// recovers, so the next daemon must not use that disk before then. Linux keeps the old daemon's locks for just as long.

// hungName is the file in Options.Home that has those locks. Each covers the byte at a disk's device number, so that it does
// not apply to a replacement.
const hungName = "volumes.hung"

func deviceLock(device uint64) *unix.Flock_t {
	return &unix.Flock_t{Type: unix.F_WRLCK, Start: int64(device), Len: 1}
}

// HoldHung keeps other processes off the disks that have made no progress for the given time, until this process has ended.
func (ps *Pools) HoldHung(stalled time.Duration) (err error) {
	for _, p := range ps.all {
		if device := p.device.Load(); device != 0 && p.disk.activity.stalledFor(stalled) {
			err = errors.Join(err, p.hold(device))
		}
	}
	return err
}

func (p *Pool) hold(device uint64) error {
	path := filepath.Join(p.opts.Home, hungName)
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CREAT|unix.O_CLOEXEC, 0o600) // never closed
	if err != nil {
		return failed("open", path, err)
	}

	lock := deviceLock(device)
	lock.Type = unix.F_RDLCK // several classes may share the disk
	if err := unix.FcntlFlock(uintptr(fd), unix.F_OFD_SETLK, lock); err != nil {
		return failed("lock", path, err)
	}
	return nil
}

// admitDevice records the disk that a class is on, unless an earlier daemon still holds it.
func (p *Pool) admitDevice(device uint64) error {
	if p.class.name == "" || p.device.Load() == device {
		return nil
	}
	if err := p.checkNotHeld(device); err != nil {
		return err
	}
	p.device.Store(device)
	p.changes.Add(1)
	return nil
}

func (p *Pool) checkNotHeld(device uint64) error {
	path := filepath.Join(p.opts.Home, hungName)
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return ignoreMissing(failed("open", path, err))
	}
	defer unix.Close(fd)

	lock := deviceLock(device)
	if err := unix.FcntlFlock(uintptr(fd), unix.F_OFD_GETLK, lock); err != nil {
		return failed("check the locks of", path, err)
	}
	if lock.Type != unix.F_UNLCK {
		return p.notResponding()
	}
	return nil
}
