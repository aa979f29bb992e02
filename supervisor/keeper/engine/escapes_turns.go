package engine

import (
	"slices"
	"time"

	"supd/supervisor/keeper/guard"
	"supd/supervisor/keeper/proc"
)

const (
	// settledAge is the age by which a program has usually detached its helpers.
	settledAge = 2 * time.Second
	// settledTurn is the time between two searches of settled targets, on average. A search costs about 0.15 ms.
	settledTurn = 200 * time.Millisecond
	// leastSettled is how many settled targets one search may always cover.
	leastSettled = 10
)

// searchTurns chooses the targets of each search for escaped processes, so that an idle host costs the same however many
// there are. A target is settled once it has been searched at settledAge or later. Settled targets take turns. Those
// without a cgroup never settle, because one pass over /proc covers them all, and a stop depends on its result.
type searchTurns struct {
	last     time.Time
	searched map[startID]time.Time // when each settled target was last searched
}

type startID struct {
	pid   int
	ticks uint64
}

// due returns the indexes of the targets to search now, and notes that they are searched.
func (s *searchTurns) due(all []guard.Target, now time.Time, age func(proc.Stat) time.Duration) (due []int) {
	id := func(i int) startID { return startID{all[i].Stat.PID, all[i].Stat.Ticks} }
	searched := make(map[startID]time.Time, len(s.searched))
	var settled []int
	for i, t := range all {
		if at, ok := s.searched[id(i)]; ok && t.Cgroup != "" {
			searched[id(i)] = at
			settled = append(settled, i)
			continue
		}
		due = append(due, i)
		if t.Cgroup != "" && t.Stat.PID != 0 && age(t.Stat) >= settledAge {
			searched[id(i)] = now
		}
	}

	// The settled targets that have waited longest go first.
	slices.SortFunc(settled, func(a, b int) int { return searched[id(a)].Compare(searched[id(b)]) })
	turns := max(leastSettled, int(now.Sub(s.last)/settledTurn))
	for _, i := range settled[:min(len(settled), turns)] {
		searched[id(i)] = now
		due = append(due, i)
	}

	s.last = now
	s.searched = searched
	return due
}
