package server_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/core/explain"
	"supd/supervisor/core/known"
	"supd/supervisor/server"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// webShop is a cluster of three nodes with the set web in the namespace shop. web-0 is on node-1, and so on.
type webShop struct{ *servertest.Node }

func newShop() webShop {
	s := webShop{servertest.New("node-1")}
	s.Form(3)
	s.put(func(*spec.StatefulSet) {})
	s.rest()
	return s
}

func (s webShop) put(change func(*spec.StatefulSet)) {
	set := servertest.Web(3)
	set.Metadata.Namespace, set.Metadata.Annotations = "shop", map[string]string{spec.AnnotationNeeds: "majority"}
	change(set)
	s.Put(set)
	s.Settle()
}

// rest advances the time by a minute, and lets the cluster settle along the way.
func (s webShop) rest() {
	for range 4 {
		s.Settle()
		s.Advance(15 * time.Second)
	}
	s.Settle()
}

func (s webShop) roll() {
	s.put(func(set *spec.StatefulSet) { set.Spec.Processes[0].Command = []string{"/bin/new"} })
}

// rollBroken starts a rollout whose first member does not become ready.
func (s webShop) rollBroken() {
	s.Sleep("node-3", true)
	s.roll()
	s.See(s.member("web-2"), state.Observation{Phase: spec.MemberStopped})
	s.Settle()
	s.See(s.member("web-2"), state.Observation{Phase: spec.MemberRunning, StartedAt: s.Now(), Reason: spec.ReasonNotReady, Message: "no answer"})
}

func (s webShop) member(name string) *state.Member { return s.View().MemberNamed("shop", name) }

func (s webShop) lose(node string) {
	s.Sleep(node, true)
	for _, is := range []string{spec.NodeSuspect, spec.NodeLost} {
		s.Do(&state.SetNode{Name: node, State: is, IfGeneration: s.View().Node(node).Generation})
	}
}

// unreported makes a node send heartbeats without reporting its members.
func (s webShop) unreported(node string, lasting time.Duration) {
	s.SetKnown(known.Facts{Doubts: []client.Doubt{{Node: node, Reason: spec.ReasonNotReported, Since: s.Now().Add(-lasting)}}})
}

// crash makes a member crash repeatedly. The member is ready for half a minute before each crash.
func (s webShop) crash(name string, times int) {
	seen := s.member(name).Seen
	for range times {
		seen.Ready, seen.Reason, seen.Message = true, "", ""
		s.See(s.member(name), seen)
		s.Advance(30 * time.Second)
		seen.Restarts++
		seen.Ready, seen.Steady, seen.Crashing, seen.Reason, seen.Message = false, false, true, spec.ReasonCrashLoop, "process main exited with 3"
		s.See(s.member(name), seen)
	}
}

// putPinned adds the set dump, whose one fenced member may run only on node-2.
func (s webShop) putPinned() {
	set := servertest.Web(1)
	set.Metadata.Name, set.Metadata.Namespace = "dump", "shop"
	set.Spec.Volumes, set.Spec.Processes[0].Readiness, set.Spec.OnNodeLoss = nil, nil, spec.Fence
	set.Spec.Placement.NodeSelector = map[string]string{"zone": "b"}
	s.Put(set)
	s.rest()
	seen := s.member("dump-0").Seen
	seen.Fenced = true
	s.See(s.member("dump-0"), seen)
}

func (s webShop) clientOf(t *testing.T, c server.Caller) *client.Client {
	t.Helper()
	api, _ := serveBehind(t, s.Node, func(h http.Handler) http.Handler { return servertest.As(c, h) })
	return api
}

var anyViewer = server.Caller{Who: "ann", Role: spec.RoleViewer}

