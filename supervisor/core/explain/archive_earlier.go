package explain

import (
	"slices"
	"strconv"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

func lostAt(l spec.EarlierLineage) time.Time { return l.LastExamination().LostAt }

func withRecentLoss(a *state.Archive, now time.Time) []spec.EarlierLineage {
	return xslices.Filter(a.Earlier, func(l spec.EarlierLineage) bool { return isRecent(lostAt(l), now) })
}

// addEarlierLoss lists the earlier lineages in which a check has recently found a part missing.
func (t *setTracer) addEarlierLoss() {
	affected := withRecentLoss(t.set.Archive, t.Known.Now)
	if len(affected) == 0 {
		return
	}
	latest := slices.MaxFunc(affected, func(a, b spec.EarlierLineage) int { return lostAt(a).Compare(lostAt(b)) })
	found := latest.LastExamination()

	message := "a check found that a part of lineage " + latest.ID + " was missing"
	if len(found.Windows) == 0 {
		message = "no time in lineage " + latest.ID + " is known to be recoverable any longer"
	}
	if found.Problem != "" {
		message += ": " + found.Problem
	}
	if len(affected) > 1 {
		message += ". In total, " + strconv.Itoa(len(affected)) + " lineages are affected"
	}

	t.entry(t.ref, reasonArchiveEarlierLoss, func(p *problem) {
		p.Severity = api.SeverityWarning
		p.Title = "the archive of " + t.ref.Name + " has lost files of an earlier lineage"
		p.Since = timePtr(found.LostAt)
		p.Message = message
		p.Next = "find out what has removed the files, such as an expiry rule of the bucket. This warning ends at " + FormatTime(found.LostAt.Add(gapNotice))
		p.offer(t.command("archive list " + t.ref.Name))
	})
}
