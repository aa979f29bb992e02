package system

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"supd/supervisor/test/waittest"
)

// walkMutation is a bug that a walk must find. A walk that never triggers the bug proves nothing, so each mutation runs with the first
// seed whose walk triggers it early.
type walkMutation struct {
	name  string
	edits []edit
	hosts bool
	meets func(steps []walkStep) bool // reports whether the first steps trigger the bug; nil if any walk of changed definitions does
	want  string                      // text that the walk's failure must contain
	// intervention is the intervention that the first step must have, or "" for none.
	intervention string
	// sabotage is set for a bug that TestLabSabotage must find. It names the sabotage that triggers the bug.
	sabotage string
	// opening is set for a bug that the opening of every short walk must find.
	opening bool
}

// walkMutations are bugs that supd once had. TestSoakWalkFindsMutations tries the one named by SUPD_WALK_PLANT, or all of them.
var walkMutations = []walkMutation{
	{
		name:  "members are not fenced without a keeper",
		edits: []edit{{"supervisor/keeper/guard/guard.go", "guardStep(now, deadline, length, g.alone,", "guardStep(now, now+time.Hour, length, g.alone,"}},
		meets: func(s []walkStep) bool { return s[0].is(partSupd, partKeeper) && s[0].lasts > 2 },
		want:  "overlapping instances",
	},
	{
		name:    "a stop leaves no mark",
		edits:   []edit{{"supervisor/agent/job.go", "j.disk.EndRun(j.wasRunning)", ""}},
		hosts:   true,
		opening: true,
		want:    "older copy is used",
	},
	{
		name:    "a current copy is refused",
		edits:   []edit{{"volumes/mount.go", "last := p.lastRun(v)", "last := p.lastRun(v)\nif h.isCopy(volumeDir) {\nlast.Epoch++\n}"}},
		hosts:   true,
		opening: true,
		want:    "false refusal",
	},
	{
		name:  "a new leader does not wait for earlier leases",
		edits: []edit{{"supervisor/control/lease.go", "return from.Add(lease.Over(l.Longest(v.Cluster.Lease.D())))", "return from.Add(lease.Over(l.Own))"}},
		meets: func(s []walkStep) bool { return s[0].lease > 0 && s[0].kill }, // a different rule covers a clean shutdown
		want:  "overlapping instances",
	},
	{
		name:  "a returning keeper restarts dead members",
		edits: []edit{{"supervisor/keeper/engine/adopt.go", "\t\tp.hold(\"exited while the keeper was not running\")\n", ""}},
		meets: func(s []walkStep) bool {
			return s[0].is(partSupd, partKeeper, partMembers) && s[0].down[2] == partMembers && s[0].lasts > 2 && s[0].gap > 3e9 &&
				slices.Index(s[0].back, partKeeper) < slices.Index(s[0].back, partSupd) && s[0].while != nil && s[0].while[0].do == "abandon"
		},
		want: "overlapping instances",
	},
	{
		name: "recovery from a snapshot reuses epochs",
		edits: []edit{
			{"raftstore/state/cluster_recover.go", "return max(n+least, uint64(max(now.UnixMilli(), 0))<<10) + spread", "return n + least + 0*spread"},
			{"raftstore/state/node_report.go", "if c.Epoch <= t.Cluster.Epoch || c.Epoch > lastEpoch {", "if c.Epoch > 0 {"},
			{"supervisor/agent/reconcile/diff.go", "if f.Overtaken >= m.Epoch && p.Cluster != nil", "if f.Overtaken > 1<<63 && p.Cluster != nil"},
		},
		meets: func(s []walkStep) bool { return s[0].is(partStores) && s[1].is(partStores) },
		want:  "not healed",
	},
	{
		name:  "a once-only init step runs again",
		edits: []edit{{"supervisor/agent/reconcile/once.go", "\tif len(used) == 0 {", "\tif len(fresh) > 0 {"}},
		meets: func(s []walkStep) bool {
			return s[0].is() && slices.ContainsFunc(s[0].first, func(d walkAction) bool { return d.do == "remake" && d.pick%3 > 0 })
		},
		want: "rows are gone",
	},
	{
		name:  "a missing disk is not noticed",
		edits: []edit{{"volumes/mount.go", "case m.own == nil && h.Mount != nil:", "case m.own == nil && h.Mount != nil && false:"}},
		hosts: true,
		meets: func(s []walkStep) bool { return s[0].is(partDisk) && len(s[0].first)+len(s[0].while) == 0 }, // an action could stop the member
		want:  "rows are left behind",
	},
	{
		name:  "a rollout does not wait for minReady",
		edits: []edit{{"supervisor/spec/default.go", "\t\treturn DefaultMinReady.D()\n", "\t\treturn 0\n"}},
		want:  "and should have stopped at",
	},
	{
		name: "a changed probe reaches all members together",
		edits: []edit{
			{"supervisor/core/plan/disrupt.go", "\t\tupdateInPlace: \"will be updated without a restart once %[1]s (%[2]s)\",\n", ""},
			{"supervisor/core/plan/update.go", "Budget: w.spendBudget(m, exemption),", "Budget: max(1000*w.spendBudget(m, exemption), state.OnlyUnready),"},
		},
		want: "a wrong liveness probe: it reached",
	},
	{
		name: "a pending stop suspends repair", edits: pendingStopSuspendsRepair, intervention: interveneRefusedStop,
		meets: func(s []walkStep) bool { return s[0].is() },
		want:  "not repaired",
	},
	{
		name: "undelete forgets the stop of a member", edits: undeleteForgetsStop, intervention: interveneUndelete,
		meets: func(s []walkStep) bool { return s[0].is() && s[0].lasts > 1 },
		want:  "stop is lost",
	},
	{
		name: "only one of two directories is adopted", edits: adoptionTakesOne, intervention: interveneAdopt,
		meets: func(s []walkStep) bool { return s[0].gap == 0 },
		want:  "does not have its old directories",
	},
	{
		name:  "the final pass skips files that the first pass copied",
		edits: []edit{{"supervisor/agent/copier/rsync.go", `"--inplace", "--delete",`, `"--inplace", "--ignore-existing", "--delete",`}},
		meets: func(s []walkStep) bool {
			return s[0].is() && len(s[0].first) == 1 && s[0].first[0].do == "move" && s[0].first[0].pick%5 > 0 && s[0].first[0].pick%2 == 0 && s[0].while == nil
		},
		want: "rows are not copied",
	},
	{
		name:    "the final pass trusts the size and time of a file",
		edits:   []edit{{"volumes/copy_prepare.go", `case regular && w.trust.StaleTime != 0:`, `case regular && w.trust.StaleTime < 0:`}},
		opening: true,
		want:    "a write is not copied",
	},
	{
		name:    "a snapshot lacks the contents of files",
		edits:   []edit{{"supervisor/agent/copier/clone.go", `reflink = "--reflink=auto"`, `reflink = "--attributes-only"`}},
		opening: true,
		want:    "wrong snapshot",
	},
	{
		name:    "a restore copies the current volumes",
		edits:   []edit{{"supervisor/agent/copier/clone.go", "\ts, err := a.inspect(", "\tif own := a.view.Volume(a.Target.Namespace, a.Target.ClaimName()); own.Node == a.Target.Node {\n\t\ta.Source = own\n\t}\n\ts, err := a.inspect("}},
		opening: true,
		want:    "wrong restore",
	},
	{
		name:    "a failed backup counts as a success",
		edits:   []edit{{"supervisor/agent/backup.go", "err != nil {\n\t\t\tend.result.Failure", "err != nil && ctx.Err() != nil {\n\t\t\tend.result.Failure"}},
		opening: true,
		want:    "false backup",
	},
	{
		name:     "a lost route is not restored",
		edits:    []edit{{"supervisor/keeper/network/reconcile.go", "return a.restoreRoutes(end, r.state.source, fixed)", "return nil"}},
		sabotage: "delete routes",
		want:     "unexplained failure",
	},
	{
		name:     "a firewall that drops packets is not reported",
		edits:    []edit{{"supervisor/keeper/network/reconcile.go", "\t\t\tpresent.add(a.filtered.cutOff, a.Member)\n", ""}},
		sabotage: "drop forwarded packets",
		want:     "unexplained failure",
	},
	{
		name:     "a replaced program is not reported",
		edits:    []edit{{"supervisor/keeper/proc/codewatch.go", "case intact:\n\t\tcase replaced, removed:", "case intact, replaced:\n\t\tcase removed:"}},
		sabotage: "upgrade the program",
		want:     "unexplained failure",
	},
}