var problemStories = []struct {
	name string
	do   func(webShop)
}{
	{"all is well", func(webShop) {}},
	{"a rollout has just begun", webShop.rollBroken},
	{"a failed backup", func(s webShop) { s.putBackup(); s.endBackup("the command exited with status 1") }},
	{"the backup of a stopped set is overdue", func(s webShop) {
		s.putBackup()
		s.endBackup("")
		s.Do(&state.SetStopped{Namespace: "shop", Set: "web", Stopped: true})
		s.rest()
		s.Advance(2 * time.Hour)
	}},
	{"a broken revision holds up a drain", func(s webShop) { s.rollBroken(); s.Do(&state.DrainNode{Name: "node-2"}); s.rest() }},
	{"two of three are sick", func(s webShop) { s.Sicken("shop", "web-0", "no"); s.Sicken("shop", "web-2", "no") }},
	{"a lost node holds up a rollout", func(s webShop) { s.lose("node-2"); s.roll(); s.rest() }},
	{"a forgotten node", func(s webShop) {
		s.lose("node-2")
		s.Do(&state.ForgetNode{Name: "node-2", ID: s.View().Node("node-2").ID})
	}},
	{"a drained node holds up a rollout", func(s webShop) { s.Do(&state.DrainNode{Name: "node-2"}); s.rest(); s.roll() }},
	{"a drain that waits for itself", func(s webShop) {
		s.Do(&state.ScaleSet{Namespace: "shop", Name: "web", Replicas: 6})
		s.rest()
		s.Do(&state.DrainNode{Name: "node-2"})
	}},
	{"a stopped set", func(s webShop) { s.Do(&state.SetStopped{Namespace: "shop", Set: "web", Stopped: true}) }},
	{"a slow stop", func(s webShop) {
		s.Sleep("node-2", true)
		s.Do(&state.SetStopped{Namespace: "shop", Set: "web", Stopped: true})
	}},
	{"a stopped member holds up a rollout", func(s webShop) {
		s.Do(&state.SetStopped{Namespace: "shop", Set: "web", Ordinal: new(1), Stopped: true})
		s.roll()
	}},
	{"frozen", func(s webShop) {
		s.Do(&state.SetFrozen{Frozen: true})
		s.Do(&state.ScaleSet{Namespace: "shop", Name: "web", Replicas: 5})
	}},
	{"paused", func(s webShop) { s.Do(&state.PauseRollout{Namespace: "shop", Name: "web", Paused: true}); s.roll() }},
	{"no node fits", func(s webShop) {
		s.put(func(set *spec.StatefulSet) { set.Spec.Replicas, set.Spec.Placement.MaxPerNode = new(6), 1 })
	}},
	{"a queue behind a slow start", func(s webShop) {
		s.Sleep("node-1", true)
		s.Do(&state.ScaleSet{Namespace: "shop", Name: "web", Replicas: 6})
	}},
	{"a sick member holds up a scale-down", func(s webShop) {
		s.Do(&state.ScaleSet{Namespace: "shop", Name: "web", Replicas: 1})
		s.Sicken("shop", "web-0", "no")
	}},
	{"a slow deletion", func(s webShop) { s.Sleep("node-2", true); s.Do(&state.DeleteSet{Namespace: "shop", Name: "web"}) }},
	{"changed and missing secrets", func(s webShop) {
		for name, is := range map[string]string{"web-0": spec.SecretChanged, "web-1": spec.SecretMissing, "web-2": spec.SecretChanged} {
			seen := s.member(name).Seen
			seen.StaleSecrets = []spec.StaleSecret{{Path: "/etc/supd/secrets/shop/db/password", State: is}}
			s.See(s.member(name), seen)
		}
	}},
	{"an overridden secret, and one that a recovery has lost", func(s webShop) {
		overridden, lost := s.member("web-0").Seen, s.member("web-1").Seen
		overridden.SecretOverrides = []string{"/etc/supd/secrets/shop/db/password"}
		lost.StaleSecrets = []spec.StaleSecret{{Path: "secret/tls/key", State: spec.SecretMissing}}
		s.See(s.member("web-0"), overridden)
		s.See(s.member("web-1"), lost)
	}},
	{"replaced and removed programs", func(s webShop) {
		for name, is := range map[string]string{"web-0": spec.FileReplaced, "web-1": spec.FileMissing, "web-2": spec.FileReplaced} {
			seen := s.member(name).Seen
			seen.OutdatedFiles = []spec.OutdatedFile{{Path: "/usr/bin/web", State: is}, {Path: "/usr/lib/libweb.so.1.2", State: spec.FileRemoved}}
			s.See(s.member(name), seen)
		}
	}},
	{"a node in trouble", func(s webShop) {
		s.SetStatus(func(r *explain.NodeReport) { r.Trouble = "its log cannot be written" })
	}},
	{"another node's disk hangs", func(s webShop) {
		s.lose("node-2")
		s.SetKnown(known.Facts{Doubts: []client.Doubt{{Node: "node-2", Reason: spec.ReasonNodeSilent, Since: s.Now(), DiskHung: true}}})
	}},
	{"this node's disk hangs", func(s webShop) {
		s.SetStatus(func(r *explain.NodeReport) { r.Trouble, r.NoVote = "its log cannot be written", true })
		s.SetKnown(known.Facts{Confirmed: s.Now().Add(-time.Minute)})
	}},
	{"a node has just restarted", func(s webShop) { s.unreported("node-3", 10*time.Second) }},
	{"a node never reports", func(s webShop) {
		s.unreported("node-3", time.Minute)
	}},
	{"a node listens on loopback", func(s webShop) {
		for name, raft := range map[string]string{"node-1": "10.0.0.1:7951", "node-3": "127.0.0.1:7951"} {
			n := *s.View().Node(name)
			n.Raft = raft
			s.Do(&state.RegisterNode{Node: n})
		}
		s.rest()
		s.unreported("node-3", time.Minute)
	}},
	{"a node took no part in a recovery", func(s webShop) {
		s.SetStatus(func(r *explain.NodeReport) {
			r.Trouble, r.Rejoin = "its log has diverged: run supd recover --rejoin", true
		})
		s.SetKnown(known.Facts{Confirmed: s.Now().Add(-time.Minute), Behind: true})
	}},
	{"one host is back after a power cut", func(s webShop) {
		s.SetStatus(func(r *explain.NodeReport) { r.Leader, r.Leading = "", false })
		s.SetKnown(known.Facts{Confirmed: s.Now().Add(-time.Minute), Own: map[string]state.Observation{
			"shop/web-0": {Epoch: s.member("web-0").Epoch, Phase: spec.MemberStopped, Reason: spec.ReasonHostRebooted},
		}})
	}},
	{"a member fails while there is no leader", func(s webShop) {
		seen := s.member("web-0").Seen
		seen.Ready = false
		s.SetKnown(known.Facts{Confirmed: s.Now().Add(-time.Minute), Own: map[string]state.Observation{"shop/web-0": seen}})
	}},
	{"a stop never finishes", func(s webShop) {
		s.Sleep("node-2", true)
		s.Do(&state.SetStopped{Namespace: "shop", Set: "web", Stopped: true})
		s.Settle()
		s.Advance(time.Hour)
	}},
	{"a drain never finishes", func(s webShop) {
		s.Sleep("node-2", true)
		s.Do(&state.DrainNode{Name: "node-2"})
		s.Settle()
		s.Advance(time.Hour)
	}},
	{"a start never finishes while the rollout is paused", func(s webShop) {
		s.Do(&state.PauseRollout{Namespace: "shop", Name: "web", Paused: true})
		s.Sleep("node-1", true)
		s.Do(&state.ScaleSet{Namespace: "shop", Name: "web", Replicas: 4})
		s.Settle()
		s.Advance(time.Hour)
	}},
	{"a restart of an old set has just begun", func(s webShop) {
		s.Advance(time.Hour)
		s.Sleep("node-3", true)
		s.Do(&state.Restart{Namespace: "shop", Set: "web"})
	}},
	{"a member crashes every half minute", func(s webShop) { s.crash("web-0", 12) }},
	{"a crash loop outlasts its events", func(s webShop) { s.crash("web-0", 500) }},
	{"a member is ready again after crashes", func(s webShop) {
		s.crash("web-0", 3)
		seen := s.member("web-0").Seen
		seen.Ready, seen.Reason, seen.Message = true, "", ""
		s.See(s.member("web-0"), seen)
		s.Advance(3 * time.Second)
	}},
	{"a user and a secret are missing", func(s webShop) {
		s.put(func(set *spec.StatefulSet) {
			set.Spec.Processes[0].Env = spec.Env{{Name: "A", FromFile: "/etc/shop/a"}}
		})
		s.rest()
		s.See(s.member("web-0"), state.Observation{Phase: spec.MemberFailed, Reason: spec.ReasonUserUnknown, Message: `there is no user "kafka" on this node`, MissingUser: "kafka"})
		s.See(s.member("web-1"), state.Observation{Phase: spec.MemberFailed, Reason: spec.ReasonSecretMissing, Message: "open /etc/shop/a: no such file or directory"})
	}},
	{"a lost node has many volumes", func(s webShop) {
		s.Do(&state.ScaleSet{Namespace: "shop", Name: "web", Replicas: 15})
		s.rest()
		s.lose("node-2")
	}},
	{"two members share a node while another is free", func(s webShop) {
		s.Do(&state.CordonNode{Name: "node-3", Cordon: true})
		set := servertest.Web(3)
		set.Metadata.Name, set.Metadata.Namespace = "db", "shop"
		s.Put(set)
		s.rest()
		s.Do(&state.CordonNode{Name: "node-3"})
	}},
	{"a fenced member fits on no other node", func(s webShop) {
		s.putPinned()
		s.lose("node-2")
	}},
	{"no leader", func(s webShop) {
		s.Sicken("shop", "web-0", "seen here")
		s.Sicken("shop", "web-1", "old news")
		s.SetStatus(func(r *explain.NodeReport) { r.Leader, r.Leading = "", false })
		s.SetKnown(known.Facts{Confirmed: s.Now(), Own: map[string]state.Observation{"shop/web-0": s.member("web-0").Seen}})
		s.Advance(time.Minute)
	}},
}

