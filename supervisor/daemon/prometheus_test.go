package daemon_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/daemon"
	"supd/supervisor/node/recovery"
	"supd/supervisor/spec"
	"supd/supervisor/test/buildtest"
	"supd/supervisor/test/manualtest"
	"supd/supervisor/test/waittest"
)

// watchedSets fail depending on files in DIR. The set exporter is a program with its own metrics.
const watchedSets = `
statefulset "db" {
  replicas          = 2
  progress_deadline = "2s"
  volume "data" { size = "1Mi" }
  process "main" {
    command = ["DIR/sleep", "3600"]
    hook "on_leave" { command = ["test", "-e", "DIR/may-leave"] }
  }
}
statefulset "shaky" {
  replicas = 1
  process "main" {
    command = ["sh", "-c", "echo started; until test -e DIR/crash; do sleep 0.2; done; exit 1"]
  }
}
statefulset "exporter" {
  replicas = 1
  volume "data" {}
  process "main" {
    command = ["PROMETHEUS", "--config.file=/dev/null", "--storage.tsdb.path=${volume.data}", "--web.listen-address=${member.ip}:${port.metrics}"]
    port "metrics" { port = PORT }
  }
}`

// Prometheus scrapes three daemons with the files of configs/monitoring, in which only addresses and durations are
// changed. The test provokes each alert, runs its command, and checks that the alert ends when the fault is fixed.
func TestLongMonitoringWithPrometheus(t *testing.T) {
	waittest.Long(t)
	program, err := exec.LookPath("prometheus")
	if err != nil {
		t.Skip("needs the package prometheus")
	}
	w := &watched{t: t, dir: t.TempDir(), prometheus: program}
	w.startCluster()
	w.startPrometheus()
	w.writeProgram()
	w.failMembers()
	w.failBackup()
	w.failPromotion()
	w.failNodes()
	w.replayNetworkFaults()
	w.replaySlowFaults()
	w.holds("count(supd_disk_sync_duration_seconds_sum > 0) == 3")
	w.holds("max_over_time(supd_raft_commit_duration_seconds_sum[1h]) > 0")
	w.quiet()
	for _, m := range regexp.MustCompile(`alert: (\w+)`).FindAllStringSubmatch(w.shipped("supd-alerts.yml"), -1) {
		if !slices.Contains(w.fired, m[1]) {
			t.Errorf("%s was not provoked", m[1])
		}
	}
}

func (w *watched) failMembers() {
	_, port, _ := strings.Cut(freeAddrs(w.t, 1)[0], ":")
	w.write("sets.hcl", strings.NewReplacer("DIR", w.dir, "PROMETHEUS", w.prometheus, "PORT", port).Replace(watchedSets))
	w.sh("cp /bin/sleep .")
	w.sh("supctl apply -f sets.hcl")
	w.holds("sum(supd_statefulset_replicas_available) == 4")
	w.holds("count(supd_member_memory_bytes > 0) == 4")
	w.holds(`prometheus_build_info{job="members", member="exporter-0", instance=~"exporter-0.+"}`)
	w.holds(`supd_member_cpu_seconds_total{member="shaky-0"} > 0`)
	volume := strings.TrimSpace(w.sh("supctl get vol data-db-0 -o 'jsonpath={.status.path}' | grep /"))
	unmount := w.mount(volume, "1m")
	w.holds("supd_volume_disk_free_bytes == 2^20")
	w.quiet()

	w.sh("supctl scale db --replicas 1")
	w.sh("touch crash && head -c 1000K /dev/zero >" + volume + "/big")
	w.fires("SupdMemberRestarting", "SupdSetUnavailable")
	w.sh("rm crash")
	w.fires("SupdScaleDownHeld", "SupdSetStalled", "SupdVolumeAlmostFull", "SupdDiskAlmostFull", "SupdDiskFillingUp")
	w.sh("touch may-leave && rm " + volume + "/big")
	w.holds(`absent(ALERTS{alertname=~"SupdDisk.+"}) and on () supd_volumes{phase="Retained"} == 1`)
	unmount()

	w.sh("rm sleep && cp /bin/sleep . && supctl cluster freeze")
	w.fires("SupdFrozen", "SupdProgramOutdated") // the alerts' commands fix these faults
	w.sh("supctl cluster transfer-leader")
	w.holds("supd_leader_changes_total > 0")
	w.quiet()
}

