package control

import (
	"cmp"
	"slices"
	"sort"

	"supd/supervisor/sys/xslices"
)

// MaxVoters is the maximum number of voters. Five tolerate two failures, and more would only slow down every write.
const MaxVoters = 5

// VoterCount is how many of n servers vote: the greatest odd number up to
// MaxVoters. An even number can lose no more servers than the odd one below it.
func VoterCount(n int) int {
	n = min(n, MaxVoters)
	if n > 0 && n%2 == 0 {
		n--
	}
	return n
}

// Standing is the leader's view of one Raft server.
type Standing struct {
	Server
	// Rack is the server's failure domain. A server without a rack is its own domain.
	Rack   string
	Self   bool // the leader
	Alive  bool // sent a heartbeat recently
	Fit    bool // alive, and has caught up
	Dead   bool // has been lost for so long that another server replaces it as a voter
	Gone   bool // was evicted or forgotten, or has left, and is to be removed
	NoSeed bool // does not hold the cluster secret, which voters need
	Worker bool // never votes
}

// Voters returns the next step towards the voters that the cluster should have, or false if there is none.
//   - No step is taken without a live majority.
//   - No step lowers the failure tolerance. A dead voter is therefore demoted only after another server is promoted, and
//     an even number of voters is only a step between two odd numbers.
//   - The steps converge as long as the servers' health stays the same.
func Voters(servers []Standing) (change, bool) {
	e := newElectorate(servers)
	ch, ok := e.next()
	return ch, ok && e.harmless(ch)
}

// electorate divides the servers into voters and candidates for promotion.
type electorate struct {
	voters, fit []Standing
	dead        *Standing // a voter that is dead or gone
	goneServer  *Standing // a server without a vote that is gone
	goneSelf    bool
	later       bool // a live non-voter is not ready for promotion yet
	allAlive    bool
	want        int
}

func newElectorate(servers []Standing) electorate {
	servers = slices.Clone(servers)
	slices.SortFunc(servers, func(a, b Standing) int { return cmp.Compare(a.ID, b.ID) })
	e := electorate{allAlive: true}
	lasting := 0

	for i := range servers {
		s := &servers[i]
		if s.Worker && !s.Voter && !s.Gone {
			continue
		}
		lost := s.Dead || s.Gone
		if !lost {
			lasting++
		}
		e.allAlive = e.allAlive && s.Alive && !lost

		switch {
		case s.Voter:
			e.voters = append(e.voters, *s)
			moreUrgent := e.dead == nil || (s.Gone && !e.dead.Gone) // a voter that is gone goes before one that is dead
			if lost && !s.Self && moreUrgent {
				e.dead = s
			}
			e.goneSelf = e.goneSelf || (s.Self && s.Gone)
		case s.Gone:
			e.goneServer = s
		case lost:
		case s.Fit:
			e.fit = append(e.fit, *s)
		default:
			e.later = true
		}
	}

	e.want = VoterCount(lasting)
	return e
}

// next returns the step of the first case that fits. The caller checks that it is harmless.
func (e electorate) next() (change, bool) {
	n := len(e.voters)
	even := n%2 == 0
	switch {
	case e.goneServer != nil:
		return change{Do: doRemove, ID: e.goneServer.ID}, true
	case e.goneSelf && n > 1:
		return change{Do: doTransfer}, true
	case even && e.dead != nil: // the usual second step of a replacement
		return e.dismiss(), true
	case e.dead != nil && e.dead.Gone && len(e.fit) == 0: // it will never return, and no server can replace it
		return e.dismiss(), true
	case even && n < e.want && len(e.fit) > 0: // the second step of growing by two
		return promote(e.best()), true
	case even && n < e.want && e.later:
		return change{}, false // it will be fit soon
	case even && n > 0, n > MaxVoters: // one voter too many
		worst, ok := e.worst(e.voters)
		return change{Do: doDemote, ID: worst.ID}, ok
	case e.dead != nil && len(e.fit) > 0: // the first step of a replacement
		return promote(e.best()), true
	case n+2 <= e.want && len(e.fit) > 1: // the first step of growing by two
		return promote(e.best()), true
	case n == e.want && e.allAlive:
		return e.spreadBetter()
	}
	return change{}, false
}

