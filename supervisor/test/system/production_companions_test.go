package system

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"supd/supervisor/test/labtest"
	"supd/supervisor/test/waittest"
)

const (
	poolerPage   = "../examples/pgbouncer/README.md"
	exporterPage = "../examples/postgres-exporter/README.md"
)

// exporterSeesPrimary succeeds only with the role pg_monitor, on a server that has a replica.
const exporterSeesPrimary = `curl -sS -m 10 $(supctl get member pg-exporter-0 -o 'jsonpath={.spec.ip}'):9187/metrics |
	grep '^pg_stat_replication_.*state="streaming"'`

// TestSoakPoolerAndExporter follows the READMEs of both examples, connects with real drivers, cuts the power of the
// primary's host, and changes the application's password.
func TestSoakPoolerAndExporter(t *testing.T) {
	waittest.Long(t)
	for _, mode := range []string{"Node", "Pool"} {
		t.Run(mode, func(t *testing.T) {
			useDatabaseImage(t)
			h := &manualHosts{t: t, lab: labtest.New(t, "PgBouncer and the exporter")}
			h.lab.UnpackEverywhere("curl", "pgbouncer", "prometheus-postgres-exporter")
			h.doInLab("up")
			if mode == "Pool" {
				h.must(1, "supctl cluster address-pool 10.77.0.128/28")
			}
			h.startProductionPostgres("10.77.0.0/24")
			connect := h.startPoolerAndExporter()
			h.connectWithLibPQ()
			h.checkSessionsAreSeparate(connect)
			t.Run("JDBC", func(t *testing.T) { (&manualHosts{t: t, lab: h.lab}).connectWithJDBC() })
			h.failOverBehindPooler(connect)
			h.changePasswordBehindPooler(connect)
		})
	}
}

// startProductionPostgres starts the production example without its archive, and leaves the guide's files on the first host.
func (h *manualHosts) startProductionPostgres(clients string) {
	example, err := os.ReadFile(repository + "/configs/examples/production/postgres.hcl")
	if err != nil {
		h.t.Fatal(err)
	}
	definition := regexp.MustCompile(`archive \{[^}]*\}`).ReplaceAllString(string(example), "")
	h.write(1, "postgres.hcl", h.replace(definition, "10.0.1.0/24", clients))

	h.write(1, "app-password", `man"dr&ke\1@/`)
	h.must(1, "supctl secret create pg --generate password && supctl secret create app --from-file password=app-password")
	h.must(1, "supctl apply -f postgres.hcl --wait --timeout 5m && supctl tls ca >ca.crt")
}

// makeClient gives a host the files with which an application connects.
func (h *manualHosts) makeClient(n int) {
	for _, file := range []string{"app-password", "ca.crt"} {
		h.write(n, file, h.must(1, "cat "+file))
	}
}

// startPoolerAndExporter returns the README's command that connects through PgBouncer, with the answer to its password prompt.
func (h *manualHosts) startPoolerAndExporter() string {
	for n := 1; n <= 3; n++ {
		h.must(n, "useradd --system prometheus") // as the package's script would
		h.must(n, strings.Join(h.commands(poolerPage, "Prepare each host", 3)[1:], " && "))
		h.must(n, h.commands(exporterPage, "Prepare each host", 2)[1])
	}
	h.must(1, "cd /usr/local/share/supd/examples && cp pgbouncer/*.hcl postgres-exporter/*.hcl /root")

	h.write(1, "login", textBlock(h.t, exporterPage, "Run it", "hcl")+"\n")
	h.must(1, "sed -i -e '/^  access/r login' -e '/^  access/d' postgres.hcl")
	pooler := h.commands(poolerPage, "Run it", 2)
	for _, command := range append(h.commands(exporterPage, "Run it", 4), pooler[0]) {
		h.must(1, "timeout 120 "+command)
	}
	return "PGPASSWORD=$(cat app-password) " + inLab.Replace(pooler[1])
}

// connectWithLibPQ runs Debian's exporter as an application, because that program uses lib/pq.
func (h *manualHosts) connectWithLibPQ() {
	h.must(1, `systemd-run --unit libpq-client -E DATA_SOURCE_USER=app -E DATA_SOURCE_PASS_FILE=/root/app-password \
		-E 'DATA_SOURCE_URI=10.77.0.1:30632/app?sslmode=verify-full&sslrootcert=/root/ca.crt' \
		/usr/bin/prometheus-postgres-exporter --web.listen-address=127.0.0.1:9188`)
	h.until(1, "curl -sS -m 10 127.0.0.1:9188/metrics | grep -x 'pg_up 1'")
	h.must(1, "systemctl stop libpq-client")
}

