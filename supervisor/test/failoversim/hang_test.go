package failoversim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/api"
	"supd/supervisor/core/alert"
	"supd/supervisor/core/explain"
	"supd/supervisor/core/known"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// These bugs cost no commit. The first three are those of 0.5.0.
const (
	trustKeepalives bug = "a replica takes an open connection as proof that the primary commits"
	hideHangs       bug = "a replica that hangs reports that it streams"
	ignoreSpace     bug = "a primary does not check its free space"
	needManager     bug = "only a primary whose supd runs can show that it commits"
)

// commits reports whether the host's server can store a write.
func (h *host) commits() bool {
	db := h.database()
	return db != nil && !db.hangs && !h.frozen && !h.full
}

// checks returns what the status command finds out without its own server. It finds a stalled peer sooner than a real one.
func (w *world) checks(h *host, db *database, p reconcile.Part) (c state.Checks) {
	c.Low, c.Version = h.low, db.version
	if h.full && w.bug != ignoreSpace {
		c.Full = "data:blocks"
	}
	if !h.frozen && !db.receiverHangs {
		db.progressedAt = w.now
	}
	switch {
	case w.bug == hideHangs, w.now.Sub(db.progressedAt) < 5*time.Second:
	case h.frozen:
		c.Hangs = "disk"
	case db.receiverHangs:
		c.Hangs = "receiver"
	}
	if db.outdated || db.managerHangs {
		return c
	}

	for _, m := range reconcile.SilentPeers(w.views[h.view], p, func(string) bool { return false }) {
		peer := w.hostOf(m.Ordinal)
		if peer == nil {
			continue
		}
		advances := w.sourceOf(peer) == db
		if !db.writable {
			advances = (peer.commits() || w.bug == trustKeepalives) && w.bug != needManager
		}

		list := map[bool]*string{true: &c.Advancing, false: &c.Stalled}[advances]
		*list = strings.TrimSpace(fmt.Sprint(*list, " ", m.Ordinal))
	}
	return c
}

func freezeVolumes(_ *world, h *host) { h.frozen = true }
func freezeHost(w *world, h *host)    { h.frozen = true; stopSupd(w, h) }
func fillDisk(_ *world, h *host)      { h.full = true }

func hangPart(hang func(*database)) func(*world, *host) {
	return func(_ *world, h *host) {
		if db := h.database(); db != nil {
			hang(db)
		}
	}
}

var (
	hangReceiver = hangPart(func(db *database) { db.receiverHangs = !db.writable })
	hangManager  = hangPart(func(db *database) { db.managerHangs = true })
)

// hangs has a fault for each part of a host.
var hangs = map[string]func(*world, *host){
	"server":       hangPart(func(db *database) { db.hangs = true }),
	"sender":       hangPart(func(db *database) { db.senderHangs = db.writable }),
	"receiver":     hangReceiver,
	"manager":      hangManager,
	"daemon":       stopSupd,
	"volumes":      freezeVolumes,
	"only disk":    freezeHost,
	"full disk":    fillDisk,
	"full, silent": func(w *world, h *host) { fillDisk(w, h); stopSupd(w, h) },
	"power":        (*world).powerOff,
}

var hangNames = slices.Sorted(maps.Keys(hangs))

func (h *host) endHangs() {
	h.frozen, h.full = false, false
	if db := h.database(); db != nil {
		db.hangs, db.senderHangs, db.receiverHangs, db.managerHangs = false, false, false, false
	}
}

// watchWrites runs rounds, and checks that the status admits each outage of 15 seconds. It returns the longest one.
func (w *world) watchWrites(d time.Duration) (longest time.Duration) {
	for lastWrite, end := w.now, w.now.Add(d); w.now.Before(end); {
		before := len(w.acked)
		if w.round(time.Second); len(w.acked) > before {
			lastWrite = w.now
		}

		outage := w.now.Sub(lastWrite)
		longest = max(longest, outage)
		if writes := w.assess().Writes; outage >= 15*time.Second && writes.Accepted != state.WritesNo {
			w.violate("writes have failed for %s, but the verdict is %+v", outage, writes)
		}
	}
	return longest
}

// hangWalk lets a part of a replica's host hang, and then a part of the primary's. The seeds take all pairs in turn.
func hangWalk(t *testing.T, seed uint64, b bug) *world {
	t.Helper()
	count := uint64(len(hangNames))
	first, second := hangNames[seed%count], hangNames[(seed+seed/count)%count]
	w := newWorld(t, seed, b, setup{members: 5, volatile: seed%3 == 0})
	w.until(t, "the set is protected", w.protected)
	term := w.record().Term

	hangs[first](w, w.hostOf(1+w.rand.IntN(w.size-1)))
	if outage := w.watchWrites(time.Duration(20+w.rand.IntN(10)) * time.Second); outage > 0 || w.record().Term != term {
		w.violate("the fault %q of a replica has interrupted the primary", first)
	}
	promised := w.assess().Possible()
	if leftAlone := first == "daemon"; promised == leftAlone {
		w.violate("after the fault %q of a replica, the obstacle to a failover is %q", first, w.assess().WhyNoFailover)
	}

	hangs[second](w, w.hostOf(0))
	outage := w.watchWrites(35 * time.Second)
	switch harmless := second == "daemon" || second == "manager" || second == "receiver"; {
	case harmless && (outage > 0 || w.record().Term != term):
		w.violate("the fault %q has interrupted a working primary", second)
	case promised && outage > 25*time.Second:
		w.violate("a failover was possible after the fault %q, but %q has stopped the writes for %s", first, second, outage)
	}
	return w
}

