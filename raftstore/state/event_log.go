package state

import "slices"

// eventLog is the events of one namespace, oldest first. It is immutable, and adding one copies only the newest few.
type eventLog struct {
	older [][]*Event // none is empty
	newer []*Event
	skip  int // how many at the start of older[0] were dropped
	count int
}

// eventChunk is how many events move from newer to older at a time.
const eventChunk = 32

// add returns the log with e at its end.
func (l eventLog) add(e *Event) eventLog {
	if len(l.newer) == eventChunk {
		l.older, l.newer = append(slices.Clip(l.older), l.newer), nil
	}
	l.newer = append(slices.Clip(l.newer), e)
	l.count++
	return l
}

// newest returns the log with its newest n events at most.
func (l eventLog) newest(n int) eventLog {
	for ; l.count > max(n, 0); l.count-- {
		if len(l.older) == 0 {
			l.newer = l.newer[1:]
			continue
		}

		l.skip++
		if l.skip == len(l.older[0]) {
			l.older, l.skip = l.older[1:], 0
		}
	}
	return l
}

// oldest returns the first event of a log that is not empty.
func (l eventLog) oldest() *Event {
	if len(l.older) == 0 {
		return l.newer[0]
	}
	return l.older[0][l.skip]
}

// latest returns the last event of a log that is not empty.
func (l eventLog) latest() *Event { return l.newer[len(l.newer)-1] }

// without returns the log without the events of these ascending sequence numbers.
func (l eventLog) without(seqs []uint64) (rest eventLog) {
	for e := range l.all {
		if _, dropped := slices.BinarySearch(seqs, e.Seq); !dropped {
			rest = rest.add(e)
		}
	}
	return rest
}

func (l eventLog) all(yield func(*Event) bool) {
	skip := l.skip
	for _, chunk := range append(slices.Clip(l.older), l.newer) {
		for _, e := range chunk[skip:] {
			if !yield(e) {
				return
			}
		}
		skip = 0
	}
}
