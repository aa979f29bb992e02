package server_test

import (
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/server"
	"supd/supervisor/spec"
)

// putBackup gives web an hourly backup, whose first run starts on web-0.
func (s webShop) putBackup() {
	s.put(func(set *spec.StatefulSet) {
		set.Spec.Processes[0].Backups = []spec.Backup{{Name: "hourly", Command: []string{"dump"}, Every: spec.Duration(time.Hour)}}
	})
}

// endBackup reports the result of the run in progress.
func (s webShop) endBackup(failure string) {
	run := s.View().Set("shop", "web").Backups[0].Running
	m := s.View().Member("shop", "web", run.Ordinal)
	seen := m.Seen
	seen.Backups = []state.BackupResult{{Run: run.ID, Failure: failure}}
	s.See(m, seen)
}

func TestBackedUpCondition(t *testing.T) {
	t.Parallel()
	s := newShop()
	c := s.clientOf(t, anyViewer)
	for _, step := range []struct {
		do                      func()
		status, reason, command string
	}{
		{s.putBackup, "False", spec.ReasonBackupPending, ""},
		{func() { s.Advance(4 * time.Hour) }, "False", spec.ReasonBackupPending, ""}, // the run is within its timeout
		{func() { s.endBackup("no space") }, "False", spec.ReasonBackupFailed, "supctl logs web-0 -c backup-hourly -n shop"},
		{s.rest, "False", spec.ReasonBackupFailed, "supctl logs web-0 -c backup-hourly -n shop"}, // a retry is running
		{func() { s.endBackup("") }, "True", spec.ReasonBackupSucceeded, ""},
		{func() { s.Advance(time.Hour + 5*time.Minute) }, "False", spec.ReasonBackupOverdue, "supctl backup web hourly --wait -n shop"},
		{s.Settle, "False", spec.ReasonBackupOverdue, "supctl describe sts web -n shop"}, // a late run is no success yet
		{func() { s.endBackup("") }, "True", spec.ReasonBackupSucceeded, ""},
	} {
		step.do()
		set, _, err := client.Get[spec.StatefulSet](t.Context(), c, client.StatefulSets, "shop", "web", client.ReadOptions{})
		if err != nil {
			t.Fatal(err)
		}
		x, err := c.Explain(t.Context(), client.StatefulSets, "shop", "web")
		if err != nil {
			t.Fatal(err)
		}
		got := set.Status.Conditions[len(set.Status.Conditions)-1]
		if got.Type != spec.ConditionBackedUp || got.Status != step.status || got.Reason != step.reason || set.Status.Backups[0].Reason != step.reason || x.Command != step.command {
			t.Fatalf("the condition is %+v and explain suggests %q, want %s, %s and %q", got, x.Command, step.status, step.reason, step.command)
		}
	}
}

func TestRequestBackup(t *testing.T) {
	t.Parallel()
	s := newShop()
	s.putBackup()
	operatorOf := func(ns string) server.Caller {
		return server.Caller{Who: "bob", Role: spec.RoleOperator, Namespaces: []string{ns}}
	}
	for _, c := range []struct {
		caller        server.Caller
		name, refusal string
	}{
		{anyViewer, "hourly", "operator"},
		{operatorOf("blog"), "hourly", "shop"},
		{operatorOf("shop"), "", "invalid backup name"},
		{operatorOf("shop"), "daily", "Valid names: hourly"},
		{operatorOf("shop"), "hourly", ""},
	} {
		_, err := s.clientOf(t, c.caller).RequestBackup(t.Context(), "shop", "web", client.BackupRequest{Name: c.name}, client.WriteOptions{})
		requested := !s.View().Set("shop", "web").Backups[0].Requested.IsZero()
		if requested != (c.refusal == "") || requested != (err == nil) || (err != nil && !strings.Contains(err.Error(), c.refusal)) {
			t.Errorf("%+v requests %q: %v, recorded: %v, want refusal %q", c.caller, c.name, err, requested, c.refusal)
		}
	}
}

func TestABackupCountsOnceTowardTheQuota(t *testing.T) {
	t.Parallel()
	set := func(limits string) string {
		return app("replicas = 2", "limits { memory = \"1Gi\" }\nbackup \"b\" {\ncommand = [\"dump\"]\nevery = \"1h\"\n"+limits+"\n}")
	}
	g := newTeams(t)
	g.taken(g.apply(g.admin, shop(`quota { memory = "3Gi" }`)))
	g.refused(g.apply(g.team, set("")), "backup b has no memory limit")
	g.refused(g.apply(g.team, set(`limits { memory = "2Gi" }`)), "quota.memory is 3Gi, but the sets request 4Gi")
	g.taken(g.apply(g.team, set(`limits { memory = "1Gi" }`)))
}

// A released supctl edit decodes a set without its backups and writes the rest back.
func TestOnlyACurrentClientRemovesBackups(t *testing.T) {
	t.Parallel()
	s := newShop()
	_, hs := serve(t, s.Node)
	url := hs.URL + "/v1/namespaces/shop/statefulsets/web"
	_, withoutBackups := httpGet(t, url)
	s.putBackup()
	_, b := request(t, "PUT", url, nil, string(withoutBackups))
	if !strings.Contains(string(b), "ClientTooOld") || len(s.View().Backups(s.View().Set("shop", "web"))) != 1 {
		t.Errorf("an earlier client got %s, and the set has the backups %v", b, s.View().Backups(s.View().Set("shop", "web")))
	}
	if _, b := request(t, "PUT", url, map[string]string{"User-Agent": client.UserAgent}, string(withoutBackups)); strings.Contains(string(b), "ClientTooOld") {
		t.Errorf("a current client got %s", b)
	}
}