// promote returns the change that makes s a voter, or that waits until s has the cluster secret.
func promote(s Standing) change {
	if s.NoSeed {
		return change{Do: doSeed, ID: s.ID}
	}
	return change{Do: doPromote, ID: s.ID, Addr: s.Addr, Voter: true}
}

// dismiss demotes a dead voter, or removes it if it is gone.
func (e electorate) dismiss() change {
	if e.dead.Gone {
		return change{Do: doRemove, ID: e.dead.ID}
	}
	return change{Do: doDemote, ID: e.dead.ID}
}

// best returns the candidate whose promotion spreads the live voters best.
func (e electorate) best() Standing {
	lasting := xslices.Filter(e.voters, func(v Standing) bool { return !v.Dead && !v.Gone })
	best := e.fit[0]
	for _, s := range e.fit[1:] {
		if skewOf(with(lasting, s)).less(skewOf(with(lasting, best))) {
			best = s
		}
	}
	return best
}

// worst returns the voter, never the leader, whose removal leaves the best spread.
func (e electorate) worst(voters []Standing) (worst Standing, ok bool) {
	for _, s := range voters {
		if s.Self {
			continue
		}
		if !ok || !skewOf(without(voters, worst.ID)).less(skewOf(without(voters, s.ID))) {
			worst, ok = s, true
		}
	}
	return worst, ok
}

// spreadBetter starts replacing one voter with another if that reduces the votes lost with a rack. Each exchange is a
// strict improvement, so the process terminates.
func (e electorate) spreadBetter() (change, bool) {
	if len(e.fit) == 0 {
		return change{}, false
	}
	best := e.best()
	more := with(e.voters, best)
	if worst, ok := e.worst(more); ok && skewOf(without(more, worst.ID)).less(skewOf(e.voters)) {
		return promote(best), true
	}
	return change{}, false
}

// harmless reports whether there is a live majority before and after ch, and ch does not lower the failure tolerance.
func (e electorate) harmless(ch change) bool {
	before, after := spare(e.voters), 0
	switch ch.Do {
	case doPromote:
		after = spare(with(e.voters, Standing{Server: Server{ID: ch.ID}, Alive: true}))
	case doDemote:
		after = spare(without(e.voters, ch.ID))
	case doRemove: // the server does not count, whether or not it is still running
		after = spare(without(e.voters, ch.ID))
		before = max(before, 0)
	case doTransfer, doSeed:
		return true
	}
	return before >= 0 && after >= before
}

// spare returns how many more voters may fail. A negative result means that there is no majority.
func spare(voters []Standing) int {
	alive := xslices.Count(voters, func(v Standing) bool { return v.Alive && !v.Gone })
	return alive - (len(voters)/2 + 1)
}

// skew measures how unevenly voters are spread: first by the votes in the fullest rack, then by the sum of squares over
// all racks.
type skew struct{ most, squares int }

func (c skew) less(d skew) bool {
	return c.most < d.most || (c.most == d.most && c.squares < d.squares)
}

func skewOf(voters []Standing) skew {
	racks := map[string]int{}
	for _, v := range voters {
		rack := "rack " + v.Rack
		if v.Rack == "" {
			rack = "server " + v.ID
		}
		racks[rack]++
	}
	var c skew
	for _, n := range racks {
		c.most = max(c.most, n)
		c.squares += n * n
	}
	return c
}

func with(list []Standing, s Standing) []Standing { return append(slices.Clone(list), s) }

func without(list []Standing, id string) []Standing {
	return slices.DeleteFunc(slices.Clone(list), func(s Standing) bool { return s.ID == id })
}

// First returns the initial membership of a cluster formed by servers. It is sorted so that every node computes the same
// result, and the first VoterCount servers vote.
func First(servers []Server) []Server {
	out := append([]Server(nil), servers...)
	sort.Slice(out, func(i, j int) bool { return out[i].ID < out[j].ID })
	for i := range out {
		out[i].Voter = i < VoterCount(len(out))
	}
	return out
}
