package engine

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/cgroup"
)

func TestBackoff(t *testing.T) {
	const first, most = 100 * time.Millisecond, 400 * time.Millisecond
	for _, c := range []struct {
		name  string
		was   backoff
		lived time.Duration
		want  backoff
	}{
		{"long uptime", backoff{}, time.Hour, backoff{}},
		{"uptime just long enough to reset", backoff{1, 0}, 6 * time.Second, backoff{}},
		{"uptime just too short to reset", backoff{1, 0}, 6*time.Second - 1, backoff{2, first}},
		{"uptime of ten pauses keeps the pause", backoff{2, first}, time.Second, backoff{2, first}},
		{"first early exit", backoff{}, time.Millisecond, backoff{1, 0}},
		{"second early exit", backoff{1, 0}, time.Millisecond, backoff{2, first}},
		{"third early exit", backoff{2, first}, time.Millisecond, backoff{3, 2 * first}},
		{"fourth early exit", backoff{3, 2 * first}, time.Millisecond, backoff{4, most}},
		{"pause stays at the limit", backoff{1000, most}, time.Millisecond, backoff{1001, most}},
		{"long uptime resets a long streak", backoff{1000, most}, 6 * time.Second, backoff{}},
		{"uptime below ten pauses counts as an early exit", backoff{1000, most}, 4*time.Second - 1, backoff{1001, most}},
		{"five minutes reset any pause", backoff{3, time.Minute}, 5 * time.Minute, backoff{}},
		{"under five minutes do not reset a long pause", backoff{3, time.Minute}, 5*time.Minute - 1, backoff{4, most}},
	} {
		if got := c.was.next(c.lived, first, most, 0.5); got != c.want {
			t.Errorf("%s: got %+v, want %+v", c.name, got, c.want)
		}
	}
	low, high := backoff{streak: 1}.next(0, first, most, 0).pause, backoff{streak: 1}.next(0, first, most, 0.999).pause
	if low != 80*time.Millisecond || high < 119*time.Millisecond || high > 120*time.Millisecond {
		t.Errorf("the jitter ranges from %s to %s, want 80ms to 120ms", low, high)
	}
	if got := (backoff{streak: 1}).next(0, 0, 0, 0.5).pause; got != DefaultBackoffFirst {
		t.Errorf("the default pause is %s, want DefaultBackoffFirst", got)
	}
}

func FuzzNames(f *testing.F) {
	f.Add("default/web-0", "main")
	f.Add("", "..")
	f.Add("a_b@c%2F", ".hidden\x00")
	f.Fuzz(func(t *testing.T, member, process string) {
		k := key{member, process}
		got, err := keyOf(k.file())
		if err != nil || got != k {
			t.Errorf("key %q has the file name %q, which parses as %v, %v", k, k.file(), got, err)
		}
		if n := keeper.FileName(member); n == "." || n == ".." || (filepath.Base("x/"+n) != n && n != "") {
			t.Errorf("member %q has the unsafe file name %q", member, n)
		}
	})
}

func TestWriteInPlace(t *testing.T) {
	path := filepath.Join(t.TempDir(), "life")
	for _, l := range []execRecord{{Version: 1, Message: "a long one, longer than the next"}, {Version: 1}, {Version: 1, Message: "x"}} {
		if err := writeInPlace(path, &l); err != nil {
			t.Fatal(err)
		}
		var got execRecord
		if err := readFirstLine(path, &got); err != nil || got.Message != l.Message {
			t.Errorf("got %+v, %v, want %+v", got, err, l)
		}
	}
	st, err := os.Stat(path)
	if err != nil || st.Mode().Perm() != 0o600 {
		t.Errorf("got %v, %v, want mode 0600", st, err)
	}
}

func TestOutOfMemory(t *testing.T) {
	limits := &keeper.Limits{MemoryMax: 100}
	for _, c := range []struct {
		name     string
		events   cgroup.MemoryEvents
		exit     keeper.Exit
		limits   *keeper.Limits
		weKilled bool
		oom      bool
		text     string
	}{
		{"killed at the member's limit", cgroup.MemoryEvents{Limit: 3, Kills: 2}, keeper.Exit{Code: -1, Signal: "SIGKILL"}, limits, false, true, "100 bytes"},
		{"killed because the host is out of memory", cgroup.MemoryEvents{Limit: 0, Kills: 1}, keeper.Exit{Code: -1, Signal: "SIGKILL"}, limits, false, true, "the host"},
		{"exit status unknown", cgroup.MemoryEvents{Limit: 1, Kills: 1}, keeper.Exit{Code: -1, Unknown: true}, limits, false, true, "100 bytes"},
		{"only a child was killed", cgroup.MemoryEvents{Limit: 1, Kills: 1}, keeper.Exit{Code: 1}, limits, false, false, "1 of the member's processes"},
		{"killed by a user", cgroup.MemoryEvents{}, keeper.Exit{Code: -1, Signal: "SIGKILL"}, limits, false, false, ""},
		{"killed by the keeper", cgroup.MemoryEvents{Limit: 1, Kills: 1}, keeper.Exit{Code: -1, Signal: "SIGKILL"}, limits, true, false, ""},
		{"limit reached without an OOM kill", cgroup.MemoryEvents{Limit: 5, Kills: 0}, keeper.Exit{Code: -1, Signal: "SIGKILL"}, limits, false, false, ""},
	} {
		oom, text := outOfMemory(c.events, c.exit, c.limits, c.weKilled)
		if oom != c.oom || !strings.Contains(text, c.text) || (c.text == "" && text != "") {
			t.Errorf("%s: got %t, %q, want %t, %q", c.name, oom, text, c.oom, c.text)
		}
	}
}

func TestLimitsCheck(t *testing.T) {
	for _, l := range []*keeper.Limits{{MemoryMax: -1}, {CPUMilli: -1}, {PidsMax: -1}, {IOWeight: 10001}, {IOWeight: -1}} {
		if err := checkLimits(l); !errors.Is(err, keeper.ErrInvalid) {
			t.Errorf("%+v: got %v, want ErrInvalid", *l, err)
		}
	}
	if checkLimits(nil) != nil || checkLimits(&keeper.Limits{IOWeight: 1}) != nil {
		t.Error("valid limits were refused")
	}
}
