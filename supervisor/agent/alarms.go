package agent

import (
	"container/heap"
	"time"

	"supd/supervisor/agent/reconcile"
)

// alarm schedules a visit to a member. It is ignored if the member's wakeAt has changed since.
type alarm struct {
	at  time.Time
	key reconcile.Key
}

// alarms is a heap, the earliest first.
type alarms []alarm

func (h *alarms) Len() int           { return len(*h) }
func (h *alarms) Less(i, j int) bool { return (*h)[i].at.Before((*h)[j].at) }
func (h *alarms) Swap(i, j int)      { (*h)[i], (*h)[j] = (*h)[j], (*h)[i] }
func (h *alarms) Push(x any)         { *h = append(*h, x.(alarm)) } //nolint:errcheck // only alarms are pushed

func (h *alarms) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	if len(*h) == 0 {
		*h = nil
	}
	return last
}

// takeAlarms marks the members whose alarm is due as dirty.
func (a *Agent) takeAlarms(now time.Time, dirty map[reconcile.Key]bool) {
	for len(a.alarms) > 0 && !a.alarms[0].at.After(now) {
		first := a.alarms[0]
		heap.Pop(&a.alarms)
		if r := a.members[first.key]; r != nil && r.wakeAt.Equal(first.at) {
			dirty[first.key] = true
		}
	}
}

// setAlarm schedules a visit at the member's wakeAt. before is the previous value of wakeAt.
func (a *Agent) setAlarm(r *runtime, before time.Time) {
	if !r.wakeAt.IsZero() && !r.wakeAt.Equal(before) {
		heap.Push(&a.alarms, alarm{r.wakeAt, r.key})
	}
}