func TestWalksWithHangs(t *testing.T) {
	t.Parallel()
	for seed := range uint64(waittest.Seeds(waittest.Rounds(20, 300))) {
		w := hangWalk(t, seed, "")
		if w.failure != "" {
			t.Fatalf("seed %d: %s\n%s", seed, w.failure, w.describe())
		}
		w.endFaults()
		w.disturbedAt = w.now
		w.until(t, "the set has recovered", func() bool { return w.protected() && len(w.record().Replicas) == w.size-1 })
	}
}

func TestSoakHangsFindsMutations(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	for _, b := range []bug{trustKeepalives, hideHangs, ignoreSpace, needManager} {
		wantNoticed(t, b, 100, hangWalk)
	}
}

// wantNoticed expects one of the first seeds of a walk to fail with a bug.
func wantNoticed(t *testing.T, b bug, seeds uint64, walk func(*testing.T, uint64, bug) *world) {
	t.Helper()
	t.Run(string(b), func(t *testing.T) {
		t.Parallel()
		for seed := range seeds {
			if w := walk(t, seed, b); w.failure != "" {
				t.Logf("seed %d: %s", seed, w.failure)
				return
			}
		}
		t.Error("no walk noticed the bug")
	})
}

// wantEntry expects an entry of supctl status with that severity, and with all the texts.
func (w *world) wantEntry(t *testing.T, severity string, texts ...string) {
	t.Helper()
	entries := explain.Problems(explain.Reading{View: w.view(), Now: w.now, Known: known.Facts{Now: w.now}}, explain.Scope{}, explain.Checkup{}).Items
	for _, p := range entries {
		whole := fmt.Sprint(p.Title, p.Message, p.Next, p.Remedies)
		if p.Severity == severity && !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(whole, text) }) {
			return
		}
	}
	t.Errorf("got the entries %+v, want one that is %s and has %q", entries, severity, texts)
}

func TestAFullPrimaryIsReplacedOnlyByAReplicaWithRoom(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	w.hostOf(0).full, w.hostOf(1).low, w.hostOf(2).low = true, true, true
	w.waitLong(t, time.Minute)
	w.wantPrimary(t, 0)
	w.wantEntry(t, api.SeverityCritical, "db cannot commit", "db-0 on node n0 has no space left on its volume data", "no replica has clearly more")

	w.hostOf(2).low = false
	w.untilWrites(t)
	w.wantPrimary(t, 2)
}

func TestAPrimaryThatCannotSaveIsReplacedOnlyByAReplicaWithRoom(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	w.hostOf(0).database().found.Blocked = "persistence"
	w.hostOf(1).low, w.hostOf(2).low = true, true
	w.waitLong(t, time.Minute)
	w.wantPrimary(t, 0)

	w.hostOf(2).low = false
	w.waitLong(t, time.Minute)
	w.wantPrimary(t, 2)
}

func TestAHungPrimaryIsNamedWithTheCommandThatReplacesIt(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3, failover: spec.FailoverSpec{After: new(spec.Duration(time.Minute))}})
	w.must(t, &state.PutWebhook{Namespace: ns, Name: "chat", UID: "chat"})
	freezeHost(w, w.hostOf(0))
	w.waitLong(t, 15*time.Second)
	const cause = "the node n0 of the primary db-0 is not responding, and the primary completes no commit"
	w.wantEntry(t, api.SeverityCritical, "db accepts no writes", cause, "supctl failover db")

	w.waitLong(t, time.Minute)
	if notice, _ := alert.Failovers(w.view().Webhook(ns, "chat"), w.now); !strings.Contains(notice.Body, cause) {
		t.Errorf("got the message %q, want one with %q", notice.Body, cause)
	}
}

func TestAPrimaryThatWorksAgainStays(t *testing.T) {
	t.Parallel()
	for _, part := range []string{"only disk", "volumes", "full disk", "server"} {
		w := formed(t, setup{members: 3})
		term := w.record().Term
		hangs[part](w, w.hostOf(0))
		w.waitLong(t, 5*time.Second)
		w.endFaults()
		if w.waitLong(t, 30*time.Second); w.record().Term != term {
			t.Errorf("the primary was replaced after the fault %q had ended: %s", part, w.describe())
		}
	}
}

