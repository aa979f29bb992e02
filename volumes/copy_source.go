package volumes

import (
	"context"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// Source describes a volume that is about to be copied.
type Source struct {
	Dir
	// UID and GID own the data directory. Users and Groups are the other owners and groups of the files.
	UID, GID      uint32
	Users, Groups []uint32
	// Bytes is the disk space that the data uses. Length is the total length of its files, including holes.
	Bytes, Length int64
	// SkipLostFound means that the data directory is a mount point with an empty lost+found, which is not the member's.
	SkipLostFound bool
	// Foreign are the files of other owners, and Special the devices.
	Foreign, Special Paths
	// SetID are the setuid and setgid files.
	SetID Paths
	// Links are the symbolic links that may lead out of the data directory, and Mounts the mount points in it.
	Links, Mounts []string
	// LinkFiles are the regular files that serve as links, with their absolute targets.
	LinkFiles []LinkFile
	// Processes are the names in the volume directory's lock files.
	Processes []string
	// WhyUntracked is a clause that says why the source cannot have a Baseline, or "".
	WhyUntracked string

	// hidesExchanges means that RENAME_EXCHANGE may change only the stamps of the parents of the two entries.
	hidesExchanges bool
	// See Allocations.
	dense  []Allocation
	sparse []string
}

// LinkFile is an InnoDB link (.isl), which MariaDB creates for a table with a DATA DIRECTORY. Path is below the data directory.
type LinkFile struct{ Path, Target string }

// Paths counts files, and holds the first few of their paths below the data directory.
type Paths struct {
	Count int
	First []string
}

func (p *Paths) add(path string) {
	const most = 3
	p.Count++
	if p.Count <= most {
		p.First = append(p.First, path)
	}
}

// Inspect walks through a volume that is to be copied. It measures the data, and lists what a copy would miss or could not reproduce,
// such as files of other owners, devices, mount points and links that lead outside. The caller can then refuse the copy instead of
// producing an incomplete one. If ctx ends first, Inspect returns what it has seen with ctx's error. An abandoned volume directory is
// refused unless c.Revived is set.
func (p *Pool) Inspect(ctx context.Context, c Claim) (Source, error) {
	return p.inspect(ctx, c, func(string, *unix.Stat_t) {})
}

// inspect implements Inspect, which measures a volume and lists what a copy would miss or could not reproduce. It also calls list for
// each directory and for each name of a regular file, so that a move can collect their stamps in the same walk.
func (p *Pool) inspect(ctx context.Context, c Claim, list func(path string, st *unix.Stat_t)) (s Source, err error) {
	defer setOp("read volume "+c.Name, &err)
	// The volume is locked only while its data directory is opened, because the walk can take long.
	var data *folder
	var ownDisk bool
	err = p.withSource(c, func(volumeDir *folder, v place) error {
		names, err := volumeDir.all()
		if err != nil {
			return err
		}
		for _, name := range names {
			if process, ok := strings.CutPrefix(name, lockStart); ok {
				s.Processes = append(s.Processes, process)
			}
		}

		m, err := p.dataMount(volumeDir)
		if err != nil {
			return err
		}
		s.Dir, ownDisk = v.where(), m.own != nil
		data, err = p.disk.open(volumeDir, dataName)
		return err
	})
	if err != nil {
		return s, err
	}
	defer data.close()

	st, err := data.stat()
	if err != nil {
		return s, err
	}
	s.UID, s.GID = st.Uid, st.Gid
	list(".", &st)

	var files fileCount
	listFile := func(path string, st *unix.Stat_t) {
		files.add(stampOf(st))
		list(path, st)
	}

	m := meter{disk: p.disk, seen: map[uint64]bool{}}
	m.visit = func(in *folder, name string, entry *entryStat) {
		st := &entry.Stat_t

		// The empty lost+found of the volume's own disk is not the member's data, and its owner would count as foreign.
		diskLostFound := ownDisk && in == data && name == lostFound
		if diskLostFound && st.Uid != s.UID && p.isEmptyDir(in, name) {
			s.SkipLostFound = true
			return
		}
		path := s.below(in.at(name))
		s.note(path, st)
		switch kind := st.Mode & unix.S_IFMT; {
		case kind == unix.S_IFDIR:
			list(path, st)
		case kind == unix.S_IFLNK && mayLeadOut(in, name):
			s.Links = append(s.Links, path)
		case kind == unix.S_IFREG && entry.mounted:
			s.Mounts = append(s.Mounts, path)
		case kind == unix.S_IFREG:
			listFile(path, st)
			s.noteAllocation(path, st)
			if target := p.linkFileTarget(in, name, st); target != "" {
				s.LinkFiles = append(s.LinkFiles, LinkFile{Path: path, Target: target})
			}
		}
	}
	m.alias = func(in *folder, name string, st *entryStat) {
		if st.Mode&unix.S_IFMT == unix.S_IFREG {
			listFile(s.below(in.at(name)), &st.Stat_t)
		}
	}
	m.skipped = func(mountPoint string) { s.Mounts = append(s.Mounts, s.below(mountPoint)) }

	if m.mount, err = mountOf(data); err != nil {
		return s, err
	}
	var fileSystem unix.Statfs_t
	if err := retryEINTR(func() error { return unix.Fstatfs(data.fd(), &fileSystem) }); err != nil {
		return s, failed("statfs", data.path, err)
	}
	s.hidesExchanges = fileSystem.Type == unix.XFS_SUPER_MAGIC

	err = m.add(ctx, data, 0)
	s.Bytes = m.bytes
	s.WhyUntracked = whyUntracked(&fileSystem, files)
	return s, err
}

// mayLeadOut reports whether a symbolic link may point outside the volume, at data that a copy would leave behind. That is possible if
// its target is absolute or contains "..", and is assumed if the link cannot be read. Any other link could lead outside only through a
// second link, which is checked separately.
func mayLeadOut(in *folder, name string) bool {
	var buffer [unix.PathMax]byte
	n, err := unix.Readlinkat(in.fd(), name, buffer[:])
	if err != nil {
		return true
	}
	target := string(buffer[:n])
	return filepath.IsAbs(target) || strings.Contains(target, "..")
}

// linkFileTarget returns the absolute path in an InnoDB link file (.isl), or "" for any other file. MariaDB uses such a file like a
// symbolic link, for a table that is stored elsewhere, so a copy of the volume could leave that table behind.
func (p *Pool) linkFileTarget(in *folder, name string, st *unix.Stat_t) string {
	if filepath.Ext(name) != ".isl" || st.Size >= unix.PathMax {
		return ""
	}
	content, err := p.readEntry(in, name, st)
	target := strings.TrimRight(string(content), "\r\n")
	if err != nil || !filepath.IsAbs(target) || strings.Contains(target, "\x00") { // an unreadable file fails the copy itself
		return ""
	}
	return target
}

const lostFound = "lost+found"

func (p *Pool) isEmptyDir(in *folder, name string) bool {
	dir, err := p.disk.open(in, name)
	if err != nil {
		return false
	}
	defer dir.close()
	names, err := dir.names()
	return err == nil && len(names) == 0
}

// note adds one entry to the description of a source. A copy is usually made by a tool that runs as the volume's owner, so note records
// what that tool could not reproduce: devices, and files of other owners. It also records setuid and setgid files, and the users and groups
// that the copy needs.
//
// The keeper creates mount points that belong to root, as readable directories or empty files. Those do not count as another owner's,
// because they have no content and their copies may belong to the volume's owner.
func (s *Source) note(path string, st *unix.Stat_t) {
	kind := st.Mode & unix.S_IFMT
	if kind == unix.S_IFREG {
		s.Length += st.Size
	}
	if kind == unix.S_IFREG && st.Mode&(unix.S_ISUID|unix.S_ISGID) != 0 {
		s.SetID.add(path)
	}

	readableDir := kind == unix.S_IFDIR && st.Mode&0o005 == 0o005
	readableEmptyFile := kind == unix.S_IFREG && st.Size == 0 && st.Mode&0o004 != 0
	mountPoint := st.Uid == 0 && (readableDir || readableEmptyFile)
	switch {
	case kind == unix.S_IFBLK || kind == unix.S_IFCHR:
		s.Special.add(path)
	case st.Uid != s.UID && mountPoint:
		return
	case st.Uid != s.UID:
		s.Foreign.add(path)
		if !slices.Contains(s.Users, st.Uid) {
			s.Users = append(s.Users, st.Uid)
		}
	}
	if st.Gid != s.GID && !slices.Contains(s.Groups, st.Gid) {
		s.Groups = append(s.Groups, st.Gid)
	}
}

// below makes a path relative to the data directory.
func (d Dir) below(path string) string {
	return strings.TrimPrefix(path, d.Data+string(filepath.Separator))
}

// History is what a copy inherits from its source's volume directory. The fields are as in the claim file, Pool.Files and Pool.Paths.
type History struct {
	Epoch  uint64            `json:"epoch"`
	Once   []string          `json:"once,omitempty"`
	Fresh  bool              `json:"fresh,omitempty"`
	Beside []string          `json:"beside,omitempty"`
	Files  map[string]string `json:"files,omitempty"`
	Role   Role              `json:"role,omitzero"`
	Paths  []string          `json:"paths,omitempty"`
}

// History reads the records that a copy of the volume inherits, such as the completed once steps. Without them, the member would treat
// the copy as a new volume. c.Revived is as for Inspect.
func (p *Pool) History(c Claim) (h History, err error) {
	defer setOp("read the claim file of volume "+c.Name, &err)
	err = p.withSource(c, func(volumeDir *folder, v place) error {
		if err := p.adopt(volumeDir, v); err != nil { // another cluster's epochs must not be inherited
			return err
		}

		r, err := p.disk.readClaim(volumeDir, c.UID)
		if err != nil {
			return err
		}
		paths, err := p.inheritedPaths(volumeDir)
		if err != nil {
			return err
		}

		var w written
		err = p.disk.readRecord(volumeDir, filesName, &w)
		h = History{Epoch: r.Epoch, Once: r.Once, Fresh: r.Fresh, Beside: r.Beside, Role: r.Role, Files: w.Files, Paths: paths}
		return ignoreMissing(err)
	})
	return h, err
}

// withSource calls f with a volume that is fit to be copied. It applies the checks of a start, and so refuses an unfinished or outdated
// copy, and a mount point whose disk is missing. A copy of any of those would pass for the member's complete data. An abandoned volume
// is refused unless c.Revived is set.
func (p *Pool) withSource(c Claim, f func(*folder, place) error) error {
	return p.withLocked(c, func(volumeDir *folder, v place) error {
		if err := notIncomplete(volumeDir); err != nil {
			return err
		}
		if !c.Revived {
			if err := p.notAbandoned(volumeDir); err != nil {
				return err
			}
		}
		if _, err := p.disk.readClaim(volumeDir, c.UID); err != nil { // checkData would let an unreadable claim file pass
			return err
		}
		if err := p.checkData(volumeDir, v); err != nil {
			return err
		}
		return f(volumeDir, v)
	})
}

// HasOwnDisk reports whether a separate file system is mounted at a volume's data directory, or was at the last start. A second
// directory on the same node would not be on that disk, so callers refuse to replace such a volume with one.
func (p *Pool) HasOwnDisk(c Claim) (own bool, err error) {
	defer setOp("check the disk of volume "+c.Name, &err)
	volumeDir, err := p.openUnlocked(c)
	if err != nil {
		return false, ignoreMissing(err)
	}
	defer volumeDir.close()
	if h, err := p.disk.readClaim(volumeDir, c.UID); err == nil && h.Mount != nil {
		return true, nil
	}
	m, err := p.dataMount(volumeDir)
	return m.own != nil, ignoreMissing(err)
}
