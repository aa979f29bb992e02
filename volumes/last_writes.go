package volumes

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// A copy takes time. One that overlaps a stop can read a file before its last write, and the claim after its mark. So the mark
// also lists what was written last. A copied file has the time of the content that was read, or the time of copying.

const (
	lastWritesLevels = 4 // reaches pgdata/base/OID/FILE
	maxLastWrites    = 256
)

// lastWrites has the modification times of a volume's newest files and directories, by pathKey, in milliseconds since 1970.
type lastWrites map[string]int64

// modification is the last change of a file or a directory.
type modification struct {
	path string // below the volume's directory
	at   time.Time
}

// pathKey hides the name of a file, because every user may read the claim.
func pathKey(path string) string {
	sum := sha256.Sum256([]byte(path))
	return hex.EncodeToString(sum[:8])
}

// newestOf leaves out times in the future, which a correct copy need not have.
func newestOf(all []modification, now time.Time) lastWrites {
	past := slices.DeleteFunc(slices.Clone(all), func(m modification) bool { return m.at.After(now) })
	slices.SortFunc(past, func(a, b modification) int { return cmp.Or(b.at.Compare(a.at), strings.Compare(a.path, b.path)) })

	newest := lastWrites{}
	for _, m := range past[:min(len(past), maxLastWrites)] {
		newest[pathKey(m.path)] = m.at.UnixMilli()
	}
	return newest
}

// lacksWrite reports whether an entry of a copy is older than it was at the stop.
func (w lastWrites) lacksWrite(copied modification) bool {
	millis, isListed := w[pathKey(copied.path)]
	last := time.UnixMilli(millis)
	if copied.at.Nanosecond() == 0 { // tar and scp keep whole seconds
		last = last.Truncate(time.Second)
	}
	return isListed && copied.at.Before(last)
}

// modifications lists the data directory, and the files and directories near its top. A directory's time shows whether a file
// was created in it, so a file that was left out of a copy on purpose does not count.
func (p *Pool) modifications(volumeDir *folder) (all []modification, err error) {
	add := func(in *folder, name string, st *unix.Stat_t) error {
		if kind := st.Mode & unix.S_IFMT; kind == unix.S_IFREG || kind == unix.S_IFDIR {
			all = append(all, modification{strings.TrimPrefix(in.at(name), volumeDir.path+"/"), time.Unix(st.Mtim.Unix())})
		}
		return nil
	}

	var st unix.Stat_t
	if err := retryEINTR(func() error { return unix.Fstatat(volumeDir.fd(), dataName, &st, unix.AT_SYMLINK_NOFOLLOW) }); err != nil {
		return nil, ignoreMissing(failed("stat", volumeDir.at(dataName), err))
	}
	err = cmp.Or(add(volumeDir, dataName, &st), p.disk.skim(volumeDir, lastWritesLevels, add))
	return all, err
}

// markEnd makes a claim that of a run that has ended. The mark is worth having even without the last writes.
func (p *Pool) markEnd(volumeDir *folder, h *claimRecord) {
	all, err := p.modifications(volumeDir)
	if err != nil {
		p.log.Warn("cannot list the last writes to the volume, so a copy that overlaps this stop may go unnoticed", "err", err)
	}
	h.Ended, h.LastWrites = true, newestOf(all, time.Now())
}

// whyIncomplete explains which of its member's last writes a copy has missed, or returns "". The original is exempt, because
// an administrator may restore older files in it.
func (p *Pool) whyIncomplete(volumeDir *folder, h claimRecord) (string, error) {
	if len(h.LastWrites) == 0 || !h.isCopy(volumeDir) {
		return "", nil
	}
	all, err := p.modifications(volumeDir)
	stale := slices.IndexFunc(all, h.LastWrites.lacksWrite)
	if stale < 0 {
		return "", err
	}
	return olderCopy(volumeDir.path, all[stale].path+" was copied before the member's last write to it"), nil
}
