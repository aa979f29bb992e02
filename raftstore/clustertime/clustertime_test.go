package clustertime

import (
	"fmt"
	"testing"
	"time"
)

const day, year = 24 * time.Hour, 365 * 24 * time.Hour

var noon = time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)

// lead lets c lead with these clocks, its own first, and with further voters that are silent.
func lead(c *Clock, running time.Duration, silent int, clocks ...time.Duration) (now, stepTo time.Time) {
	l := Local{Wall: noon.Add(clocks[0]), Running: running, Log: noon}
	var others []string
	for i := 1; i < len(clocks)+silent; i++ {
		others = append(others, fmt.Sprint(i))
		if i < len(clocks) {
			c.Hear(l, fmt.Sprint(i), noon.Add(clocks[i]))
		}
	}
	stepTo = c.Lead(l, others)
	return c.Now(l), stepTo
}

func TestFirstTimeOfALeader(t *testing.T) {
	t.Parallel()
	type clocks = []time.Duration
	for name, c := range map[string]struct {
		clocks              clocks
		silent              int
		ranUntil, now, step time.Duration
	}{
		"the leader is ahead":                  {clocks: clocks{year, 0, 0}},
		"the leader is ahead, a voter is down": {clocks: clocks{year, 0}, silent: 1},
		"the leader has heard no voter":        {clocks: clocks{year}, silent: 2},
		"two of four are ahead":                {clocks: clocks{year, year, 0, 0}},
		"the leader is behind":                 {clocks: clocks{-year, 5 * time.Second, 5 * time.Second}, now: 5 * time.Second},
		"all clocks differ":                    {clocks: clocks{year, day, 0}, step: day},
		"the cluster was off for a year":       {clocks: clocks{year, year}, silent: 1, step: year},
		"a single voter is ahead":              {clocks: clocks{year}, step: year},
		"an idle cluster restarts":             {clocks: clocks{day}, ranUntil: day - time.Second, now: day},
		"the file has a wrong time":            {clocks: clocks{year, 0, 0}, ranUntil: year},
	} {
		now, stepTo := lead(&Clock{RanUntil: noon.Add(c.ranUntil)}, 0, c.silent, c.clocks...)
		step := max(0, stepTo.Sub(noon))
		if now.Sub(noon) != c.now || step != c.step {
			t.Errorf("%s: got the time %s and the step %s, want %s and %s", name, now.Sub(noon), step, c.now, c.step)
		}
	}
}

func TestTimeSlowsDownOnlyForAMajority(t *testing.T) {
	t.Parallel()
	for second, want := range map[time.Duration]time.Duration{0: 100 * time.Second, -3 * time.Second: 97 * time.Second, -year: 90 * time.Second} {
		var c Clock
		lead(&c, 0, 0, -year, second, 0)
		if got := c.Now(Local{Running: 100 * time.Second, Log: noon}).Sub(noon); got != want {
			t.Errorf("with a second clock at %s: %s have passed in 100s, want %s", second, got, want)
		}
	}
}

func TestAnOldReadingConfirmsNoStep(t *testing.T) {
	t.Parallel()
	var c Clock
	lead(&c, 0, 0, 0, year, 0)
	if now, stepTo := lead(&c, time.Minute, 2, year); !stepTo.IsZero() || now.Sub(noon) != time.Minute {
		t.Errorf("got the time %s and the step %s, want a minute after noon and no step", now, stepTo)
	}
}

func TestOnlyAMajorityOutvotesTheLeader(t *testing.T) {
	t.Parallel()
	for others, want := range map[[2]time.Duration]bool{{day, day}: true, {-year, -day}: true, {year, 0}: false, {year, -year}: false, {time.Hour, day}: false} {
		var c Clock
		lead(&c, 0, 0, 0, others[0], others[1])
		if got := c.IsOutvoted(Local{Wall: noon}, []string{"1", "2"}); got != want {
			t.Errorf("with the other clocks at %v: got %t, want %t", others, got, want)
		}
	}
}

func TestAJumpOfBothClocksMovesNoTime(t *testing.T) {
	t.Parallel()
	for name, hasLed := range map[string]bool{"of the leader": true, "before the first election": false} {
		var c Clock
		var running Running
		others := []string{"1", "2"}
		before := Local{Wall: noon, Running: running.Read(time.Second), Log: noon}
		c.Hear(before, "1", noon)
		c.Hear(before, "2", noon)
		if hasLed {
			c.Lead(before, others)
		}

		after := Local{Wall: noon.Add(2 * day), Running: running.Read(2 * day), Log: noon}
		if stepTo := c.Lead(after, others); !stepTo.IsZero() || c.Now(after).Sub(noon) >= LoggedStep {
			t.Errorf("a jump %s: got the time %s and the step %s, want about noon and no step", name, c.Now(after), stepTo)
		}
	}
}
