package metrics_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"supd/supervisor/test/manualtest"
	"supd/supervisor/test/waittest"
)

type rule struct {
	Alert, Expr, For    string
	Labels, Annotations map[string]string
}

func shippedRules(t *testing.T) (all []rule) {
	t.Helper()
	var file struct{ Groups []struct{ Rules []rule } }
	if err := yaml.Unmarshal([]byte(manualtest.Page(t, shipped+"supd-alerts.yml")), &file); err != nil {
		t.Fatal(err)
	}
	for _, g := range file.Groups {
		all = append(all, g.Rules...)
	}
	return all
}

// boardQueries returns the queries of the Grafana board's panels and variables.
func boardQueries(t *testing.T) (panels, variables []string) {
	t.Helper()
	var board struct {
		Panels     []struct{ Targets []struct{ Expr string } }
		Templating struct{ List []struct{ Query string } }
	}
	if err := json.Unmarshal([]byte(manualtest.Page(t, shipped+"grafana.json")), &board); err != nil || len(board.Panels) == 0 {
		t.Fatalf("the board has no panels: %v", err)
	}
	for _, p := range board.Panels {
		for _, q := range p.Targets {
			panels = append(panels, strings.ReplaceAll(q.Expr, "$__rate_interval", "1m"))
		}
	}
	for _, v := range board.Templating.List {
		variables = append(variables, v.Query)
	}
	return panels, variables
}

func TestAlertsAndBoardUseExistingSeries(t *testing.T) {
	t.Parallel()
	have := labelsOf(newStory().get(t, "/v1/metrics"))
	queries := slices.Concat(boardQueries(t))
	for _, r := range shippedRules(t) {
		queries = append(queries, r.Expr)
	}
	for _, used := range regexp.MustCompile(`\b((?:supd|go|process)_\w+)(\{.*?\})?`).FindAllStringSubmatch(strings.Join(queries, "\n"), -1) {
		if have[used[1]] == nil {
			t.Errorf("there is no series %s", used[1])
		}
		for _, l := range labelPair.FindAllStringSubmatch(used[2], -1) {
			if l[1] != "job" && have[used[1]][l[1]] == nil {
				t.Errorf("%s has no label %s", used[1], l[1])
			}
		}
	}
}

// TestAlertsPage prints the alerts into the manual, where supctl's tests check that their commands exist.
func TestAlertsPage(t *testing.T) {
	var b strings.Builder
	b.WriteString("| Alert | Fires after | Severity | Summary | Command |\n|---|---|---|---|---|\n")
	for _, r := range shippedRules(t) {
		if !strings.HasPrefix(r.Annotations["command"], "supctl ") {
			t.Errorf("alert %s does not suggest a supctl command", r.Alert)
		}
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s | `%s` |\n", r.Alert, r.For, r.Labels["severity"], r.Annotations["summary"], r.Annotations["command"])
	}
	label := regexp.MustCompile(`\{\{ \$labels\.(\w+) \}\}`)
	manualtest.Printed(t, *update, page, "alerts", label.ReplaceAllStringFunc(b.String(), func(s string) string {
		return strings.ToUpper(label.ReplaceAllString(s, "$1"))
	}))
}

type object = map[string]any

// promtool runs promtool on a file with the given content.
func promtool(t *testing.T, content object, args ...string) {
	t.Helper()
	if _, err := exec.LookPath("promtool"); err != nil {
		t.Skip("needs promtool, from the package prometheus")
	}
	text, err := yaml.Marshal(content)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	file := filepath.Join(dir, "input.yml")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("promtool", append(args, file)...)
	cmd.Env = append(os.Environ(), "TMPDIR="+dir)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("promtool %s: %v\n%s", args, err, out)
	}
}

func TestBoardQueriesParse(t *testing.T) {
	t.Parallel()
	panels, _ := boardQueries(t)
	var rules []object
	for i, q := range panels {
		rules = append(rules, object{"record": fmt.Sprint("panel", i), "expr": q})
	}
	promtool(t, object{"groups": []object{{"name": "board", "rules": rules}}}, "check", "rules")
}

// spell returns a sample for every 30 seconds: the first value for 10 minutes, the second for 70, and the first again for
// 20. "_" is a missing sample.
func spell(well, ill string) string {
	return strings.Repeat(well+" ", 20) + strings.Repeat(ill+" ", 140) + strings.TrimSpace(strings.Repeat(well+" ", 40))
}

type series = map[string]string

const (
	available   = `supd_statefulset_condition{type="Available"}`
	blocked     = `supd_statefulset_condition{type="ScaleDownBlocked"}`
	progressing = `supd_statefulset_condition{type="Progressing",reason=`
	backedUp    = `supd_statefulset_condition{type="BackedUp",reason=`
)