func TestProblems(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	for _, story := range problemStories {
		s := newShop()
		story.do(s)
		s.Settle()
		got, err := s.clientOf(t, anyViewer).Problems(t.Context(), "")
		if err != nil {
			t.Fatalf("%s: %v", story.name, err)
		}
		fmt.Fprintf(&out, "== %s\n", story.name)
		for _, p := range got.Items {
			fmt.Fprintf(&out, "%s %s %v: %s\n  %s\n  next: %s\n  since %v, members %v, holds up %v, progress %v\n",
				p.Severity, p.Reason, p.Object, p.Title, p.Message, p.Next, p.Since, p.Members, p.HoldsUp, p.Progress)
			if p.LastLogLine != "" {
				fmt.Fprintf(&out, "  log: %s\n", p.LastLogLine)
			}
			for _, r := range p.Remedies {
				fmt.Fprintf(&out, "  $ %s\n", r.Command)
				if r.Effect == "" {
					t.Errorf("%s: the remedy %s has no description of its effect", story.name, r.Command)
				}
			}
		}
	}
	golden(t, "problems.txt", []byte(out.String()))
}

func TestProblemsOfLimitedAccounts(t *testing.T) {
	t.Parallel()
	for _, story := range problemStories {
		s := newShop()
		own := servertest.Web(3)
		own.Metadata.Name = "mine"
		s.Put(own)
		s.rest()
		story.do(s)
		s.Settle()
		api := s.clientOf(t, server.Caller{Who: "bob", Role: spec.RoleViewer, Namespaces: []string{spec.DefaultNS}})
		got, err := api.Problems(t.Context(), "")
		if err != nil {
			t.Fatalf("%s: %v", story.name, err)
		}
		text, _ := json.Marshal(got)
		for _, hidden := range []string{"shop", "web", "unix:root", "supctl node", "cannot be written"} {
			if strings.Contains(string(text), hidden) {
				t.Errorf("%s: a limited account sees %q in %s", story.name, hidden, text)
			}
		}
	}
}

