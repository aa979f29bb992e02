package volumes

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Where returns the paths that c's volume has when it is in place. It touches no disk.
func (p *Pool) Where(c Claim) (dir Dir, err error) {
	defer setOp("find volume "+c.Name, &err)
	v, err := p.place(c)
	if err != nil {
		return Dir{}, err
	}
	return v.where(), nil
}

func (v place) where() Dir { return Dir{VolumeDir: v.path, Data: filepath.Join(v.path, dataName)} }

// Lock is the path of a process's lock file.
func (d Dir) Lock(process string) string { return filepath.Join(d.VolumeDir, lockStart+process) }

// RestoreTest is the path of the directory beside the data in which a member can test a restore.
func (d Dir) RestoreTest() string { return filepath.Join(d.VolumeDir, "restore-test") }

// Ensure prepares a volume for its member's start. It checks an existing directory, and refuses one that is abandoned, incomplete,
// outdated or lacks its disk. It creates the directory only if the volume is new, which means that c.Made is false.
//
// A volume that once existed is never recreated. Most likely its disk is not mounted, and an empty replacement would hide that and
// start the member without its data. A new volume has a temporary name until it is complete, and is durable when Ensure returns.
func (p *Pool) Ensure(ctx context.Context, c Claim) (dir Dir, err error) {
	defer setOp("prepare volume "+c.Name, &err)
	v, err := p.place(c)
	if err != nil {
		return Dir{}, err
	}
	defer p.lock(v.key())()
	if err := ctx.Err(); err != nil {
		return Dir{}, err
	}

	volumeDir, err := p.inPlace(v)
	switch {
	case err == nil:
		defer volumeDir.close()
		if err := p.revive(volumeDir, c); err != nil {
			return Dir{}, err
		}
		if err := p.notAbandoned(volumeDir); err != nil {
			return Dir{}, err
		}
		if err := p.adopt(volumeDir, v); err != nil {
			return Dir{}, err
		}
		if err := p.checkComplete(volumeDir, v); err != nil {
			return Dir{}, err
		}
		return v.where(), p.checkData(volumeDir, v)
	case !isMissing(err):
		return Dir{}, err
	case c.Made:
		return Dir{}, p.missing(v)
	}

	// The volume is new, unless its data is in the trash or in an unfinished import.
	if err := p.notInTrash(v); err != nil {
		return Dir{}, err
	}
	if err := p.notImporting(v); err != nil {
		return Dir{}, err
	}
	if err := p.create(v, nil); err != nil {
		return Dir{}, err
	}
	p.log.Info("created volume", "namespace", c.Namespace, "volume", c.Name, "path", v.path)
	return v.where(), nil
}

// checkComplete refuses an existing volume directory whose data directory is missing, because recreating that would hide the loss of
// data. If the log does not show the volume as created yet, the directory may have been renamed into place just before a crash, without
// the final sync. checkComplete then makes it durable.
func (p *Pool) checkComplete(volumeDir *folder, v place) error {
	data, err := p.disk.open(volumeDir, dataName)
	if isMissing(err) {
		return refuse(ErrMissing, volumeDir.path, volumeDir.at(dataName)+" is missing. To avoid hiding data loss, supd does not recreate it")
	}
	if err != nil {
		return err
	}
	data.close()
	if v.claim.Made {
		return nil
	}
	return p.syncInPlace(v)
}

// syncInPlace makes the name of a volume directory durable.
func (p *Pool) syncInPlace(v place) error {
	if err := p.syncParents(); err != nil {
		return err
	}
	base, ns, err := p.namespace(v)
	if err != nil {
		return err
	}
	defer base.close()
	defer ns.close()
	return p.disk.sync(ns)
}

// missing returns the error for a volume that was created earlier, but whose directory is not at its path. supd does not recreate it,
// because that would hide the loss of its data. The error names the trash if the directory is there, and otherwise suggests checking
// the disk.
func (p *Pool) missing(v place) error {
	if err := p.notInTrash(v); err != nil {
		return err
	}
	return refuse(ErrMissing, v.path, v.path+" was created earlier but is now missing. To avoid hiding data loss, supd does not recreate it. "+
		"Check that the disk is mounted")
}