func TestAProbeThatFailedWhileTheNodeWasSilentGetsAnotherChance(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	h, term := w.hostOf(0), w.record().Term
	breakProbe(w, h)
	w.waitLong(t, 2*time.Second)
	stopSupd(w, h)
	w.waitLong(t, time.Minute)

	h.supdDown = false
	w.waitLong(t, 2*time.Second)
	w.endFaults()
	if w.waitLong(t, 15*time.Second); w.record().Term != term {
		t.Errorf("the primary was replaced: %s", w.describe())
	}
}

func TestAReplicaThatKeepsUpWithoutSupdIsLeftAloneForFiveMinutes(t *testing.T) {
	t.Parallel()
	for _, namesItsPeers := range []bool{true, false} {
		w := formed(t, setup{members: 3})
		w.hostOf(0).database().managerHangs = !namesItsPeers
		stopSupd(w, w.hostOf(2))
		w.waitLong(t, 295*time.Second)
		w.wantNote(t, "db-2 is still replicating, but its node does not report, so a failover would have to wait")
		w.waitLong(t, 10*time.Second)
		w.wantNote(t, "db-2 is excluded")
	}
}

func TestOnlyACrashedReplicaIsExcludedDuringItsStart(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 5})
	rebootSlowly(w, w.hostOf(3))
	if w.waitLong(t, 40*time.Second); w.exclusions != 0 {
		t.Errorf("an ordinary restart has caused an exclusion: %s", w.describe())
	}

	crashSlowly(w, w.hostOf(4))
	if w.waitLong(t, 15*time.Second); w.view().IsReplica(w.set(), 4) {
		t.Errorf("the crashed replica still holds up elections: %s", w.describe())
	}
}

func TestAFailoverIsSuggestedIfOnlyThePrimaryRefusesSessions(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	w.hostOf(0).database().found.Refusing = "error: could not open file"
	w.waitLong(t, 3*time.Second)
	w.wantEntry(t, api.SeverityError, "db-0 refuses new sessions", "supctl failover db")
}

func TestALongScriptIsNotBlamedOnTheReplicas(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	w.hostOf(0).database().found.Refusing = "busy"
	w.hostOf(1).database().source, w.hostOf(2).database().source = "", ""
	w.waitLong(t, 15*time.Second)
	w.wantEntry(t, api.SeverityCritical, "db cannot commit", "BUSY", "SCRIPT KILL", "supctl failover")
}

func TestAToleratedOutsideReplicaLeavesFailoverPossible(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3, volatile: true})
	w.hostOf(0).database().found.Notice = "outside-replica:192.0.2.99"
	w.waitLong(t, 3*time.Second)
	w.wantEntry(t, api.SeverityWarning, "192.0.2.99")
	w.powerOff(w.hostOf(0))
	w.untilWrites(t)
}

func TestAPrimaryIsKeptWhileAllDisksAreFull(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	term := w.record().Term
	for _, h := range w.hosts {
		fillDisk(w, h)
	}
	crashSlowly(w, w.hostOf(0))
	w.waitLong(t, 30*time.Second)
	w.wantEntry(t, api.SeverityError, "db-1 on node n1 has no space left")

	// The primary's report of the repair is the last to arrive.
	w.diskOf(0).recovering = false
	w.waitLong(t, 30*time.Second)
	w.hostOf(1).full, w.hostOf(2).full = false, false
	w.waitLong(t, 3*time.Second)
	w.endFaults()
	if w.waitLong(t, 30*time.Second); w.record().Term != term {
		t.Errorf("the primary was replaced: %s", w.describe())
	}
}

func TestAnAlertAboutSpaceNamesTheLargestFiles(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	w.hostOf(1).database().notices = "largest binlog.*\n"
	w.waitLong(t, 3*time.Second)

	full := api.DiskStats{Name: api.DiskVolumes, SizeBytes: 1 << 30}
	volume := func(stats api.VolumeStats) map[string]api.VolumeStats {
		return map[string]api.VolumeStats{ns + "/data-db-1": stats}
	}
	for name, measured := range map[string]api.Measured{
		"a shared disk": {Node: api.NodeStats{Disks: []api.DiskStats{full}}, Volumes: volume(api.VolumeStats{UsedBytes: 1 << 29})},
		"its own disk":  {Volumes: volume(api.VolumeStats{Disk: &full})},
		"a quota":       {Volumes: volume(api.VolumeStats{Quota: &full})},
	} {
		reading := explain.Reading{View: w.view(), Now: w.now, Known: known.Facts{Now: w.now}}
		got := fmt.Sprint(explain.Problems(reading, explain.Scope{}, explain.Checkup{w.hostOf(1).name: {Measured: measured}}).Items)
		if !strings.Contains(got, "data-db-1") || !strings.Contains(got, "db-1 is binlog.*") {
			t.Errorf("%s: got %s, want an entry that names the volume and its binary logs", name, got)
		}
	}
}

func TestNoFailoverIsAdvisedWhileAllDisksHang(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	for _, h := range w.hosts {
		freezeVolumes(w, h)
	}
	w.waitLong(t, 30*time.Second)
	w.wantWait(t, "Repair node n0")
	if text := w.describe(); strings.Contains(text, "--accept-data-loss") {
		t.Errorf("a forced failover to a hung member is advised: %s", text)
	}
}