func TestFullDiskIsTheCause(t *testing.T) {
	t.Parallel()
	s := newShop()
	s.Sicken("shop", "web-0", "cannot write")
	s.rest()
	rd := explain.Reading{View: s.View(), Now: s.Now(), Known: s.Known(nil, s.Now())}
	own := client.Measured{Volumes: map[string]client.VolumeStats{"shop/data-web-0": {Disk: &client.DiskStats{SizeBytes: 1 << 30}}}}
	if got := explain.Problems(rd, explain.Scope{}, explain.Checkup{"node-1": {Measured: own}}).Items; len(got) != 1 || got[0].Title != "the disk used by data-web-0 is full" {
		t.Errorf("with a full disk mounted at the volume: got %+v, want one problem about that disk", got)
	}
	for free, want := range map[int64]string{
		0:        "the disk used by node-1 is full: 1;",
		1 << 30:  "web-0 is not ready: 1;the disk used by node-1 is nearly full: 0;",
		50 << 30: "web-0 is not ready: 1;",
	} {
		node := client.NodeStats{Disks: []client.DiskStats{{Name: client.DiskVolumes, SizeBytes: 100 << 30, FreeBytes: free}}}
		got := ""
		for _, p := range explain.Problems(rd, explain.Scope{}, explain.Checkup{"node-1": {Measured: client.Measured{Node: node}}}).Items {
			got += fmt.Sprintf("%s: %d;", p.Title, len(p.Members))
		}
		if got != want {
			t.Errorf("with %d bytes free got %q, want %q", free, got, want)
		}
	}
}