// notInTrash fails with ErrMissing if the volume's directory is in the trash or is being deleted from it. Callers use it to explain a
// missing volume, and to avoid creating an empty directory for a volume whose data still exists.
func (p *Pool) notInTrash(v place) error {
	t, err := p.trash(v, false)
	if err != nil {
		return ignoreMissing(err)
	}
	defer t.close()
	for _, at := range []struct {
		in   *folder
		name string
	}{{t.namespace, v.dir}, {t.gone, v.gone()}} {
		if at.in == nil {
			continue
		}
		var st unix.Stat_t
		if unix.Fstatat(at.in.fd(), at.name, &st, unix.AT_SYMLINK_NOFOLLOW) == nil {
			return refuse(ErrMissing, at.in.at(at.name), v.path+" was moved to the trash ("+at.in.at(at.name)+")")
		}
	}
	return nil
}

// namespace opens or creates the directory that holds the volume directories of a namespace.
func (p *Pool) namespace(v place) (base, ns *folder, err error) {
	if base, err = p.reach(createPool); err != nil {
		return nil, nil, err
	}

	ns, err = p.disk.openOrMake(base, v.claim.Namespace, 0o711)
	if err == nil {
		if err = p.checkOwner(ns); err != nil {
			ns.close()
		}
	}
	if err != nil {
		base.close()
		return nil, nil, err
	}
	return base, ns, nil
}

// makeParent creates the directory that holds the pool. For a storage class, it creates only supd's subdirectory, and never the
// configured directory. If that is missing, the class's disk is probably not mounted, and the volumes would end up on the wrong disk.
func (p *Pool) makeParent(parent string) error {
	if p.class.name == "" {
		return p.disk.do("create directory", parent, func() error { return os.MkdirAll(parent, 0o711) })
	}

	root, err := p.openRoot()
	if err != nil {
		return err
	}
	defer root.close()
	own, err := p.disk.openOrMake(root, ClassSubdir, 0o711)
	if err == nil {
		own.close()
	}
	return err
}

// openRoot opens the configured directory that the pool is in.
func (p *Pool) openRoot() (*folder, error) {
	return p.disk.openBase(resolved(cmp.Or(p.class.dir, filepath.Dir(p.opts.Dir))))
}

// makeBase creates the pool's directory, and any missing parents that supd may create. The next syncParents makes them durable.
func (p *Pool) makeBase() error {
	parent := filepath.Dir(p.opts.Dir)
	if err := p.makeParent(parent); err != nil {
		return err
	}

	// The operator chooses the path to the pool, and it may contain symbolic links.
	real, err := filepath.EvalSymlinks(parent)
	if err != nil {
		return failed("open", parent, err)
	}
	in, err := p.disk.openBase(real)
	if err != nil {
		return err
	}
	defer in.close()

	b, err := p.disk.openOrMake(in, filepath.Base(p.opts.Dir), 0o711)
	if err != nil {
		return err
	}
	b.close()

	p.mu.Lock()
	p.parentsSynced = false
	p.mu.Unlock()
	return nil
}

// syncParents syncs every directory above the pool, once in the life of the Pool. The process that created them may have been killed
// before syncing, and a power failure would then lose the whole pool with its volumes.
func (p *Pool) syncParents() error {
	p.mu.Lock()
	done := p.parentsSynced
	p.mu.Unlock()
	if done {
		return nil
	}

	at, err := filepath.EvalSymlinks(p.opts.Dir)
	if err != nil {
		return failed("open", p.opts.Dir, err)
	}
	for at != "/" {
		at = filepath.Dir(at)
		dir, err := p.disk.openBase(at)
		if errors.Is(err, unix.EACCES) {
			continue // the daemon cannot have created anything there
		}
		if err != nil {
			return err
		}
		err = p.disk.sync(dir)
		dir.close()
		if err != nil {
			return err
		}
	}

	p.mu.Lock()
	p.parentsSynced = true
	p.mu.Unlock()
	return nil
}