const unsavedSet = `
statefulset "unsaved" {
  process "main" {
    command = ["sleep", "100000"]
    backup "nightly" {
      command = ["false"]
      every   = "24h"
    }
  }
}
`

func (w *watched) failBackup() {
	w.write("unsaved.hcl", unsavedSet)
	w.sh("supctl apply -f unsaved.hcl")
	w.fires("SupdBackupFailing")
	w.sh("sed -i s/false/true/ unsaved.hcl && supctl apply -f unsaved.hcl && supctl backup unsaved nightly --wait")
	w.holds(`time() - supd_backup_last_success_timestamp_seconds{kind="data"} < 3600`)
	w.quiet()
	w.sh("supctl delete sts unsaved --ignore-not-found --wait")
}

const replicatedSet = `
statefulset "replicated" {
  replicas  = 2
  min_ready = "0s"
  failover {}
  volume "data" {}
  process "main" {
    command = ["sleep", "100000"]
    port "unused" {}
    readiness {
      exec   = ["true"]
      period = "200ms"
    }
    replication {
      rejoin  = ["true"]
      follow  = ["true"]
      detach  = ["true"]
      promote = ["test", "-e", "DIR/may-promote"]
      status  = ["sh", "-c", "n=1; test -e DIR/write-$SUP_ROLE && n=$(date +%s); echo position=$n replicas=1 streaming=true $(cat DIR/findings-$SUP_ROLE 2>/dev/null)"]
    }
  }
}
`

func (w *watched) failPromotion() {
	w.write("replicated.hcl", strings.ReplaceAll(replicatedSet, "DIR", w.dir))
	w.sh("supctl apply -f replicated.hcl")
	w.fires("SupdNoPrimary", "SupdCannotFailOver")
	w.sh("touch may-promote")
	w.holds(`supd_replica_lag{member="replicated-1"} == 0`)
	w.quiet()
	w.sh("echo blocked=lock > findings-primary")
	w.fires("SupdWritesBlocked")
	w.sh("rm findings-primary && touch write-primary")
	w.fires("SupdReplicaFallingBehind")
	w.sh("supctl delete sts replicated --ignore-not-found --wait")
}

func (w *watched) failNodes() {
	t, second, third := w.t, w.nodes[1].cfg, w.nodes[2].cfg
	thirdID := nodeID(t, w.nodes[0], third.Name)
	cluster := strings.TrimSpace(w.sh("supctl cluster status -o 'jsonpath={.clusterID}'"))
	w.nodes[2].end()
	w.fires("SupdNotScraped", "SupdNodeLost", "SupdQuorumAtRisk")
	w.nodes[1].end()
	w.fires("SupdNoLeader")

	// The second node returns with a short-lived certificate, an old snapshot, and a directory that blocks the next snapshot.
	second.SnapshotEvery, second.SnapshotDir = spec.Duration(time.Minute), filepath.Join(w.dir, "snapshots")
	w.sh(fmt.Sprintf("mkdir -p snapshots/.unfinished-%[1]s-tmp/x && touch snapshots/%[1]s-20200101T000000Z-1.snapshot", "supd-"+cluster+"-"+second.Name))
	second.APIHosts = []string{"new-name.test"} // requires a new certificate
	w.start(1, daemon.Options{Config: second, CertificateLifetime: 24 * time.Hour})
	plantDivergence(t, third.DataDir, "/bin/true", "/bin/tRue")
	w.start(2, daemon.Options{Config: third})
	w.fires("SupdCertificateExpiring", "SupdSnapshotFailing", "SupdSnapshotTooOld", "SupdStateDiffers", "SupdNodeInTrouble")

	w.nodes[2].end()
	w.nodes[1].end()
	w.sh("rm -r snapshots/.unfinished-*")
	if _, err := recovery.Rejoin(third.DataDir, thirdID); err != nil {
		t.Fatal(err)
	}
	second.APIHosts = []string{"newer-name.test"}
	w.start(1, daemon.Options{Config: second})
	w.start(2, daemon.Options{Config: third})
	w.holds(`time() - supd_backup_last_success_timestamp_seconds{kind="snapshot"} < 3600`)
}