// incidents are the inputs that make each alert fire. An input without an alert must not fire any.
var incidents = []struct {
	alert string
	input series
}{
	{"SupdSetUnavailable", series{available: spell("1", "0")}},
	{"SupdSetUnavailable", series{ // the leader changes just before the check, and one scrape finds none
		`supd_statefulset_condition{type="Available",instance="a"}`: "1x19 0x133 stale",
		`supd_statefulset_condition{type="Available",instance="b"}`: "_x155 0x4 1x39",
	}},
	{"", series{available: spell("1", "0"), progressing + `"StoppedByUser"}`: spell("_", "0")}},
	{"", series{available: spell("1", "0"), progressing + `"RollingUpdate"}`: spell("_", "1"), "supd_statefulset_replicas": spell("3", "3"), "supd_statefulset_replicas_available": spell("3", "2")}},
	{"SupdSetUnavailable", series{available: spell("1", "0"), progressing + `"RollingUpdate"}`: spell("_", "1"), "supd_statefulset_replicas": spell("3", "3"), "supd_statefulset_replicas_available": spell("3", "1")}},
	{"SupdSetStalled", series{`supd_statefulset_condition{type="Stalled"}`: spell("0", "1")}},
	{"SupdScaleDownHeld", series{blocked: spell("0", "1"), progressing + `"ScalingDown"}`: spell("_", "1")}},
	{"", series{blocked: spell("0", "1")}}, // no scale-down is in progress
	{"SupdBackupFailing", series{backedUp + `"BackupSucceeded"}`: spell("1", "_"), backedUp + `"BackupFailed"}`: spell("_", "0")}},
	{"SupdBackupFailing", series{backedUp + `"BackupOverdue"}`: spell("_", "0")}},
	{"", series{backedUp + `"BackupPending"}`: spell("0", "0")}},
	{"", series{backedUp + `"BackupOverdue"}`: spell("_", "0"), progressing + `"StoppedByUser"}`: spell("_", "0")}},
	{"SupdArchiveCheckFailing", series{`supd_archive_failing{backup="archive-check"}`: spell("0", "1")}},
	{"", series{`supd_archive_failing{backup="archive-check"}`: spell("0", "1"), progressing + `"StoppedByUser"}`: spell("_", "0")}},
	{"SupdRestoreTestFailing", series{`supd_archive_failing{backup="archive-test"}`: spell("0", "1")}},
	{"SupdArchiveGap", series{"supd_archive_recent_gap": spell("0", "1")}},
	{"SupdArchiveInaccessible", series{"supd_archive_members_without_access": spell("0", "2")}},
	{"SupdNoPrimary", series{`supd_statefulset_condition{type="HasPrimary"}`: spell("1", "0")}},
	{"SupdNoPrimary", series{ // the cluster loses its quorum
		`supd_statefulset_condition{type="HasPrimary"}`: "1x19 0x9 _x130 1x39", "supd_raft_is_leader": "1x29 0x129 1x39",
	}},
	{"SupdWritesBlocked", series{ // the cluster loses its quorum
		"supd_statefulset_writable": "1x19 0x9 _x130 1x39", `supd_statefulset_condition{type="HasPrimary"}`: "1x29 _x130 1x39", "supd_raft_is_leader": "1x29 0x129 1x39",
	}},
	{"", series{"supd_statefulset_writable": "1x19 0x9", `supd_statefulset_condition{type="HasPrimary"}`: "1x29", "supd_raft_is_leader": "1x199"}}, // deleted
	{"SupdWritesBlocked", series{"supd_statefulset_writable": "1x19 0x9 _x130 1x39", `supd_statefulset_condition{type="HasPrimary"}`: spell("1", "1")}},
	{"SupdWritesBlocked", series{"supd_statefulset_writable": spell("1", "0"), `supd_statefulset_condition{type="HasPrimary"}`: spell("1", "1")}},
	{"", series{"supd_statefulset_writable": spell("1", "0")}},                                         // the set is stopped
	{"SupdWritesBlocked", series{"supd_statefulset_writable": "1x139 0 1 1 1 0 1 1 1 0 1 1 1 0 1x46"}}, // the disk keeps stalling
	{"SupdCannotFailOver", series{`supd_statefulset_condition{type="FailoverPossible"}`: spell("1", "0")}},
	{"SupdReplicaFallingBehind", series{"supd_replica_lag": "0x19 0+100x139 0x39"}},
	{"", series{"supd_replica_lag": "0x129 5000x69"}}, // the lag has stopped growing
	{"SupdServiceMisconfigured", series{"supd_service_misconfigured": spell("0", "1")}},
	{"SupdMemberRestarting", series{"supd_member_restarts_total": "0x139 1 2 3x57"}},
	{"", series{"supd_member_restarts_total": "0x139 1 2x58"}},
	{"SupdMemberCertificateNotRenewed", series{"supd_member_certificate_failing": spell("0", "1")}},
	{"SupdMemberCertificateNotRenewed", series{"supd_member_certificate_expiry_timestamp_seconds": "7776000x19 4000000x139 7776000x39"}},
	{"", series{"supd_member_certificate_expiry_timestamp_seconds": "5184000x199"}}, // the renewal has just become due
	{"SupdDatabaseNearLimit", series{`supd_member_notice{notice="connections"}`: spell("0", "1")}},
	{"SupdVacuumHeldBack", series{`supd_member_notice{notice="old-transaction"}`: spell("0", "1")}},
	{"SupdProgramOutdated", series{"supd_member_program_outdated": spell("0", "1")}},
	{"SupdVolumeAlmostFull", series{"supd_volume_used_bytes": spell("89", "91"), "supd_volume_size_bytes": "100x199"}},
	{"SupdDiskAlmostFull", series{"supd_pool_free_bytes": "4x199", "supd_pool_size_bytes": spell("50", "100")}},
	{"SupdDiskAlmostFull", series{"supd_volume_disk_free_bytes": "4x199", "supd_volume_disk_size_bytes": spell("50", "100")}},
	{"SupdDiskFillingUp", series{"supd_pool_free_bytes": "420-1x159 900x39", "supd_pool_size_bytes": "1000x199"}},
	{"SupdDiskFillingUp", series{"supd_volume_disk_free_bytes": "420-1x159 900x39", "supd_volume_disk_size_bytes": "1000x199"}},
	{"SupdNotScraped", series{"up": spell("1", "0")}},
	{"SupdNodeLost", series{`supd_node_state{state="Lost"}`: spell("0", "1")}},
	{"SupdNodeLost", series{`supd_node_state{state="Lost"}`: spell("0", "1"), "supd_node_shut_down": spell("0", "1")}},
	{"SupdNodeLost", series{`supd_node_state{state="Lost"}`: "0x148 1x10 0x39", "supd_node_shut_down": "0x199"}},
	{"", series{`supd_node_state{state="Lost"}`: "0x148 1x10 0x39", "supd_node_shut_down": "0x148 1x10 0x39"}}, // a reboot
	{"SupdQuorumAtRisk", series{"supd_raft_voters_gone": spell("0", "1"), "supd_raft_voters_spare": spell("1", "0")}},
	{"", series{"supd_raft_voters_gone": spell("0", "1"), "supd_raft_voters_spare": spell("2", "1")}}, // five voters
	{"", series{"supd_raft_voters_gone": "0x199", "supd_raft_voters_spare": "0x199"}},                 // one voter
	{"SupdNoLeader", series{"supd_raft_has_leader": spell("1", "0")}},
	{"SupdAddressPoolAlmostFull", series{`supd_addresses_held{namespace="a"}`: "7x199", `supd_addresses_held{namespace="b"}`: spell("5", "6"), "supd_addresses": "14x199"}},
	{"SupdFrozen", series{"supd_cluster_frozen": spell("0", "1")}},
	{"SupdStateDiffers", series{"supd_state_differs": spell("0", "1")}},
	{"SupdNodeInTrouble", series{"supd_raft_trouble": spell("0", "1")}},
	{"SupdHostInTrouble", series{"supd_host_trouble": spell("0", "1")}},
	{"SupdSnapshotFailing", series{"supd_snapshot_trouble": spell("0", "1")}},
	{"SupdSnapshotTooOld", series{
		`supd_backup_last_success_timestamp_seconds{kind="snapshot"}`: "0x159 4800x39", `supd_backup_interval_seconds{kind="snapshot"}`: "900x199",
	}},
	{"SupdCertificateExpiring", series{"supd_certificate_expiry_timestamp_seconds": "606000x159 2592000x39"}},
}

