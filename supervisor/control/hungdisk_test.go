package control

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"supd/supervisor/api"
	"supd/supervisor/spec"
)

// fakeDisk is the result of Store.DiskDelay.
type fakeDisk struct {
	delay time.Duration
	hung  bool
}

// beatWith sends the heartbeats of the voters with these disks for longer than a lease. It returns the nodes whose last
// heartbeat got no lease.
func (l *fixture) beatWith(t *testing.T, disks map[string]fakeDisk) (refused []string) {
	t.Helper()
	for range 40 {
		refused = nil
		for name, disk := range disks {
			h := api.Heartbeat{Node: name, ID: name + ".1", Run: "r", DiskDelay: disk.delay, DiskHung: disk.hung}
			if _, err := l.Heartbeat(t.Context(), h); err != nil {
				refused = append(refused, name)
			}
		}

		l.f.mu.Lock()
		l.f.disk = disks["a"]
		l.f.mu.Unlock()
		time.Sleep(500 * time.Millisecond)
		synctest.Wait()
	}
	slices.Sort(refused)
	return refused
}

func (l *fixture) addVoters(t *testing.T, dead string) {
	t.Helper()
	l.register(t, "b.1", "127.0.0.2")
	l.register(t, "c.1", "127.0.0.3")
	l.f.mu.Lock()
	defer l.f.mu.Unlock()
	l.f.others, l.f.dead = []Server{{ID: "b.1", Voter: true}, {ID: "c.1", Voter: true}}, dead
}

func TestLeaderResignsOnlyIfOthersCanTakeOver(t *testing.T) {
	type disks = map[string]fakeDisk
	hung, slow := fakeDisk{5 * time.Second, true}, fakeDisk{delay: 3 * time.Second}
	for name, c := range map[string]struct {
		disks   disks
		dead    string
		resigns bool
	}{
		"the leader hangs":                         {disks: disks{"a": hung, "b": {}, "c": {}}, resigns: true},
		"the leader hangs long beside slow voters": {disks: disks{"a": {time.Minute, true}, "b": slow, "c": slow}, resigns: true},
		"the leader is slow":                       {disks: disks{"a": slow, "b": {}, "c": {}}},
		"the leader is the slowest of slow voters": {disks: disks{"a": hung, "b": slow, "c": slow}},
		"all voters hang":                          {disks: disks{"a": hung, "b": hung, "c": hung}},
		"both followers hang":                      {disks: disks{"a": {}, "b": hung, "c": hung}},
		"the leader hangs and a voter is dead":     {disks: disks{"a": hung, "b": {}}, dead: "c.1"},
		"the only node hangs":                      {disks: disks{"a": hung}},
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(t *testing.T, l *fixture) {
				l.begin(t)
				if len(c.disks) > 1 {
					l.addVoters(t, c.dead)
				}

				refused := l.beatWith(t, c.disks)
				if _, leads := l.f.Leading(); leads == c.resigns {
					t.Errorf("got leads=%t, want %t", leads, !leads)
				}
				if !c.resigns && refused != nil {
					t.Errorf("the nodes %v got no lease, want all to keep theirs", refused)
				}
			})
		})
	}
}

func TestFollowerWithHungDiskIsLostUntilItWrites(t *testing.T) {
	withFixture(t, func(t *testing.T, l *fixture) {
		l.begin(t)
		l.addVoters(t, "")

		refused := l.beatWith(t, map[string]fakeDisk{"a": {}, "b": {}, "c": {5 * time.Second, true}})
		if got := l.stateOf("c"); got != spec.NodeLost || !slices.Equal(refused, []string{"c"}) {
			t.Errorf("node c is %s and %v got no lease, want Lost and only c", got, refused)
		}
		if got := l.Unconfirmed("c"); !strings.Contains(got, "unable to write") {
			t.Errorf("the doubt is %q, want it to name the disk", got)
		}

		l.beatWith(t, map[string]fakeDisk{"a": {}, "b": {}})
		if got := l.Unconfirmed("c"); !strings.Contains(got, "has not responded") {
			t.Errorf("without heartbeats, the doubt is %q, want it to name the silence", got)
		}

		refused = l.beatWith(t, map[string]fakeDisk{"a": {}, "b": {}, "c": {}})
		if got := l.stateOf("c"); got != spec.NodeReady || refused != nil || l.Unconfirmed("c") != "" {
			t.Errorf("after the thaw, node c is %s and %v got no lease, want it Ready and confirmed", got, refused)
		}
	})
}
