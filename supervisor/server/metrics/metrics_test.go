package metrics_test

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/explain"
	"supd/supervisor/core/known"
	"supd/supervisor/server"
	"supd/supervisor/server/metrics"
	"supd/supervisor/spec"
	"supd/supervisor/test/manualtest"
	"supd/supervisor/test/servertest"
)

var update = flag.Bool("update", false, "rewrite the printed parts of the manual")

const (
	page    = "../../../configs/docs/reference/metrics.md"
	shipped = "../../../configs/monitoring/"
)

// story is a leader that has every series. Set web is in the namespaces default and blog, with a member on each node.
// Set db in blog has failover and the service db-rw. The service lost selects no set.
type story struct{ *servertest.Node }

func newStory() story {
	n := servertest.New("node-1")
	n.Form(3)
	for _, ns := range []string{"default", "blog"} {
		set := servertest.Web(3)
		set.Metadata.Namespace = ns
		set.Spec.Processes[0].Backups = []spec.Backup{{Name: "nightly", Command: []string{"dump"}, Every: spec.Duration(time.Hour)}}
		n.Put(set)
		n.Settle()
	}
	n.PutArchiveProgram("blog", true)
	replicated := servertest.Archived(3)
	replicated.Metadata.Namespace, replicated.Metadata.Name, replicated.Spec.ServiceName = "blog", "db", "db"
	n.Put(replicated)
	n.Settle()
	n.Do(&state.SetAddressPool{Pool: spec.AddressPool{IPv4: spec.LocalPools.Addr().String() + "/24"}})
	n.Do(&state.PutService{Namespace: "blog", Name: "db-rw", UID: "db-rw", Spec: spec.ServiceSpec{
		Selector: map[string]string{spec.SelectSet: "db", spec.SelectRole: spec.RolePrimary},
		Address:  spec.AddressAuto,
		Ports:    []spec.Port{{Name: "http", Port: 80}},
	}})
	n.PutService("lost", spec.ServiceSpec{Selector: map[string]string{spec.SelectSet: "gone"}, Ports: []spec.Port{{Name: "http", Port: 80, NodePort: 30080}}})
	m := n.View().MemberNamed("default", "web-0")
	seen := m.Seen
	seen.Role, seen.Restarts = "primary", 4
	seen.Certificate.ExpiresAt = servertest.Epoch.Add(spec.CertificateLifetime)
	seen.Program.Notices = "connections\n"
	n.See(m, seen)
	n.Sicken("default", "web-1", "exit status 1")
	n.SetStatus(func(r *explain.NodeReport) {
		r.Snapshot, r.SnapshotEvery, r.CertificateUntil = servertest.Epoch, time.Hour, servertest.Epoch.Add(time.Hour)
	})
	return story{n}
}

// following returns the story on a node that does not lead and has not caught up.
func (s story) following() story {
	s.SetStatus(func(r *explain.NodeReport) {
		r.Leading, r.Behind, r.Leader, r.LeaderAPI = false, true, "node-2", "no address"
	})
	return s
}

func (s story) Measure(ctx context.Context) api.Measured {
	m := s.Node.Measure(ctx)
	m.Node.Disks = append(m.Node.Disks, api.DiskStats{Name: api.VolumesDisk("default"), StorageClass: "default", SizeBytes: 10, FreeBytes: 9})
	m.Volumes["default/data-web-0"] = api.VolumeStats{UsedBytes: 7, Disk: &api.DiskStats{SizeBytes: 10, FreeBytes: 3}, Quota: &api.DiskStats{SizeBytes: 10, FreeBytes: 3}}
	delete(m.Members, "blog/web-0")
	delete(m.Volumes, "blog/data-web-0")
	return m
}

// get sends a request as a viewer that is limited to the given namespaces, if there are any.
func (s story) get(t *testing.T, path string, namespaces ...string) string {
	t.Helper()
	o, w := s.Options(), httptest.NewRecorder()
	o.Meter = s
	viewer := server.Caller{Who: "account:viewer", Role: spec.RoleViewer, Namespaces: namespaces}
	servertest.As(viewer, server.New(o).Handler()).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://localhost"+path, nil))
	if w.Code != http.StatusOK {
		t.Fatalf("GET %s = %d %s", path, w.Code, w.Body)
	}
	return w.Body.String()
}

var (
	sampleLine = regexp.MustCompile(`(?m)^(\w+)(\{.*\})? `)
	labelPair  = regexp.MustCompile(`(\w+)(?:=|!=|=~)"([^"]*)"`)
)

// labelsOf returns the values of each label of each series name in an answer.
func labelsOf(answer string) map[string]map[string][]string {
	out := map[string]map[string][]string{}
	for _, line := range sampleLine.FindAllStringSubmatch(answer, -1) {
		if out[line[1]] == nil {
			out[line[1]] = map[string][]string{}
		}
		for _, l := range labelPair.FindAllStringSubmatch(line[2], -1) {
			if labels := out[line[1]]; !slices.Contains(labels[l[1]], l[2]) {
				labels[l[1]] = append(labels[l[1]], l[2])
			}
		}
	}
	return out
}