// TestLongEachAlertFiresAndEnds passes all incidents to one run of promtool, each as a separate cluster.
func TestLongEachAlertFiresAndEnds(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	var input, firing []object
	tested := map[string]bool{}
	for i, c := range incidents {
		for selector, values := range c.input {
			name, labels, _ := strings.Cut(strings.TrimSuffix(selector, "}"), "{")
			input = append(input, object{"series": fmt.Sprintf(`%s{job="supd-%d",%s}`, name, i, labels), "values": values})
		}
		if tested[c.alert] = true; c.alert != "" {
			firing = append(firing, object{"labels": fmt.Sprintf(`{alertname=%q,job="supd-%d"}`, c.alert, i), "value": 1})
		}
	}
	for _, r := range shippedRules(t) {
		if !tested[r.Alert] {
			t.Errorf("%s has no incident", r.Alert)
		}
	}
	rules, err := filepath.Abs(shipped + "supd-alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	promtool(t, object{"rule_files": []string{rules}, "tests": []object{{
		"interval": "30s", "input_series": input,
		"promql_expr_test": []object{
			{"eval_time": "9m", "expr": "ALERTS"},
			{"eval_time": "79m", "expr": `count by (alertname, job) (ALERTS{alertstate="firing"})`, "exp_samples": firing},
			{"eval_time": "99m", "expr": "ALERTS"},
		},
	}}}, "test", "rules")
}