// checkSessionsAreSeparate fails if a client inherits another's state, with which lib/pq would run that client's statement. Of three
// sessions, two use the same PgBouncer.
func (h *manualHosts) checkSessionsAreSeparate(connect string) {
	for range 3 {
		h.must(1, h.replace(connect, "SELECT version()", "PREPARE mine AS SELECT 1"))
	}
}

// connectWithJDBC uses Debian 12's driver, because newer ones no longer send extra_float_digits when they connect.
// This machine's Java runs the client in the first host's network.
func (h *manualHosts) connectWithJDBC() {
	if _, err := exec.LookPath("java"); err != nil {
		h.t.Skipf("NOT TESTED: JDBC: %v (apt-get install default-jre-headless)", err)
	}
	driver := h.t.TempDir()
	if out, err := exec.Command("../scripts/unpack-debian.sh", "bookworm", runtime.GOARCH, driver, "libpostgresql-jdbc-java").CombinedOutput(); err != nil {
		h.t.Fatalf("cannot unpack the JDBC driver: %v: %s", err, out)
	}

	home := filepath.Join(h.lab.Host(1), "disk/root")
	client := h.lab.Script(`exec nsenter --net --target "$(cat "$LAB/h1/pid")" timeout 120 java "$@"`)
	client.Args = append(client.Args, "sh", "-cp", driver+"/usr/share/java/*", "testdata/hosts/shared/Connect.java",
		"jdbc:postgresql://10.77.0.1:30632/app?user=app&sslmode=verify-full&sslrootcert="+home+"/ca.crt", home+"/app-password")
	const want = "JDBC 42.5 connected as app"
	if out, err := client.CombinedOutput(); err != nil || !strings.Contains(string(out), want) {
		h.t.Errorf("got %q and the error %v, want %q", out, err, want)
	}
}

func (h *manualHosts) failOverBehindPooler(connect string) {
	primary, _ := h.placeOf("pg-0")
	client := primary%3 + 1
	h.makeClient(client)
	query := func(sql string) string { return h.replace(connect, "SELECT version()", sql) + " -At" }

	h.must(client, query("CREATE TABLE orders AS SELECT 1 AS id"))
	h.until(client, exporterSeesPrimary)
	h.must(client, "supctl wait sts/pg --for=condition=FailoverPossible --timeout 2m && supctl get members -o wide")

	h.doInLab("cut", strconv.Itoa(primary))
	began := time.Now()
	h.until(client, query("INSERT INTO orders VALUES (2)"))
	h.t.Logf("writes through PgBouncer resumed %s after the power cut", time.Since(began).Round(time.Second))
	h.until(client, query("SELECT sum(DISTINCT id) FROM orders")+" | grep -x 3")
	h.until(client, exporterSeesPrimary)

	h.doInLab("boot", strconv.Itoa(primary))
	h.must(client, "supctl wait sts/pg --for=condition=FailoverPossible --timeout 3m && supctl switchover pg --wait")
	h.until(client, exporterSeesPrimary)
	h.until(client, query("INSERT INTO orders VALUES (3)"))
}

// changePasswordBehindPooler asks each PgBouncer directly, because the service could hide one that still has the old password.
func (h *manualHosts) changePasswordBehindPooler(connect string) {
	h.must(1, "mv app-password old-password && echo changed >app-password && supctl secret update app --from-file password=app-password")
	const login = `PGPASSWORD=$(cat %s) psql -h "$(supctl get member %s -o 'jsonpath={.spec.ip}')" -p 6432 -U app -c 'SELECT 1'`
	for _, member := range []string{"pgbouncer-1", "pgbouncer-0"} {
		h.until(1, fmt.Sprintf(login, "app-password", member))
		h.must(1, fmt.Sprintf(login, "old-password", member)+" 2>&1 | grep 'authentication failed'")
	}
	h.until(1, connect)

	h.must(1, h.commands(poolerPage, "Change the password", 1)[0])
	h.until(1, fmt.Sprintf(login, "app-password", "pgbouncer-0"))
}