// networkSeries is a test for promtool: a pool of 100 addresses, of which two teams hold 90, then 91, then 90 again.
// A service is misconfigured during the same period.
const networkSeries = `
rule_files: [shipped-alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'supd_addresses{job="supd"}', values: 100x90}
      - {series: 'supd_addresses_held{job="supd", namespace="shop"}', values: 50x90}
      - {series: 'supd_addresses_held{job="supd", namespace="blog"}', values: 40x29 41x29 40x29}
      - {series: 'supd_service_misconfigured{job="supd", namespace="shop", service="db-rw"}', values: 0x29 1x29 0x29}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="SupdServiceMisconfigured", alertstate="firing"})', eval_time: 55m, exp_samples: [{value: 1}]}
      - {expr: 'count(ALERTS{alertname="SupdServiceMisconfigured"})', eval_time: 65m}
      - {expr: 'count(ALERTS{alertname="SupdAddressPoolAlmostFull"})', eval_time: 25m}
      - {expr: 'count(ALERTS{alertname="SupdAddressPoolAlmostFull", alertstate="firing"})', eval_time: 55m, exp_samples: [{value: 1}]}
      - {expr: 'count(ALERTS{alertname="SupdAddressPoolAlmostFull"})', eval_time: 65m}
`

// replayNetworkFaults provokes alerts with recorded series, because a real pool or service would change this machine's network.
func (w *watched) replayNetworkFaults() {
	w.replay(networkSeries)
	w.fired = append(w.fired, "SupdAddressPoolAlmostFull", "SupdServiceMisconfigured")
}

// faultSeries is a test for promtool, with placeholders for a series and an alert. The series is 1 during the second half hour.
const faultSeries = `
rule_files: [shipped-alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: '%s', values: 0x29 1x29 0x29}
    promql_expr_test:
      - {expr: 'count(ALERTS)', eval_time: 25m}
      - {expr: 'count(ALERTS{alertname="%s", alertstate="firing"})', eval_time: 55m, exp_samples: [{value: 1}]}
      - {expr: 'count(ALERTS)', eval_time: 65m}
`

// replaySlowFaults provokes the alerts of archives, certificates, databases and hosts with recorded series. The real faults last for minutes or days.
func (w *watched) replaySlowFaults() {
	const set = `job="supd", namespace="shop", statefulset="db"`
	for alert, series := range map[string]string{
		"SupdArchiveCheckFailing":         `supd_archive_failing{` + set + `, backup="archive-check"}`,
		"SupdRestoreTestFailing":          `supd_archive_failing{` + set + `, backup="archive-test"}`,
		"SupdArchiveGap":                  `supd_archive_recent_gap{` + set + `}`,
		"SupdArchiveInaccessible":         `supd_archive_members_without_access{` + set + `}`,
		"SupdMemberCertificateNotRenewed": `supd_member_certificate_failing{` + set + `, member="db-0"}`,
		"SupdDatabaseNearLimit":           `supd_member_notice{` + set + `, member="db-0", notice="transaction-age"}`,
		"SupdHostInTrouble":               `supd_host_trouble{job="supd", node="n1"}`,
		"SupdVacuumHeldBack":              `supd_member_notice{` + set + `, member="db-0", notice="old-transaction"}`,
	} {
		w.replay(fmt.Sprintf(faultSeries, series, alert))
		w.fired = append(w.fired, alert)
	}
}

