package system

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
)

// observer repeatedly scans all processes of this machine, and decides from their arguments alone which instances (lives) of each member
// are running. It asks neither supd nor the keeper.
type observer struct {
	identify func(pid int) (lifeProcess, bool) // false for a process that belongs to no member
	pace     time.Duration                     // pause between two scans
	rest     int                               // a process that belongs to no member is examined only in one of this many scans

	strangers map[int]bool // pids that belong to no member; used only by the scanning goroutine

	mu     sync.Mutex                          // guards the fields below
	lives  map[string]map[string][]lifeProcess // the processes in the latest scan, by member's word and life
	looks  int
	breach []string
}

// lifeProcess is one process of a member.
type lifeProcess struct {
	pid        int
	word, life string
	role       string
}

// newObserver observes the processes that have mark in their arguments.
func newObserver(mark string, rest int) *observer {
	return newObserverOf(func(pid int) (lifeProcess, bool) { return lifeOf(pid, mark) }, rest)
}

func newObserverOf(identify func(pid int) (lifeProcess, bool), rest int) *observer {
	return &observer{identify: identify, rest: rest, pace: 2 * time.Millisecond, strangers: map[int]bool{}}
}

func (o *observer) run(ctx context.Context) {
	for ctx.Err() == nil {
		o.look()
		<-time.After(o.pace) // leave some CPU time to the other processes
	}
}

// lifeOf identifies the member that a process belongs to. A process that has exited has no arguments, even as a zombie.
func lifeOf(pid int, mark string) (lifeProcess, bool) {
	args := append(keeper.Arguments(pid), "") // a process in the role "start" may have no life argument
	for i, a := range args {
		if a == mark && i+3 < len(args) {
			p := lifeProcess{pid: pid, word: args[i+1], role: args[i+2], life: args[i+3]}
			if p.role == "start" {
				p.life = strconv.Itoa(pid)
			}
			return p, true
		}
	}
	return lifeProcess{}, false
}

func (o *observer) look() {
	o.mu.Lock()
	turn := o.looks % o.rest
	o.mu.Unlock()
	lives := map[string]map[string][]lifeProcess{}
	strangers := map[int]bool{}
	for _, pid := range allPids() {
		if o.strangers[pid] && pid%o.rest != turn {
			strangers[pid] = true
			continue
		}
		p, ok := o.identify(pid)
		if !ok {
			strangers[pid] = true
			continue
		}
		if lives[p.word] == nil {
			lives[p.word] = map[string][]lifeProcess{}
		}
		lives[p.word][p.life] = append(lives[p.word][p.life], p)
	}
	o.strangers = strangers
	var breach []string
	for word, l := range lives {
		if len(l) > 1 {
			if b := o.twoAtOnce(word, l); b != "" {
				breach = append(breach, b)
			}
		}
	}
	o.mu.Lock()
	o.lives = lives
	for _, b := range breach {
		if !slices.Contains(o.breach, b) {
			o.breach = append(o.breach, b)
		}
	}
	o.looks++
	o.mu.Unlock()
}

// twoAtOnce confirms an overlap by examining the processes again, because a scan is not atomic. A process that still exists was running
// when the others were seen.
func (o *observer) twoAtOnce(word string, l map[string][]lifeProcess) string {
	still := map[string]string{}
	for life, ps := range l {
		for _, seen := range ps {
			if p, ok := o.identify(seen.pid); ok && p.word == word && p.life == life {
				still[life] = fmt.Sprintf("process %d (%s) of life %s", p.pid, p.role, life)
			}
		}
	}
	if len(still) < 2 {
		return ""
	}
	return word + ": " + strings.Join(slices.Sorted(maps.Values(still)), " and ") + " at the same time"
}

// of returns a member's instances and their processes, from a scan that began after the call.
func (o *observer) of(word string) map[string][]lifeProcess { return o.now()[word] }

// now returns all members' instances and their processes, from a scan that began after the call.
func (o *observer) now() map[string]map[string][]lifeProcess {
	o.mu.Lock()
	from := o.looks
	o.mu.Unlock()
	for {
		o.mu.Lock()
		if o.looks >= from+2 {
			l := o.lives
			o.mu.Unlock()
			return l
		}
		o.mu.Unlock()
		<-time.After(time.Millisecond)
	}
}

// locked asks the kernel whether any process holds a lock on a file.
func locked(path string) (bool, error) {
	info, err := os.Stat(path)
	if err != nil {
		return false, err
	}
	b, err := os.ReadFile("/proc/locks")
	if err != nil {
		return false, err
	}
	st := info.Sys().(*syscall.Stat_t)
	mark := fmt.Sprintf(" %02x:%02x:%d ", unix.Major(st.Dev), unix.Minor(st.Dev), st.Ino)
	for line := range strings.Lines(string(b)) {
		if strings.Contains(line, " FLOCK ") && strings.Contains(line, mark) {
			return true, nil
		}
	}
	return false, nil
}

// breaches returns the overlapping instances that were seen, for the members whose word has this prefix.
func (o *observer) breaches(word string) []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	var found []string
	for _, b := range o.breach {
		if strings.HasPrefix(b, word) {
			found = append(found, b)
		}
	}
	return found
}

// checkJournal checks that the instances in a member's journal do not interleave.
func checkJournal(t *testing.T, path string) {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Errorf("cannot read the journal: %v", err)
		return
	}
	seen := map[string]bool{}
	last := ""
	for line := range strings.Lines(string(b)) {
		life, _, _ := strings.Cut(line, " ")
		if life == last {
			continue
		}
		if seen[life] {
			t.Errorf("%s: life %s wrote again after life %s had begun", path, life, last)
		}
		seen[life], last = true, life
	}
}

// checkLog checks all retained logs of a chatty member. Each instance's lines must be complete and in order, up to the last one that the
// journal records.
func checkLog(t *testing.T, logs []string, journal string) {
	t.Helper()
	noted := map[string]int{}
	b, err := os.ReadFile(journal)
	if err != nil {
		t.Errorf("cannot read the journal: %v", err)
		return
	}
	for line := range strings.Lines(string(b)) {
		f := strings.Fields(line)
		if len(f) != 3 || f[1] != kindChatty {
			continue
		}
		n, err := strconv.Atoi(f[2])
		if err != nil {
			t.Errorf("malformed journal line %q", line)
			continue
		}
		noted[f[0]] = n*50 + 49
	}
	for _, path := range logs {
		if strings.HasSuffix(path, ".idx") {
			continue
		}
		b, err := os.ReadFile(path)
		if err != nil {
			t.Errorf("cannot read the log: %v", err)
			continue
		}
		life, next := "", 0
		for line := range strings.Lines(string(b)) {
			if word, ok := strings.CutPrefix(line, "begin "); ok {
				life, next = strings.TrimSpace(word), 0
				continue
			}
			if line == fmt.Sprintf("%s %d\n", life, next) {
				next++
				continue
			}
			if !strings.HasSuffix(line, "\n") {
				break // the writer was killed in the middle of the line
			}
			t.Errorf("%s: got %q, want line %d of life %s", path, line, next, life)
			break
		}
		if want, ok := noted[life]; ok && next <= want {
			t.Errorf("%s: life %s printed up to line %d, but the log ends before line %d", path, life, want, next)
		}
	}
}