// is reports whether the step takes down exactly these parts, and leaves the lease unchanged.
func (s walkStep) is(parts ...string) bool {
	return s.lease == 0 && slices.Equal(slices.Sorted(slices.Values(s.down)), slices.Sorted(slices.Values(parts)))
}

// seed returns the first seed whose walk triggers the bug, or 0 if there is none.
func (p *walkMutation) seed() uint64 {
	if p.meets == nil && p.sabotage == "" {
		return 1
	}
	for seed := uint64(1); seed < 100_000; seed++ {
		if p.sabotage != "" {
			if first := sabotageSchedule(seed, 1, false)[0].all; len(first) == 1 && first[0].name == p.sabotage {
				return seed
			}
		} else if steps := walkSchedule(seed, 3, p.hosts); steps[0].intervention.do == p.intervention && p.meets(steps) {
			return seed
		}
	}
	return 0
}

// TestWalkMutationsFit checks that each mutation still applies to the source, and that some seed triggers it.
func TestWalkMutationsFit(t *testing.T) {
	t.Parallel()
	for _, p := range walkMutations {
		if _, err := changedFiles(p.edits); err != nil {
			t.Errorf("%s: %v", p.name, err)
		}
		seed := p.seed()
		if seed == 0 {
			t.Errorf("%s: no seed triggers the bug", p.name)
			continue
		}
		if p.sabotage == "" {
			t.Logf("%s: seed %d: %v", p.name, seed, walkSchedule(seed, 1, p.hosts))
		}
	}
}

