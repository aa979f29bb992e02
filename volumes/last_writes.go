package volumes

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/sys/xslices"
)

// A copy takes time. One that overlaps a stop can read a file before its last write, and the claim after its mark. So the mark
// also lists what was written last. A copied file has the time of the content that was read, or the time of copying.

const (
	lastWritesLevels = 4 // reaches pgdata/base/OID/FILE
	maxLastWrites    = 256
)

// lastWrites describes the top of a volume at the end of a run.
type lastWrites struct {
	// Newest has the modification times of the newest files and directories, by pathKey, in milliseconds since 1970.
	Newest map[string]int64 `json:"newest"`
	Bytes  int64            `json:"bytes"`
}

// modification is the last change of a file or a directory.
type modification struct {
	path string // below the volume's directory
	at   time.Time
	size int64 // 0 for a directory, whose size depends on the file system
}

// pathKey hides the name of a file, because every user may read the claim.
func pathKey(path string) string {
	sum := sha256.Sum256([]byte(path))
	return hex.EncodeToString(sum[:8])
}

// lastWritesOf leaves out times in the future, which a correct copy need not have.
func lastWritesOf(all []modification, now time.Time) *lastWrites {
	past := slices.DeleteFunc(slices.Clone(all), func(m modification) bool { return m.at.After(now) })
	slices.SortFunc(past, func(a, b modification) int { return cmp.Or(b.at.Compare(a.at), strings.Compare(a.path, b.path)) })

	newest := map[string]int64{}
	for _, m := range past[:min(len(past), maxLastWrites)] {
		newest[pathKey(m.path)] = m.at.UnixMilli()
	}
	return &lastWrites{Newest: newest, Bytes: totalSize(all)}
}

func totalSize(all []modification) (bytes int64) {
	for _, m := range all {
		bytes += m.size
	}
	return bytes
}

// lacksWrite reports whether an entry of a copy is older than it was at the stop.
func (w lastWrites) lacksWrite(copied modification) bool {
	millis, isListed := w.Newest[pathKey(copied.path)]
	last := time.UnixMilli(millis)
	if copied.at.Nanosecond() == 0 { // tar and scp keep whole seconds
		last = last.Truncate(time.Second)
	}
	return isListed && copied.at.Before(last)
}

// isUnfinished reports whether the copying of a directory that was created at born has been interrupted. A smaller copy may
// also leave out files on purpose. But a tool that finishes gives each entry its old time back.
func (w lastWrites) isUnfinished(copied []modification, born time.Time) bool {
	var lastWrite int64
	for _, millis := range w.Newest {
		lastWrite = max(lastWrite, millis)
	}
	hasTimeOfCopying := func(m modification) bool { return !m.at.Before(born) && m.at.UnixMilli() > lastWrite }
	return totalSize(copied) < w.Bytes && slices.ContainsFunc(copied, hasTimeOfCopying)
}

// modifications lists the data directory, and the files and directories near its top.
func (p *Pool) modifications(volumeDir *folder) (all []modification, err error) {
	add := func(in *folder, name string, st *unix.Stat_t) error {
		path, at := strings.TrimPrefix(in.at(name), volumeDir.path+"/"), time.Unix(st.Mtim.Unix())
		switch st.Mode & unix.S_IFMT {
		case unix.S_IFREG:
			all = append(all, modification{path: path, at: at, size: st.Size})
		case unix.S_IFDIR:
			all = append(all, modification{path: path, at: at})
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
	h.Ended, h.LastWrites = true, lastWritesOf(all, time.Now())
}

// whyIncomplete explains which of its member's last writes a copy has missed, or returns "". The original is exempt, because
// an administrator may restore older files in it.
func (p *Pool) whyIncomplete(volumeDir *folder, h claimRecord) (string, error) {
	if h.LastWrites == nil || !h.isCopy(volumeDir) {
		return "", nil
	}
	copied, err := p.modifications(volumeDir)
	if err != nil {
		return "", err
	}

	if stale, found := xslices.Find(copied, h.LastWrites.lacksWrite); found {
		return olderCopy(volumeDir.path, stale.path+" was copied before the member's last write to it"), nil
	}
	if h.LastWrites.isUnfinished(copied, time.Unix(0, birthOf(volumeDir))) {
		const format = "%s seems to be an unfinished copy of the member's data: it has %d bytes, but the member left %d. "
		return fmt.Sprintf(format, volumeDir.path, totalSize(copied), h.LastWrites.Bytes) + putBack, nil
	}
	return "", nil
}