func TestADiskWithoutInodesIsFull(t *testing.T) {
	t.Parallel()
	s := newShop()
	s.rest()
	rd := explain.Reading{View: s.View(), Now: s.Now(), Known: s.Known(nil, s.Now())}
	for _, c := range []struct {
		inodes, free uint64
		want         string
	}{
		{inodes: 0, free: 0}, // as on Btrfs
		{inodes: 100_000, free: 0, want: "the disk used by node-1 is full"},
		{inodes: 100_000, free: 4000, want: "the disk used by node-1 is nearly full"},
		{inodes: 100_000, free: 6000},
		{inodes: 60_000_000, free: 1_000_000},
	} {
		disk := client.DiskStats{Name: client.DiskVolumes, SizeBytes: 100 << 30, FreeBytes: 50 << 30, Inodes: c.inodes, FreeInodes: c.free}
		measured := client.Measured{Node: client.NodeStats{Disks: []client.DiskStats{disk}}}
		got := ""
		for _, p := range explain.Problems(rd, explain.Scope{}, explain.Checkup{"node-1": {Measured: measured}}).Items {
			got += p.Title
			if !strings.Contains(p.Message, "inodes") {
				t.Errorf("the message %q does not name the cause", p.Message)
			}
		}
		if got != c.want {
			t.Errorf("with %d of %d inodes free got %q, want %q", c.free, c.inodes, got, c.want)
		}
	}
}

