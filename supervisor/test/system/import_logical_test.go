package system

import (
	"fmt"
	"net"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"supd/supervisor/sys/xslices"
	"supd/supervisor/test/manualtest"
	"supd/supervisor/test/waittest"
)

// TestLongLogicalImportGuide moves a database into the production example and back. The set has one member, and neither an archive
// nor a service.
func TestLongLogicalImportGuide(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	h := newImportHost(t).in(t)
	port := h.serveOldDatabase()
	h.applyProductionSet()

	blocks := xslices.Filter(manualtest.Blocks(t, repository+"/configs/docs/guides/import.md"), func(b manualtest.Block) bool {
		return b.Heading == "Move PostgreSQL from another host"
	})
	clients := strings.Replace(blocks[0].Text, "10.0.1.9", fmt.Sprint("127.0.0.1 port=", port), 1)
	subscribe, compare, finish, goBack := blocks[1].Text, blocks[2].Text, blocks[3].Text, blocks[4].Text
	bash := func(script string) string {
		return "PGPASSWORD=old timeout 300 bash -eo pipefail -c '" + strings.ReplaceAll(clients+"\n"+script, "'", `'\''`) + "'"
	}

	const write = ` -c 'SET ROLE app; UPDATE keyless SET n = n + 1; INSERT INTO "Orders" DEFAULT VALUES RETURNING id, (SELECT n FROM keyless)'`
	h.must(bash(`old -c 'SET ROLE app; CREATE TABLE "Orders" (id serial PRIMARY KEY, t timestamptz DEFAULT now()); CREATE TABLE keyless AS SELECT 0 n'`))
	h.want(bash("old"+write), "1|1")
	h.must(bash(subscribe))
	h.want(bash("old"+write), "2|2")
	waittest.Until(t, "both sides have the same data", func() error { return h.command(bash(compare)).Run() })

	h.must(bash(finish))
	h.want(bash("new"+write), "3|3")
	h.want(bash("old -c 'TABLE pg_replication_slots'"), "")
	if h.command(bash(compare)).Run() == nil {
		t.Error("the comparison misses a difference")
	}

	h.must(bash(goBack))
	h.want(bash("old"+write), "4|4")
}

// serveOldDatabase starts a server outside supd, and returns its port.
func (h *importHost) serveOldDatabase() int {
	h.t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		h.t.Fatal(err)
	}
	port := listener.Addr().(*net.TCPAddr).Port
	listener.Close()

	const tools = "/usr/lib/postgresql/15/bin/"
	psql := fmt.Sprintf("PGPASSWORD=old psql -h 127.0.0.1 -p %d -U postgres -c ", port)
	h.must("echo old >password; install -d -o postgres old; setpriv --reuid postgres " + tools + "initdb -N -A scram-sha-256 --pwfile password old")
	h.serve("postgres", syscall.SIGINT, fmt.Sprintf("%spostgres -D old -h 127.0.0.1 -p %d -k '' -c wal_level=logical", tools, port), psql+"'SELECT 1'")
	h.must(psql + "'CREATE USER app' -c 'CREATE DATABASE app OWNER app'")
	return port
}

func (h *importHost) applyProductionSet() {
	h.t.Helper()
	example, err := os.ReadFile(repository + "/configs/examples/production/postgres.hcl")
	if err != nil {
		h.t.Fatal(err)
	}
	definition := regexp.MustCompile(`(?s)(archive|network) \{.*?\}|service ".*`).ReplaceAllString(string(example), "")
	definition = strings.Replace(definition, "replicas = 3", "replicas = 1", 1)
	if err := os.WriteFile(h.root+"/pg.hcl", []byte(definition), 0o644); err != nil {
		h.t.Fatal(err)
	}

	h.must("supctl secret create pg --generate password; supctl secret create app --generate password")
	h.must("supctl apply -f pg.hcl --wait")
}