// replay runs a test of the shipped alerts with promtool.
func (w *watched) replay(test string) {
	w.write("shipped-alerts.yml", w.shipped("supd-alerts.yml"))
	w.write("replay.yml", test)
	if out, err := exec.Command("promtool", "test", "rules", filepath.Join(w.dir, "replay.yml")).CombinedOutput(); err != nil {
		w.t.Fatalf("promtool: %v: %s", err, out)
	}
}

// watched is a cluster with keepers and a Prometheus.
type watched struct {
	t          *testing.T
	dir        string // programs, configuration, and where commands run
	prometheus string // its program
	web        string // its address
	nodes      [3]*node
	fired      []string
}

func (w *watched) startCluster() {
	t := w.t
	w.mount(t.TempDir(), "1m")() // skips the test before the build
	if err := buildtest.Copy(w.dir); err != nil {
		t.Fatal(err)
	}
	for i := range w.nodes {
		c := conf(t, fmt.Sprintf("node-%d", i+1), len(w.nodes))
		c.SnapshotEvery = 0
		if i > 0 {
			c.Join = []string{w.nodes[0].cfg.Gossip}
		}
		w.mount(c.DataDir, "512m") // this machine's own disk may be full enough for an alert
		keeper, dir := filepath.Join(w.dir, "supd-keeper"), filepath.Join(c.DataDir, "keeper")
		w.background(keeper, "run", "--dir", dir)
		t.Cleanup(func() {
			if out, err := exec.Command(keeper, "halt", "--dir", dir).CombinedOutput(); err != nil {
				t.Errorf("cannot stop the members of %s: %v: %s", c.Name, err, out)
			}
		})
		w.start(i, daemon.Options{Config: c})
	}
	w.until("three nodes", func(ctx context.Context) error { return allReady(ctx, w.nodes[0], 3) })
}

// writeProgram gives the third node a log entry to differ in. No name is written twice, which would undo the difference.
func (w *watched) writeProgram() {
	api, err := client.New("unix://"+w.nodes[0].cfg.Socket, client.Options{NoRetry: true})
	if err != nil {
		w.t.Fatal(err)
	}
	defer api.Close()
	try := 0
	w.until("a Program is written", func(ctx context.Context) error {
		try++
		return (&node{api: api}).write(ctx, try)
	})
	w.until("the third node has it", func(ctx context.Context) error {
		_, _, err := client.Get[spec.Program](ctx, w.nodes[2].api, client.Programs, spec.DefaultNS, program(try).Metadata.Name, client.ReadOptions{})
		return err
	})
}

func (w *watched) start(i int, o daemon.Options) {
	o.SnapshotThreshold = 1 << 20 // plantDivergence needs the whole log
	w.nodes[i] = startWith(w.t, compareSoon(o))
}

func (w *watched) startPrometheus() {
	w.sh("cp " + w.nodes[0].cfg.DataDir + "/pki/ca.pem supd-ca.pem")
	w.sh("supctl auth create prometheus-$$ --role metrics --out supd.token") // a second try needs another name
	config := strings.NewReplacer(
		"10.0.0.5:7950", w.nodes[0].cfg.API, "10.0.0.6:7950", w.nodes[1].cfg.API, "10.0.0.7:7950", w.nodes[2].cfg.API,
		"evaluation_interval: 15s", "evaluation_interval: 500ms", "15s", "2s",
	).Replace(w.shipped("prometheus.yml"))
	if strings.Contains(config, ":7950") {
		w.t.Fatalf("an address of the sample is left:\n%s", config)
	}
	w.write("prometheus.yml", config)
	rules := strings.NewReplacer("[1m]", "[3s]", "[15m]", "[30s]", "[4m]", "[3s]", "offset 10m", "offset 9s").Replace(w.shipped("supd-alerts.yml"))
	w.write("supd-alerts.yml", regexp.MustCompile(`for: \w+`).ReplaceAllString(rules, "for: 0s"))
	w.web = freeAddrs(w.t, 1)[0]
	w.background(w.prometheus, "--config.file="+w.dir+"/prometheus.yml", "--storage.tsdb.path="+w.dir+"/tsdb", "--web.listen-address="+w.web, "--log.level=warn")
}

