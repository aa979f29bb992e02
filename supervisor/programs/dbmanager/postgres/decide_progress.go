package postgres

import (
	"strconv"
	"strings"
	"time"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/xslices"
)

// replyLimit is longer than the wal_sender_timeout of the members. Only a sender that hangs keeps a silent replica for that long.
const replyLimit = 7 * time.Second

// replyWatch holds when each reply of a replica was first seen. A reply has the replica's own time, so only its change counts.
type replyWatch map[string]time.Duration

// answering takes the senders' last replies as IDENTITY@TIME, and returns the identities that have a recent one.
func (w *replyWatch) answering(replies []string, now time.Duration) (identities []string) {
	current := replyWatch{}
	for _, reply := range replies {
		seenAt, isKnown := (*w)[reply]
		if !isKnown {
			seenAt = now
		}
		current[reply] = seenAt

		if identity, _, _ := strings.Cut(reply, "@"); now-seenAt < replyLimit {
			identities = xslices.AppendNew(identities, identity)
		}
	}
	*w = current
	return identities
}

// replayLimit is how long the startup process may ignore new WAL.
const replayLimit = 20 * time.Second

// replayStall follows a startup process that has no reason to wait. Only that process can stop the receiver for an election.
type replayStall struct {
	unchanged manager.Timer
	// flushed is how much WAL had arrived when the stall began. It may end with an incomplete record.
	flushed int64
}

// hungPart returns the process of a replica that has stopped making progress, or "".
func (s *replayStall) hungPart(seen replicaFacts, now time.Duration) string {
	if seen.receiverIsOverdue {
		return "receiver"
	}

	stalledAt := ""
	if seen.streaming && seen.awaitsWAL && seen.position < seen.flushed {
		stalledAt = strconv.FormatInt(seen.position, 10)
	}
	if stalledAt != s.unchanged.Value {
		s.flushed = seen.flushed
	}
	if s.unchanged.Lasted(stalledAt, now, replayLimit) && seen.flushed > s.flushed {
		return "replay"
	}
	return ""
}
