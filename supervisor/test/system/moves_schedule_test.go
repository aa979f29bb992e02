package system

import (
	"fmt"
	"math/rand/v2"
	"time"

	"supd/supervisor/spec"
)

// partSpace is the free space on the disk that holds a host's volumes.
const partSpace = "free space"

// moveRate makes a first pass last a few seconds, so that a fault can interrupt it.
const moveRate = "32Mi"

// movePhase is a part of a move that the observer can recognize from the member's processes.
type movePhase string

const (
	inFirstPass movePhase = "first pass"
	inDowntime  movePhase = "downtime"
	inNewStart  movePhase = "start on the destination"
)

// reached reports whether the phase has begun, given the host on which the member runs ("" for none).
func (p movePhase) reached(host, destination string) bool {
	return p == inFirstPass || (p == inDowntime && host == "") || host == destination
}

// faultyMove is one move of TestLabMoves and its fault.
type faultyMove struct {
	member   string
	hop      int // chooses between the two other hosts
	part     string
	onSource bool
	during   movePhase
	delay    time.Duration // after the beginning of that phase
	lasts    time.Duration
}

func (f faultyMove) String() string {
	side := "destination"
	if f.onSource {
		side = "source"
	}
	return fmt.Sprintf("%s, the %s loses its %s for %s, %s into the %s", f.member, side, f.part, f.lasts, f.delay, f.during)
}

// faultyMoves returns the first n moves of a seed's schedule.
func faultyMoves(seed uint64, n int) (all []faultyMove) {
	r := rand.New(rand.NewPCG(seed, 1))
	upTo := func(d time.Duration) time.Duration { return time.Duration(r.Int64N(int64(d))).Round(time.Millisecond) }
	for i := range n {
		f := faultyMove{
			// Replicas would fetch lost rows again, so the PostgreSQL primary moves most often.
			member: spec.MemberName("postgres", max(r.IntN(5)-2, 0)),
			hop:    r.IntN(2),
			part:   []string{partSupd, partKeeper, partHost, partLink, partSpace}[r.IntN(5)],
			during: []movePhase{inFirstPass, inFirstPass, inDowntime, inDowntime, inDowntime, inNewStart}[r.IntN(6)],
			delay:  upTo(500 * time.Millisecond),
			lasts:  upTo(4 * time.Second),
		}
		f.onSource = r.IntN(2) == 0 && f.part != partSpace
		if i%2 == 1 {
			f.member = spec.MemberName("etcd", r.IntN(3))
		}
		if f.during == inFirstPass {
			f.delay *= 4
		}
		if r.IntN(4) == 0 { // long enough for the node to be declared Lost
			f.lasts += 14 * time.Second
		}
		all = append(all, f)
	}
	return all
}