func TestSeriesHaveObjectLabels(t *testing.T) {
	t.Parallel()
	got := newStory().get(t, "/v1/metrics")
	for text, want := range map[string]bool{
		`supd_statefulset_replicas_ready{namespace="default",statefulset="web"} 2`:                                      true,
		`supd_statefulset_replicas_ready{namespace="blog",statefulset="web"} 3`:                                         true,
		`supd_member_restarts_total{member="web-0",namespace="default",node="node-1",statefulset="web"} 4`:              true,
		`supd_backup_last_success_timestamp_seconds{backup="nightly",kind="data",namespace="blog",statefulset="web"} 0`: true,
		`supd_node_state{node="node-3",state="Ready"} 1`:                                                                true,
		`supd_archive_window_end_timestamp_seconds{namespace="blog",statefulset="db"} 0`:                                true,
		`supd_archive_failing{backup="archive-check",namespace="blog",statefulset="db"} 0`:                              true,
		`supd_archive_recent_gap{namespace="blog",statefulset="web"}`:                                                   false, // this set has no archive
		`supd_raft_voters_spare 1`:                                 true,
		`supd_member_ready{member="web-0",namespace="blog"`:        true,
		`supd_member_memory_bytes{member="web-0",namespace="blog"`: false, // not measured
		`supd_volume_used_bytes{member="web-0",namespace="blog"`:   false,
		`member="web-1"`: false, // this member runs on another node
		`job="`:          false,
		`instance="`:     false,
	} {
		if strings.Contains(got, text) != want {
			t.Errorf("the response contains %s: got %t, want %t", text, !want, want)
		}
	}
}

func TestServicesHaveSeries(t *testing.T) {
	t.Parallel()
	s := newStory()
	got, open := s.get(t, "/v1/metrics"), s.View().Service("blog", "db-rw").Open
	for _, want := range []string{
		fmt.Sprintf(`supd_service_info{address=%q,holder=%q,namespace="blog",service="db-rw"} 1`, open.Address, s.View().MemberNamed("blog", "db-0").Node),
		`supd_service_target{member="db-0",namespace="blog",service="db-rw"} 1`,
		`supd_service_targets{namespace="blog",service="db-rw"} 1`,
		`supd_service_misconfigured{namespace="blog",service="db-rw"} 0`,
		`supd_service_targets{namespace="default",service="lost"} 0`,
		`supd_service_misconfigured{namespace="default",service="lost"} 1`,
	} {
		if !strings.Contains(got, want) {
			t.Errorf("the response lacks %s", want)
		}
	}
}

func TestALeaderWithoutAQuorumReportsNoLeaderAndNoSets(t *testing.T) {
	t.Parallel()
	s := newStory()
	s.SetKnown(known.Facts{Now: s.Now(), Confirmed: s.Now().Add(-time.Minute)})
	if got := s.get(t, "/v1/metrics"); strings.Contains(got, "supd_statefulset_condition") || !strings.Contains(got, `supd_raft_has_leader{node="node-1"} 0`) {
		t.Errorf("got these metrics, want no leader and no sets:\n%s", got)
	}
}

func TestFollowerReportsOnlyItself(t *testing.T) {
	t.Parallel()
	for name, labels := range labelsOf(newStory().following().get(t, "/v1/metrics")) {
		if !slices.Equal(labels["node"], []string{"node-1"}) || strings.HasPrefix(name, "supd_statefulset") {
			t.Errorf("a follower reports %s %v, want only the series of its own node", name, labels)
		}
	}
}

func TestLimitedAccountSeesOnlyItsSeries(t *testing.T) {
	t.Parallel()
	all := labelsOf(newStory().get(t, "/v1/metrics", "blog"))
	for name, labels := range all {
		if !slices.Equal(labels["namespace"], []string{"blog"}) {
			t.Errorf("an account limited to blog sees %s %v, want only series of blog", name, labels)
		}
	}
	if all["supd_statefulset_condition"] == nil || all["supd_member_ready"] == nil || all["supd_volume_size_bytes"] == nil {
		t.Errorf("an account limited to blog sees only %v, want the series of its sets, members and volumes", all)
	}
}

func TestTargets(t *testing.T) {
	t.Parallel()
	s := newStory()
	if got := s.get(t, "/v1/prometheus/targets"); got != "[]\n" {
		t.Errorf("without a port named metrics: got %s, want an empty list", got)
	}
	var got []metrics.Target
	if err := json.Unmarshal([]byte(s.get(t, "/v1/prometheus/targets?port=http", "default")), &got); err != nil || len(got) != 3 {
		t.Fatalf("an account limited to one namespace got %v, %v, want three targets", got, err)
	}
	if sick := s.View().MemberNamed("default", "web-1"); got[1].Targets[0] != sick.IP+":8080" || got[1].Labels["member"] != "web-1" {
		t.Errorf("web-1 at %s is listed as %v", sick.IP, got[1])
	}
}

func TestMetricsPage(t *testing.T) {
	answer := newStory().get(t, "/v1/metrics")
	leader, follower, open := labelsOf(answer), newStory().following().get(t, "/v1/metrics"), labelsOf(newStory().get(t, "/metrics"))
	var b strings.Builder
	b.WriteString("| Metric | Labels | Type | Source | Description |\n|---|---|---|---|---|\n")
	for _, m := range regexp.MustCompile(`# HELP (supd_\w+) (.*)\n# TYPE \w+ (\w+)`).FindAllStringSubmatch(answer, -1) {
		name, from := m[1], "leader"
		if strings.Contains(follower, m[0]) {
			from = "each node"
			delete(leader[name], "node")
		}
		if open[name] != nil {
			from += ", public"
		}
		var labels []string
		for _, label := range slices.Sorted(maps.Keys(leader[name])) {
			text := "`" + label + "`"
			if slices.Contains([]string{"kind", "phase", "pool", "state", "type", "why"}, label) {
				text += " (" + strings.Join(slices.Sorted(slices.Values(leader[name][label])), ", ") + ")"
			}
			labels = append(labels, text)
		}
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s | %s |\n", name, strings.Join(labels, ", "), m[3], from, m[2])
	}
	manualtest.Printed(t, *update, page, "metrics", b.String())
}