// TestSoakWalkFindsMutations builds the daemons with each mutation in turn, and expects a walk to fail because of it. If SUPD_WALK_BIN is
// set, the test uses that build instead.
func TestSoakWalkFindsMutations(t *testing.T) {
	waittest.Long(t)
	which := cmp.Or(os.Getenv("SUPD_WALK_PLANT"), "all")
	if i := slices.IndexFunc(walkMutations, func(p walkMutation) bool { return p.name == which }); which != "all" && i < 0 {
		t.Fatalf("there is no mutation named %s", which)
	}
	for _, p := range walkMutations {
		if which != "all" && which != p.name {
			continue
		}
		t.Run(strings.ReplaceAll(p.name, " ", "-"), func(t *testing.T) { p.find(t) })
	}
}

func (p *walkMutation) find(t *testing.T) {
	bin := os.Getenv("SUPD_WALK_BIN") // a build that has the bug
	if bin == "" {
		var err error
		if bin, err = buildDaemons(t.TempDir(), false, p.edits); err != nil {
			t.Fatal(err)
		}
		if out, err := exec.Command("go", "build", "-o", bin, "supd/cmd/supctl").CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	test := "^TestLongWalk$"
	switch {
	case p.sabotage != "":
		test = "^TestLabSabotage$"
	case p.hosts:
		test = "^TestLabWalkHosts$"
	case p.meets == nil && !p.opening:
		test = "^TestLongWalkChanges$"
	}
	c := exec.Command("/proc/self/exe", "-test.run="+test, "-test.v", "-test.timeout=20m")
	c.Env = append(os.Environ(), "SUPD_WALK_BIN="+bin, "SUPD_TEST_LONG=1", fmt.Sprintf("SUPD_WALK_SEED=%d", p.seed()))
	if !p.opening {
		c.Env = append(c.Env, "SUPD_WALK_FOR=2m")
	}
	out, err := c.CombinedOutput()
	found := false
	for line := range strings.Lines(string(out)) {
		if strings.Contains(line, p.want) || strings.Contains(line, " step ") {
			t.Log(strings.TrimSpace(line))
		}
		found = found || strings.Contains(line, p.want)
	}
	if err == nil || !found {
		t.Errorf("the walk did not find the bug: want a failure with %q, got %v: %s", p.want, err, out)
	}
}
