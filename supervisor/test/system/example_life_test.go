package system

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"testing"

	"supd/supervisor/test/waittest"
)

// TestLabExampleLife takes each example through the operations that replace its directories. The example's own clients
// write throughout, and read every member after each step. SUPD_DATABASES names the examples (a,b or all).
func TestLabExampleLife(t *testing.T) {
	waittest.Long(t)
	all := chooseDatabases(t, cmp.Or(os.Getenv("SUPD_DATABASES"), "postgres-ha,redis-sentinel"))
	useDatabaseImage(t, all...)

	for _, d := range all {
		t.Run(d.name, func(t *testing.T) {
			d.boot(t)
			defer d.stopWriters()

			life := &exampleLife{database: d}
			for _, step := range []func(){life.begin, life.changeLeader, life.snapshot, life.restore, life.move, life.releaseOld, life.restart} {
				life.runStep(step)
			}
		})
	}
}

// exampleLife is an example with the history that its data must reflect.
type exampleLife struct {
	*database
	paths       map[string]string // the variables that name each member's volumes
	snapshotted []int             // the numbers that the snapshot contains
	discarded   []int             // the numbers that the restore must remove
}

func (l *exampleLife) runStep(step func()) {
	defer func() {
		if l.t.Failed() {
			l.tell()
		}
	}()
	step()
	l.well()
	l.checkHistory()
	if l.t.Failed() {
		l.t.FailNow()
	}
}

// checkHistory checks that each member still has its original paths, and none of the writes that the restore has discarded.
func (l *exampleLife) checkHistory() {
	for _, m := range l.members() {
		if got := l.volumePaths(m); got != l.paths[m.name] {
			l.t.Errorf("%s has the paths %q, want %q", m.name, got, l.paths[m.name])
		}

		numbers := l.readNumbers(1, m)
		if i := slices.IndexFunc(l.discarded, func(n int) bool { return slices.Contains(numbers, fmt.Sprint(n)) }); i >= 0 {
			l.t.Errorf("%s has the number %d, which was written between the snapshot and the restore", m.name, l.discarded[i])
		}
	}
}

func (l *exampleLife) volumePaths(m databaseMember) string {
	return l.must(1, "supctl exec "+m.name+" -- env | grep '^SUP_VOLUME_.*/volumes/'")
}

func (l *exampleLife) acknowledged() (numbers []int) {
	for _, w := range l.writers {
		numbers = append(numbers, w.all()...)
	}
	return numbers
}

// supctl repeats a command until it succeeds, because the set may still be settling from the previous step.
func (l *exampleLife) supctl(format string, args ...any) {
	l.t.Helper()
	command := "supctl " + fmt.Sprintf(format, args...) + " --timeout 5m"
	l.until(command, 1, command)
}

func (l *exampleLife) begin() {
	l.form()
	l.paths = map[string]string{}
	for _, m := range l.members() {
		l.paths[m.name] = l.volumePaths(m)
	}
}

func (l *exampleLife) changeLeader() {
	defer l.pauseWriters()()
	l.until("another member leads", 1, l.client("change_leader"))
}

// pauseWriters stops the clients until resume is called, so that no write is in flight.
func (l *exampleLife) pauseWriters() (resume func()) {
	l.stopWriters()
	return func() {
		for _, w := range l.writers {
			w.start(l.database)
		}
	}
}

func (l *exampleLife) snapshot() {
	defer l.pauseWriters()()
	l.supctl("stop %s", l.set)
	l.snapshotted = l.acknowledged()
	l.supctl("volume snapshot %s --name before --copy", l.set)
	l.supctl("start %s", l.set)
}

func (l *exampleLife) restore() {
	defer l.pauseWriters()()
	l.supctl("stop %s", l.set)

	l.discarded = slices.DeleteFunc(l.acknowledged(), func(n int) bool { return slices.Contains(l.snapshotted, n) })
	if len(l.discarded) == 0 {
		l.t.Fatal("nothing was written after the snapshot")
	}
	for _, w := range l.writers {
		w.forget(l.discarded...)
	}

	l.supctl("volume restore %s --snapshot before --copy --confirm %[1]s", l.set)
	l.supctl("start %s", l.set)
}

// move takes a member to a new host and back, because the clients use the first three hosts.
func (l *exampleLife) move() {
	l.most = l.hosts + 1
	l.addHosts()

	member := l.set + "-1"
	home := l.field(1, "member "+member, ".spec.node")
	l.supctl("move %s --to h%d --wait", member, l.hosts)
	l.checkHistory()
	l.supctl("move %s --to %s --wait", member, home)
}

func (l *exampleLife) releaseOld() {
	l.must(1, "supctl volume release --snapshot before "+l.set+" --now --confirm before")
	l.until("only the current volumes remain", 1, `old=$(supctl get volumes -o 'jsonpath={.items[?(@.status.phase!="Bound")].metadata.name}') &&
		for volume in $old; do supctl volume release "$volume" --now --confirm "$volume"; done && test -z "$old"`)
}

// restart stops all members together, so that none can recover lost data from another.
func (l *exampleLife) restart() {
	defer l.pauseWriters()()
	l.supctl("stop %s", l.set)
	l.supctl("start %s", l.set)
}
