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
	Newest map[string]lastWrite `json:"newest"` // files and directories, by pathKey
	Bytes  int64                `json:"bytes"`
}

type lastWrite struct {
	Millis int64 `json:"at"` // since 1970
	Size   int64 `json:"size,omitempty"`
}

// modification is the last change of a file or a directory.
type modification struct {
	path string // below the volume's directory
	at   time.Time
	size int64 // 0 for a directory, whose size depends on the file system
	// isLastChange means that nothing has set the time afterward, as a tool does when it has finished copying the entry.
	isLastChange bool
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

	newest := map[string]lastWrite{}
	for _, m := range past[:min(len(past), maxLastWrites)] {
		newest[pathKey(m.path)] = lastWrite{Millis: m.at.UnixMilli(), Size: m.size}
	}
	return &lastWrites{Newest: newest, Bytes: totalSize(all)}
}

func totalSize(all []modification) (bytes int64) {
	for _, m := range all {
		bytes += m.size
	}
	return bytes
}

// lacksWrite reports whether an entry of a copy is older than it was at the stop, or as old but shorter.
func (w lastWrites) lacksWrite(copied modification) bool {
	last, isListed := w.Newest[pathKey(copied.path)]
	if copied.at.Nanosecond() == 0 { // tar and scp keep whole seconds
		last.Millis -= last.Millis % 1000
	}
	isOlder := copied.at.UnixMilli() < last.Millis
	isCutShort := copied.at.UnixMilli() == last.Millis && copied.size < last.Size // tar continues on a full disk
	return isListed && (isOlder || isCutShort)
}

// isUnfinished reports whether copying has been interrupted. A smaller copy may also leave out files on purpose, but then
// all of its entries have got their old times back.
func (w lastWrites) isUnfinished(copied []modification) bool {
	return totalSize(copied) < w.Bytes && slices.ContainsFunc(copied, func(m modification) bool { return m.isLastChange })
}

// modifications lists the data directory, and the files and directories near its top.
func (p *Pool) modifications(volumeDir *folder) (all []modification, err error) {
	add := func(in *folder, name string, st *unix.Stat_t) error {
		m := modification{
			path:         strings.TrimPrefix(in.at(name), volumeDir.path+"/"),
			at:           time.Unix(st.Mtim.Unix()),
			isLastChange: st.Mtim == st.Ctim,
		}
		switch st.Mode & unix.S_IFMT {
		case unix.S_IFREG:
			m.size = st.Size
			all = append(all, m)
		case unix.S_IFDIR:
			all = append(all, m)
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
		return olderCopy(volumeDir.path, stale.path+" lacks the member's last write to it"), nil
	}
	if h.LastWrites.isUnfinished(copied) {
		const format = "%s seems to be an unfinished copy of the member's data: it has %d bytes, but the member left %d. "
		return fmt.Sprintf(format, volumeDir.path, totalSize(copied), h.LastWrites.Bytes) + putBack, nil
	}
	return "", nil
}