// create builds a new volume directory under a temporary name, and renames it only when it is complete and durable. A crash therefore
// never leaves a partial directory that could be mistaken for a volume. mark may be nil, or adds files before the rename.
func (p *Pool) create(v place, mark func(*folder, Claim) error) (err error) {
	base, ns, err := p.namespace(v)
	if err != nil {
		return err
	}
	defer base.close()
	defer ns.close()

	if err := p.syncParents(); err != nil {
		return err
	}
	if err := p.discardHalf(ns, v.temp()); err != nil {
		return err
	}

	if err := p.fill(ns, v, mark); err != nil {
		return errors.Join(err, p.discardHalf(ns, v.temp()))
	}
	if err := p.disk.rename(ns, v.temp(), ns, v.dir); err != nil {
		return errors.Join(err, p.discardHalf(ns, v.temp()))
	}
	return p.disk.sync(ns)
}

// fill creates a volume directory under its temporary name, with an empty data directory, a claim file and a marker.
func (p *Pool) fill(ns *folder, v place, mark func(*folder, Claim) error) error {
	if err := p.disk.mkdir(ns, v.temp(), 0o700); err != nil {
		return err
	}
	volumeDir, err := p.disk.open(ns, v.temp())
	if err != nil {
		return err
	}
	defer volumeDir.close()

	if err := p.makeData(volumeDir, v.claim); err != nil {
		return err
	}
	if err := p.disk.writeRecord(volumeDir, claimName, claimRecord{Version: recordVersion, UID: v.claim.UID, Fresh: true}); err != nil {
		return err
	}
	if mark != nil {
		if err := mark(volumeDir, v.claim); err != nil {
			return err
		}
	}
	if err := p.disk.writeRecord(volumeDir, markName, v.marker); err != nil {
		return err
	}

	if err := p.disk.chmod(volumeDir, 0o711); err != nil {
		return err
	}
	return p.disk.sync(volumeDir)
}

// makeData creates a volume's empty data directory, with the owner and the mode that c specifies. They are set only here, so later
// changes by the member or an administrator are preserved.
func (p *Pool) makeData(volumeDir *folder, c Claim) error {
	if err := p.disk.mkdir(volumeDir, dataName, 0o700); err != nil {
		return err
	}
	data, err := p.disk.open(volumeDir, dataName)
	if err != nil {
		return err
	}
	defer data.close()
	if c.HasOwner && (c.OwnerUID != p.euid || c.OwnerGID != os.Getegid()) {
		if err := p.disk.chown(data, c.OwnerUID, c.OwnerGID); err != nil {
			return err
		}
	}
	if err := p.disk.chmod(data, dataMode(c.Mode)); err != nil {
		return err
	}
	return p.disk.sync(data)
}

// dataMode converts m to the kernel's mode bits.
func dataMode(m os.FileMode) uint32 {
	if m == 0 {
		return 0o700
	}
	mode := uint32(m.Perm())
	for _, b := range []struct {
		has  os.FileMode
		mode uint32
	}{{os.ModeSetuid, unix.S_ISUID}, {os.ModeSetgid, unix.S_ISGID}, {os.ModeSticky, unix.S_ISVTX}} {
		if m&b.has != 0 {
			mode |= b.mode
		}
	}
	return mode
}

// discardHalf removes a volume directory whose creation was interrupted. No member can have used it, so its data directory should be
// empty. To rule out deleting data by mistake, discardHalf removes only supd's own files, and fails if anything else is there.
func (p *Pool) discardHalf(ns *folder, name string) error {
	volumeDir, err := p.disk.open(ns, name)
	if err != nil {
		return ignoreMissing(err)
	}
	defer volumeDir.close()
	for _, f := range []string{markName, claimName, abandonName, incompleteName} {
		if err := errors.Join(p.disk.discard(volumeDir, f), p.disk.discard(volumeDir, "."+f+".tmp")); err != nil {
			return err
		}
	}
	if err := p.disk.rmdir(volumeDir, dataName); err != nil && !isMissing(err) {
		return err
	}
	return p.disk.rmdir(ns, name)
}
