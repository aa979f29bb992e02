package system

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"supd/supervisor/spec"
	"supd/supervisor/test/buildtest"
	"supd/supervisor/test/waittest"
)

// typicalSets is what a typical cluster runs. A new VERSION_NUMBER causes a rollout.
const typicalSets = `
statefulset "app" {
  replicas  = 30
  min_ready = "0s"
  volume "data" {}
  process "main" {
    command = ["sleep", "100000"]
    env     = { APP_VERSION = "VERSION_NUMBER" }
    readiness { exec = ["true"] }
  }
}
statefulset "pg" {
  replicas = 3
  failover {}
  volume "data" { mount_path = "/var/lib/postgresql/data" }
  process "postgres" {
    image = "postgres"
    env   = { POSTGRES_PASSWORD = "bench" }
  }
}`

const typicalNodes = 3

// typicalCluster is three nodes with an address pool, in a network namespace of their own. They run typicalSets, and
// Prometheus scrapes them with the files of configs/monitoring.
type typicalCluster struct {
	*cluster
	b     *testing.B
	tools string // the directory with supctl and the files of Prometheus
}

func startTypical(b *testing.B) typicalCluster {
	b.Helper()
	_, noPrometheus := exec.LookPath("prometheus")
	if _, err := os.Stat("/usr/lib/postgresql"); err != nil || noPrometheus != nil || os.Geteuid() != 0 {
		b.Skip("NOT measured: it needs root and the packages postgresql and prometheus")
	}
	c := typicalCluster{b: b, tools: b.TempDir(), cluster: startPool(b, typicalNodes)}
	if err := buildtest.Copy(c.tools); err != nil {
		b.Fatal(err)
	}
	if err := os.Chmod(filepath.Dir(c.dir), 0o711); err != nil { // for the user postgres
		b.Fatal(err)
	}
	c.rollOut(0)
	c.startPrometheus()
	return c
}

// startPool starts nodes whose members get addresses from a pool, in a network namespace of their own.
func startPool(b *testing.B, nodes int) *cluster {
	b.Helper()
	if os.Geteuid() != 0 {
		b.Skip("NOT measured: an address pool needs root")
	}
	return startClusterOf(b, inOwnNetwork(b), nodes, "--address-plan", spec.PlanPool)
}

func (c typicalCluster) supctl(args ...string) string {
	c.b.Helper()
	cmd := exec.Command(filepath.Join(c.tools, "supctl"), append([]string{"--addr", c.ready}, args...)...)
	cmd.Dir = c.tools
	out, err := cmd.CombinedOutput()
	if err != nil {
		c.b.Fatalf("supctl %s: %v: %s", strings.Join(args, " "), err, out)
	}
	return string(out)
}

func (c typicalCluster) write(name, text string) {
	c.b.Helper()
	if err := os.WriteFile(filepath.Join(c.tools, name), []byte(text), 0o600); err != nil {
		c.b.Fatal(err)
	}
}

func (c typicalCluster) read(path ...string) string {
	c.b.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	if err != nil {
		c.b.Fatal(err)
	}
	return string(text)
}

// rollOut applies a version of typicalSets, and waits for it.
func (c typicalCluster) rollOut(version int) {
	c.write("sets.hcl", strings.ReplaceAll(typicalSets, "VERSION_NUMBER", strconv.Itoa(version)))
	c.supctl("apply", "-f", "sets.hcl", "--wait", "--timeout", "10m")
}

func (c typicalCluster) startPrometheus() {
	const shipped, web = "../../../configs/monitoring", "127.0.0.1:9090" // the namespace has no other user
	config := c.read(shipped, "prometheus.yml")
	for k := 1; k <= typicalNodes; k++ {
		api := regexp.MustCompile(`(?m)^api: (.+)`).FindStringSubmatch(c.read(c.dir, nodeName(k), "supd.yaml"))[1]
		config = strings.ReplaceAll(config, fmt.Sprintf("10.0.0.%d:7950", 4+k), api)
	}
	c.write("prometheus.yml", config)
	c.write("supd-alerts.yml", c.read(shipped, "supd-alerts.yml"))
	c.write("supd-ca.pem", c.read(c.dir, nodeName(1), "pki", "ca.pem"))
	c.supctl("auth", "create", "prometheus", "--role", "metrics", "--out", "supd.token")
	inside := c.cmd.Process.Pid
	cmd := exec.Command("nsenter", "--net", "--target", strconv.Itoa(inside), "prometheus",
		"--config.file=prometheus.yml", "--storage.tsdb.path=tsdb", "--web.listen-address="+web)
	cmd.Dir = c.tools
	if err := cmd.Start(); err != nil {
		c.b.Fatal(err)
	}
	c.b.Cleanup(func() {
		if err := cmd.Process.Kill(); err != nil {
			c.b.Error(err)
		}
		_ = cmd.Wait() // "signal: killed"
	})
	waittest.Until(c.b, "Prometheus has scraped all nodes", func() error {
		dial := func(ctx context.Context) (net.Conn, error) { return dialIn(ctx, inside, web) }
		got, err := getThrough(dial, "/api/v1/query?query=sum(up)")
		if err == nil && !strings.Contains(got, fmt.Sprintf(`"%d"]`, typicalNodes)) {
			err = fmt.Errorf("sum(up) is %s", got)
		}
		return err
	})
}

// getThrough returns the response to a GET request over a connection of dial.
func getThrough(dial func(context.Context) (net.Conn, error), path string) (string, error) {
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) }}
	resp, err := (&http.Client{Transport: transport, Timeout: time.Minute}).Get("http://localhost" + path)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("GET %s: %s", path, resp.Status)
	}
	return string(body), err
}

// pids returns the process IDs in a file of each node, such as supd.pid.
func (c typicalCluster) pids(files ...string) (pids []int) {
	for k := 1; k <= typicalNodes; k++ {
		for _, name := range files {
			pids = append(pids, c.pid(c.b, k, name))
		}
	}
	return pids
}

func (c typicalCluster) logIndex() uint64 {
	st, err := c.apis[0].Cluster(c.b.Context())
	if err != nil {
		c.b.Fatal(err)
	}
	return st.Index
}
