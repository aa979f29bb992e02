package volumes

import (
	"cmp"
	"errors"

	"golang.org/x/sys/unix"
)

// writeCheckName is the file in a class's pool that CheckWrites overwrites.
const writeCheckName = ".write-check"

// CheckWrites writes to the disk of a storage class, because reads of a hung or failed disk still succeed from the cache.
// It blocks while the disk hangs. Trouble reports both outcomes.
func (p *Pool) CheckWrites() {
	if p.class.name == "" { // a node whose data directory fails stops reporting
		return
	}
	base, err := p.base()
	if err != nil { // either the pool does not exist yet, or Trouble has the cause
		p.writeFailure.Store(nil)
		return
	}
	defer base.close()

	err = p.disk.overwriteByte(base, writeCheckName)
	if err == nil || errors.Is(err, ErrFull) { // a full disk works, and a release can free it
		p.writeFailure.Store(nil)
		return
	}

	why := p.class.unusable(ErrDisk, "a test write failed (%v). Check the kernel's log on the node. If the disk is writable there, restart supd", err)
	if p.writeFailure.Swap(new(why.Error())) == nil {
		p.log.Warn("the disk of a storage class does not accept writes", "err", err)
	}
}

// overwriteByte writes in place, so that the sync need not wait for the file system's journal on a busy disk.
func (d disk) overwriteByte(in *folder, name string) error {
	return d.do("write", in.at(name), func() error {
		fd, err := unix.Openat(in.fd(), name, unix.O_WRONLY|unix.O_CREAT|unix.O_DSYNC|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0o600)
		if err != nil {
			return err
		}
		_, err = unix.Write(fd, []byte{'\n'})
		return cmp.Or(err, unix.Close(fd))
	})
}
