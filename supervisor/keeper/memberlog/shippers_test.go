package memberlog_test

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"supd/supervisor/keeper/memberlog"
	"supd/supervisor/test/manualtest"
	"supd/supervisor/test/waittest"
)

// sample returns a log shipper's configuration for another data directory.
func sample(t *testing.T, name, dataDir string) string {
	t.Helper()
	return strings.ReplaceAll(manualtest.Page(t, "../../../configs/monitoring/"+name), "/var/lib/supd", dataDir)
}

// startLog begins the log of a start of member shop/db-0, with one line.
func startLog(t *testing.T, dataDir, line string) *os.File {
	t.Helper()
	path := filepath.Join(dataDir, "logs/shop/db-0/main.log")
	fd, err := memberlog.New(path, os.O_WRONLY|os.O_APPEND)
	if err != nil {
		t.Fatal(err)
	}
	f := os.NewFile(uintptr(fd), path)
	t.Cleanup(func() { f.Close() })
	fmt.Fprintln(f, line)
	return f
}

func TestShippersFindThePresentLog(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	startLog(t, dir, "earlier")
	log := startLog(t, dir, "present").Name()
	for _, name := range []string{"vector.yaml", "config.alloy"} {
		config := sample(t, name, dir)
		if found, err := filepath.Glob(regexp.MustCompile(regexp.QuoteMeta(dir) + `[^"\]]+`).FindString(config)); !slices.Equal(found, []string{log}) {
			t.Errorf("%s matches %v, %v, want only the current log", name, found, err)
		}
		labels := regexp.MustCompile(regexp.MustCompile(`/\(\?P.*log`).FindString(config))
		if got := labels.ReplaceAllString(log, " $namespace $member $process"); !strings.HasSuffix(got, " shop db-0 main") {
			t.Errorf("%s labels the log %q, want its namespace, member and process", name, got)
		}
	}
}

func TestLongMonitoringWithRsyslog(t *testing.T) {
	waittest.Long(t)
	if _, err := exec.LookPath("rsyslogd"); err != nil {
		t.Skip("needs the package rsyslog")
	}
	server, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	dir, port := t.TempDir(), strconv.Itoa(server.Addr().(*net.TCPAddr).Port)
	config := regexp.MustCompile(`target="\S+" port="\d+"`).ReplaceAllString(sample(t, "rsyslog.conf", dir), `target="127.0.0.1" port="`+port+`"`)
	if !strings.Contains(config, "127.0.0.1") {
		t.Fatalf("the sample's server was not replaced:\n%s", config)
	}
	if err := os.WriteFile(dir+"/conf", fmt.Appendf(nil, "global(workDirectory=%q)\n%s", dir, config), 0o600); err != nil {
		t.Fatal(err)
	}
	log := startLog(t, dir, "started")
	cmd := exec.CommandContext(t.Context(), "rsyslogd", "-n", "-iNONE", "-f", dir+"/conf")
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	deadline := time.Now().Add(waittest.Patience)
	_ = server.SetDeadline(deadline)
	conn, err := server.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(deadline)
	lines := bufio.NewScanner(conn)
	expect := func(want string) {
		t.Helper()
		if !lines.Scan() || !strings.HasSuffix(lines.Text(), " shop/db-0/main "+want) {
			t.Fatalf("got %q, %v; want %q", lines.Text(), lines.Err(), want)
		}
	}
	for start := range 3 {
		expect("started")
		for i := range 1000 {
			fmt.Fprintln(log, start, i)
		}
		for i := range 1000 {
			expect(fmt.Sprint(start, i))
		}
		if err := memberlog.Punch(int(log.Fd()), 4096); err != nil {
			t.Skip(err)
		}
		fmt.Fprintln(log, "after the oldest block was freed")
		expect("after the oldest block was freed")
		log = startLog(t, dir, "started")
	}
}