func (w *watched) shipped(name string) string {
	return manualtest.Page(w.t, "../../configs/monitoring/"+name)
}

func (w *watched) write(name, text string) {
	if err := os.WriteFile(filepath.Join(w.dir, name), []byte(text), 0o600); err != nil {
		w.t.Fatal(err)
	}
}

func (w *watched) mount(dir, size string) (unmount func()) {
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "mode=755,size="+size); err != nil {
		w.t.Skipf("needs root, to mount small disks: %v", err)
	}
	unmount = func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) }
	w.t.Cleanup(unmount)
	return unmount
}

// background runs a program until the test ends.
func (w *watched) background(program string, args ...string) {
	cmd := exec.Command(program, args...)
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait()
	})
}

// until tries f at a pace that suits Prometheus.
func (w *watched) until(what string, f func(context.Context) error) {
	w.t.Helper()
	w.t.Log(time.Now().Format(time.TimeOnly), what)
	ctx := waittest.Context(w.t)
	for err := f(ctx); err != nil; err = f(ctx) {
		select {
		case <-time.After(250 * time.Millisecond):
		case <-ctx.Done():
			w.t.Fatalf("%s: %v", what, err)
		}
	}
}

// sh runs a line of shell on the first node until it succeeds, and returns its output.
func (w *watched) sh(line string) string {
	w.t.Helper()
	var out []byte
	w.until(line, func(ctx context.Context) (err error) {
		cmd := exec.CommandContext(ctx, "sh", "-c", line)
		cmd.Dir, cmd.Stderr = w.dir, os.Stderr
		cmd.Env = []string{"PATH=" + w.dir + ":/usr/bin:/bin", "HOME=" + w.dir, "SUPCTL_ADDR=unix://" + w.nodes[0].cfg.Socket}
		out, err = cmd.Output()
		return err
	})
	return string(out)
}

// prometheusData is the data of an answer to a query, or to the request for alerts.
type prometheusData struct {
	Result []any
	Alerts []struct {
		State               string
		Labels, Annotations map[string]string
	}
}

func (w *watched) ask(ctx context.Context, path string) (prometheusData, error) {
	var answer struct{ Data prometheusData }
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+w.web+"/api/v1/"+path, nil)
	if err != nil {
		return answer.Data, err
	}
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return answer.Data, err
	}
	defer resp.Body.Close()
	err = json.NewDecoder(resp.Body).Decode(&answer)
	return answer.Data, err
}

// holds waits until a query has a result.
func (w *watched) holds(query string) {
	w.t.Helper()
	w.until(query, func(ctx context.Context) error {
		got, err := w.ask(ctx, "query?query="+url.QueryEscape(query))
		if err != nil || len(got.Result) > 0 {
			return err
		}
		got, _ = w.ask(ctx, "alerts")
		return fmt.Errorf("no result; alerts: %v", got.Alerts)
	})
}

// quiet waits until there is no alert, though all nodes and a leader are scraped.
func (w *watched) quiet() {
	w.t.Helper()
	w.holds(`absent(ALERTS) and sum(up{job="supd"}) == 3 and sum(supd_raft_voters_spare) == 1`)
}

// fires waits for each alert in turn, and runs its command.
func (w *watched) fires(names ...string) {
	w.t.Helper()
	for _, name := range names {
		var command string
		w.until(name, func(ctx context.Context) error {
			got, err := w.ask(ctx, "alerts")
			for _, a := range got.Alerts {
				if a.Labels["alertname"] == name && a.State == "firing" {
					command = a.Annotations["command"]
					return nil
				}
			}
			return fmt.Errorf("it does not fire: %v, %w", got.Alerts, err)
		})
		w.sh(command)
		w.fired = append(w.fired, name)
	}
}
