package system

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"supd/supervisor/sys/xslices"
)

// The bounds that the failover walk checks, on its stallClock.
const (
	// noticeLimit is how long supd may take to notice a change in a database.
	noticeLimit = 5 * time.Second
	// outageLimit is how long writes may fail before the status must say so.
	outageLimit = 15 * time.Second
	// redisWindow is the documented "about six seconds" for which a Redis primary that is cut off accepts writes.
	redisWindow = 7 * time.Second
)

// acknowledgement is a write that the database reported as successful.
type acknowledgement struct {
	number int
	at     time.Duration
	// replicated is false for a write to Redis that WAIT did not confirm.
	replicated bool
	// excused means that the write may be lost.
	excused bool
}

// failoverBooks is the walk's own record of one set: the results of its writer's attempts, and what the status showed at the time.
type failoverBooks struct {
	mu     sync.Mutex // guards all fields
	writes []acknowledgement

	// The outage, if failing is set. lastAttempt is when the latest failed attempt began.
	failing      bool
	failingSince time.Duration
	lastAttempt  time.Duration
	lastError    error

	// admittedAt is when the status last said that the set accepts no writes.
	admittedAt time.Duration
	protected  bool
	// weakened means that an administrator has weakened a setting, so that only writes to a Protected set are safe.
	weakened bool
}

func (b *failoverBooks) acknowledge(write acknowledgement) {
	b.mu.Lock()
	defer b.mu.Unlock()
	write.excused = b.weakened && !b.protected
	b.writes = append(b.writes, write)
	b.failing = false
}

// recordFailure records an attempt to write that began at the given time.
func (b *failoverBooks) recordFailure(began time.Duration, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.failing {
		b.failing, b.failingSince = true, began
	}
	b.lastAttempt, b.lastError = began, err
}

// restartOutage gives the status its full time for a new fault. The writer may have missed a short recovery from the previous one.
func (b *failoverBooks) restartOutage(now time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.failingSince = now
}

// recordStatus returns an error if the status conceals an outage. When an outage ends, the status can know that before the
// writer does, so an attempt must have failed that began after the status last admitted the outage.
func (b *failoverBooks) recordStatus(now time.Duration, protected, admitsOutage bool) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.protected = protected
	if admitsOutage {
		b.admittedAt = now
	}

	longOutage := b.failing && now-b.failingSince >= outageLimit
	concealed := now-b.admittedAt > noticeLimit && b.lastAttempt > b.admittedAt
	if longOutage && concealed {
		return fmt.Errorf("writes have failed for %v, and the status does not say so. The last error was: %w", now-b.failingSince, b.lastError)
	}
	return nil
}

func (b *failoverBooks) setWeakened(weakened bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.weakened = weakened
}

// excuse allows the loss of the writes that have been acknowledged since a time.
func (b *failoverBooks) excuse(since time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i, write := range b.writes {
		b.writes[i].excused = write.excused || write.at >= since
	}
}

// discountConfirmations treats the writes since a time as unconfirmed, because an outside replica may have confirmed them.
func (b *failoverBooks) discountConfirmations(since time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i, write := range b.writes {
		b.writes[i].replicated = write.replicated && write.at < since
	}
}

// checkWriting returns an error unless several writes have been replicated since a time.
func (b *failoverBooks) checkWriting(since time.Duration) error {
	const enough = 3
	b.mu.Lock()
	defer b.mu.Unlock()

	count, all := 0, xslices.Count(b.writes, func(write acknowledgement) bool { return write.at > since })
	for _, write := range b.writes {
		if write.replicated && write.at > since {
			count++
		}
	}
	if count < enough || b.failing {
		const format = "the writer is not writing: %d of its %d writes since %v were replicated. Its last failure was at %v: %w"
		return fmt.Errorf(format, count, all, since, b.lastAttempt, b.lastError)
	}
	return nil
}

// audit compares the books with the numbers that the database has. It removes the missing writes from the books, and the writes that are
// present must never be lost afterwards. It returns the number of lost writes that the guarantees allow.
func (b *failoverBooks) audit(present map[int]bool) (tolerated int, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()

	var kept, owed, window []acknowledgement
	for _, write := range b.writes {
		switch {
		case present[write.number]:
			kept, window = append(kept, acknowledgement{number: write.number, at: write.at, replicated: true}), nil
		case write.excused:
			tolerated++
		case write.replicated:
			owed = append(owed, write)
		default:
			tolerated++
			window = append(window, write)
			if span := write.at - window[0].at; span > redisWindow {
				err = fmt.Errorf("the unconfirmed writes of %v are lost, from number %d on. The limit is %v", span, window[0].number, redisWindow)
			}
		}
	}
	b.writes = kept

	if len(owed) > 0 {
		first, last := owed[0], owed[len(owed)-1]
		err = fmt.Errorf("%d acknowledged writes are lost, from number %d at %v to number %d at %v", len(owed), first.number, first.at, last.number, last.at)
	}
	return tolerated, err
}

func TestFailoverBooksFindLostWrites(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name        string
		unconfirmed bool
		prepare     func(*failoverBooks)
		excuseFrom  int
		lost        []int
		wantError   bool
	}{
		{name: "nothing is lost"},
		{name: "a replicated write is lost", lost: []int{4}, wantError: true},
		{name: "excused writes are lost", excuseFrom: 4, lost: []int{4, 5}},
		{name: "a write before the excuse is lost", excuseFrom: 4, lost: []int{3}, wantError: true},
		{name: "two losses within the Redis window", unconfirmed: true, lost: []int{0, 1, 2, 3, 4, 6, 7, 8, 9}},
		{name: "a loss exceeds the Redis window", unconfirmed: true, lost: []int{1, 2, 3, 4, 5, 6, 7, 8, 9}, wantError: true},
		{name: "weakened and unprotected", prepare: func(b *failoverBooks) { b.weakened = true }, lost: []int{4}},
		{name: "weakened but protected", prepare: func(b *failoverBooks) { b.weakened, b.protected = true, true }, lost: []int{4}, wantError: true},
	} {
		books, present := new(failoverBooks), map[int]bool{}
		if c.prepare != nil {
			c.prepare(books)
		}
		for number := range 10 {
			books.acknowledge(acknowledgement{number: number, at: time.Duration(number) * time.Second, replicated: !c.unconfirmed})
			present[number] = !slices.Contains(c.lost, number)
		}
		if c.excuseFrom != 0 {
			books.excuse(time.Duration(c.excuseFrom) * time.Second)
		}

		if _, err := books.audit(present); (err != nil) != c.wantError {
			t.Errorf("%s: got %v, want an error: %v", c.name, err, c.wantError)
		}
	}
}

func TestFailoverBooksFindConcealedOutages(t *testing.T) {
	t.Parallel()
	const never = -1
	for _, c := range []struct {
		name                    string
		admitsFrom, admitsUntil int // in seconds
		wantErrorAt             int
	}{
		{"never admitted", never, never, 15},
		{"admitted at the limit", 15, 40, never},
		{"admitted too late", 16, 40, 15},
		{"the end is reported early", 3, 20, 26},
	} {
		books, got := new(failoverBooks), never
		for second := 0; second < 40 && got == never; second++ {
			now := time.Duration(second) * time.Second
			books.recordFailure(now, errRunEnded)
			if books.recordStatus(now, true, c.admitsFrom <= second && second <= c.admitsUntil) != nil {
				got = second
			}
		}
		if got != c.wantErrorAt {
			t.Errorf("%s: got the first error in second %d, want %d", c.name, got, c.wantErrorAt)
		}
	}
}