func TestLostDiskIsOneProblemWithItsMembers(t *testing.T) {
	t.Parallel()
	s := webShop{servertest.New("node-1")}
	s.Form(1)
	offer := func(classes []string, unavailable ...string) {
		n := *s.View().Node("node-1")
		n.StorageClasses, n.UnavailableClasses = classes, unavailable
		s.Do(state.Register(n))
	}
	expect := func(node explain.NodeCheckup, want string) {
		t.Helper()
		rd, got := explain.Reading{View: s.View(), Now: s.Now(), Known: s.Known(nil, s.Now())}, ""
		for _, p := range explain.Problems(rd, explain.Scope{}, explain.Checkup{"node-1": node}).Items {
			got += fmt.Sprintf("%s: %d;", p.Title, len(p.Members))
		}
		if got != want {
			t.Errorf("got the problems %q, want %q", got, want)
		}
	}
	offer([]string{"default"})
	s.put(func(*spec.StatefulSet) {})
	s.rest()

	s.Sicken("shop", "web-0", "cannot write")
	offer([]string{"default"}, "default")
	dead := client.Measured{Node: client.NodeStats{Disks: []client.DiskStats{{StorageClass: "default", Reason: "I/O error"}}}}
	expect(explain.NodeCheckup{Measured: dead, Trouble: "I/O error"}, "storage class default is unavailable on node-1: 3;")

	offer(nil)
	expect(explain.NodeCheckup{}, "node-1 no longer has storage class default: 3;")
}

func TestAStopThatCannotFinishIsAnError(t *testing.T) {
	t.Parallel()
	drain, scaleDown := &state.DrainNode{Name: "node-3"}, &state.ScaleSet{Namespace: "shop", Name: "web", Replicas: 2}
	for _, c := range []struct {
		cause  state.Command
		reason string
	}{{drain, spec.ReasonStillRunning}, {drain, spec.ReasonDeposed}, {scaleDown, spec.ReasonStillRunning}} {
		s := newShop()
		m := s.View().MemberNamed("shop", "web-2")
		s.Do(c.cause)
		s.Sleep(m.Node, true)
		s.Settle()

		seen := m.Seen
		seen.Ready, seen.Steady, seen.Reason, seen.Message = false, false, c.reason, "the process has not exited"
		s.See(s.View().MemberNamed("shop", "web-2"), seen)

		rd := explain.Reading{View: s.View(), Now: s.Now(), Known: s.Known(nil, s.Now())}
		problems := explain.Problems(rd, explain.Scope{}, nil).Items
		advisesReboot := func(p client.Problem) bool {
			return p.Severity == client.SeverityError && strings.Contains(p.Message, seen.Message) && strings.Contains(p.Next, "reboot")
		}
		if !slices.ContainsFunc(problems, advisesReboot) {
			t.Errorf("%T, %s: got %+v, want an error with the node's message and the advice to reboot", c.cause, c.reason, problems)
		}
	}
}

func TestEveryAdvisedCommandHasAnEffect(t *testing.T) {
	t.Parallel()
	for _, r := range explain.Reasons() {
		if r.Command != "supctl {override}" && explain.Remedy(r.Command).Effect == "" {
			t.Errorf("%s: %q has no row in explain's remedies", r.Word, r.Command)
		}
	}
}

// BenchmarkProblems uses 1000 sets of three members on 100 nodes, five of which are lost.
func BenchmarkProblems(b *testing.B) {
	s := webShop{servertest.New("node-1")}
	s.Form(100)
	for i := range 1000 {
		set := servertest.Web(3)
		set.Metadata.Name = fmt.Sprint("web", i)
		s.Put(set)
	}
	s.rest()
	for i := range 5 {
		s.lose(fmt.Sprint("node-", 10+i))
	}
	rd := explain.Reading{View: s.View(), Now: s.Now(), Report: s.Status(), Known: s.Known(nil, s.Now())}
	for b.Loop() {
		if got := explain.Problems(rd, explain.Scope{}, explain.Checkup{}); len(got.Items) != 5 {
			b.Fatalf("got %d problems, want one for each lost node", len(got.Items))
		}
	}
}
