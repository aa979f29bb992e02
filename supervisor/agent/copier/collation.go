package copier

import (
	"context"
	"os/exec"
	"strings"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/storage"
)

// The C library defines the order in which PostgreSQL's indexes store text, and another version can define another order. The source of
// a move therefore reports the version that its databases depend on, and the destination the version that it has.

// libcTimeout bounds the question for the version of the C library.
const libcTimeout = 2 * time.Second

// sortingLibc returns the version of this host's C library on which the indexes of m depend, or "". A pulled image takes its
// library along.
func (c *Copier) sortingLibc(v *state.View, m *state.Member) (string, error) {
	rd := c.lastRenderer(v, m)
	if rd.Part.Template == nil || rd.Part.Template.PullsImages() {
		return "", nil
	}
	return storage.SortingLibc(rd)
}

// hostLibc returns the version of this host's glibc, or "" if it is unknown, as on a host with another C library.
func (c *Copier) hostLibc(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, libcTimeout)
	defer cancel()

	out, err := exec.CommandContext(ctx, "getconf", "GNU_LIBC_VERSION").Output()
	if err != nil {
		c.opts.Logger.Warn("cannot determine the version of the C library, so a move to this node does not compare it", "err", err)
		return ""
	}
	return strings.TrimPrefix(strings.TrimSpace(string(out)), "glibc ")
}
