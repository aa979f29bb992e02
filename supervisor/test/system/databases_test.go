package system

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"supd/supervisor/test/labtest"
	"supd/supervisor/test/manualtest"
	"supd/supervisor/test/waittest"
)

// TestLabDatabases runs each database of testdata/hosts on three hosts with systemd, as its example's README says, while a client on each
// host writes numbers. After each scenario (a cell), every member must have all acknowledged numbers. SUPD_DATABASES names the databases
// (a,b or all). Without it, the test runs only the brief cells, on redis. The examples with failover have their own cells (see
// failoverCells).
func TestLabDatabases(t *testing.T) {
	waittest.Long(t)
	chosen := os.Getenv("SUPD_DATABASES")
	all := chooseDatabases(t, cmp.Or(chosen, "redis"))
	useDatabaseImage(t, all...)

	var table []string
	for _, d := range all {
		t.Run(d.name, func(t *testing.T) {
			d.boot(t)
			defer d.stopWriters()

			cells := databaseCells
			if d.failsOver() {
				cells = failoverCells
			}
			table = append(table, d.run(cells, chosen == ""))
		})
	}
	t.Log("\n" + strings.Join(table, "\n"))
}

// chooseDatabases returns the databases of testdata/hosts that chosen names (a,b or all).
func chooseDatabases(t *testing.T, chosen string) (all []*database) {
	t.Helper()
	files, err := filepath.Glob("testdata/hosts/*.sh")
	if err != nil {
		t.Fatal(err)
	}

	for _, file := range files {
		name := strings.TrimSuffix(filepath.Base(file), ".sh")
		if name != "client" && (chosen == "all" || slices.Contains(strings.Split(chosen, ","), name)) {
			all = append(all, readDatabase(t, name))
		}
	}
	if len(all) == 0 {
		t.Fatalf("SUPD_DATABASES=%s: testdata/hosts has none of these databases", chosen)
	}
	return all
}

// boot starts the hosts of the database.
func (d *database) boot(t *testing.T) {
	d.t, d.lab = t, newDatabaseLab(t, d.name+" on hosts with systemd")
	if d.failsOver() {
		d.bootForFailover()
	} else {
		d.do("up")
	}
}

// useDatabaseImage gives the test's hosts the packages of the databases. The lab builds one image for each list of packages,
// so the list always includes what TestLabFailoverWalk, TestLabMoves and BenchmarkMove need. The hosts run Debian 13, which new
// users install, unless LAB_RELEASE names another release.
func useDatabaseImage(t testing.TB, databases ...*database) {
	packages := []string{
		"etcd-client", "etcd-server", "mariadb-backup", "mariadb-server", "openssh-server", "openssl", "pgbackrest", "postgresql", "rclone",
		"redis-server", "socat", "zstd",
	}
	for _, d := range databases {
		packages = append(packages, d.packages...)
	}
	slices.Sort(packages)
	t.Setenv("LAB_PACKAGES", strings.Join(slices.Compact(packages), ","))
	t.Setenv("LAB_RELEASE", cmp.Or(os.Getenv("LAB_RELEASE"), "trixie"))
}

type databaseCell struct {
	name  string
	do    func(*database)
	brief bool // the cell also runs without SUPD_DATABASES
}

// databaseCells are the scenarios for a database, in the order in which they run.
var databaseCells = []databaseCell{
	{"formed", (*database).form, true},
	{"reboot", (*database).reboot, false},
	{"cut", (*database).cut, false},
	{"lost", (*database).lose, false},
	{"scaled", (*database).scale, false},
	{"rolled", (*database).roll, false},
	{"power", (*database).power, true},
	{"evicted", (*database).evict, true},
	{"rotated", (*database).rotate, true},
	{"worker", (*database).worker, false},
}

// database is a set on the hosts of a lab, together with its clients.
type database struct {
	t       *testing.T // the current cell's test
	lab     *labtest.Lab
	name    string // the name of its file in testdata/hosts
	example string
	set     string
	more    int
	most    int // number of hosts that the set needs at its largest size
	hosts   int // current number of hosts
	writers []*databaseWriter

	packages []string // the Debian packages that its hosts need
	clients  []int    // the hosts on which a client writes
	pool     string   // the members' addresses, if they come from an address pool

	clientSettings string // variables for testdata/hosts/client.sh, as in "PAUSE=1"
}

// readDatabase reads the settings of a database.
func readDatabase(t *testing.T, name string) *database {
	t.Helper()
	d := &database{t: t, name: name, hosts: 3, clients: []int{1, 2, 3}}
	out, err := exec.Command("sh", "testdata/hosts/client.sh", name, "eval", `echo "$example $set $more ${hosts:-$more} $client"`).Output()
	settings := strings.Fields(string(out))
	if err != nil || len(settings) < 4 {
		t.Fatalf("testdata/hosts/%s.sh must set example, set, more and client: %v: %s", name, err, out)
	}
	d.example, d.set = settings[0], settings[1]
	if d.more, err = strconv.Atoi(settings[2]); err != nil {
		t.Fatal(err)
	}
	if d.most, err = strconv.Atoi(settings[3]); err != nil {
		t.Fatal(err)
	}
	for _, list := range settings[4:] {
		d.packages = append(d.packages, strings.Split(list, ",")...)
	}
	for _, command := range d.readme() {
		if names, ok := strings.CutPrefix(command, "apt-get install "); ok {
			d.packages = append(d.packages, strings.Fields(names)...)
		}
	}
	return d
}

// newDatabaseLab returns a lab whose hosts will have the examples and their clients.
func newDatabaseLab(t testing.TB, what string) *labtest.Lab {
	t.Helper()
	l := labtest.New(t, what)
	addExamples(t, l)
	return l
}

func addExamples(t testing.TB, l *labtest.Lab) {
	t.Helper()
	labtest.Examples(t, "../../../configs/examples", l.Layer()+"/root/configs/examples")

	clientsErr := os.CopyFS(l.Layer()+"/root/hosts", os.DirFS("testdata/hosts"))
	dataErr := os.CopyFS(l.Layer()+"/root/realistic", os.DirFS(realisticData))
	if err := errors.Join(clientsErr, dataErr); err != nil {
		t.Fatal(err)
	}
}

func (d *database) stopWriters() {
	for _, w := range d.writers {
		w.stop()
	}
}

// readme returns the indented commands of the example's README. TestSoakExamples runs its fenced blocks.
func (d *database) readme() (commands []string) {
	b, err := os.ReadFile(filepath.Join("../../../configs/examples", filepath.Dir(d.example), "README.md"))
	if err != nil {
		d.t.Fatal(err)
	}
	fenced := false
	for line := range strings.Lines(manualtest.FromRoot(string(b))) {
		fenced = fenced != strings.HasPrefix(line, "```")
		if command, ok := strings.CutPrefix(line, "    "); ok && !fenced && !strings.HasPrefix(command, "#") {
			command, _, _ = strings.Cut(command, "  # ")
			commands = append(commands, strings.TrimSpace(command))
		}
	}
	return commands
}

// run runs the cells, and returns a line of the summary table with their results.
func (d *database) run(cells []databaseCell, brief bool) string {
	t, line, over := d.t, fmt.Sprintf("%-15s", d.name), false
	for _, cell := range cells {
		if over || (brief && !cell.brief) {
			line += fmt.Sprintf(" %s: not run;", cell.name)
			continue
		}
		began, ran := time.Now(), false
		passed := t.Run(cell.name, func(t *testing.T) {
			d.t, ran = t, true
			cell.do(d)
			d.well()
		})
		d.t = t
		if !ran { // go test -run has excluded the cell
			line += fmt.Sprintf(" %s: not run;", cell.name)
			continue
		}
		result := fmt.Sprintf("%s: %s in %.0f s;", cell.name, map[bool]string{true: "passed", false: "FAILED"}[passed], time.Since(began).Seconds())
		t.Log(d.name, result)
		line += " " + result
		if !passed {
			d.tell()
			// Lost numbers are reported only once, so the remaining cells can still run if the set is healthy.
			_, err := d.sh(1, "supctl wait sts/"+d.set+" --for=ready --timeout 10s")
			over = err != nil || len(d.writers) == 0
		}
	}
	return line
}

// form creates the set by following the README. The packages are already installed. It runs systemctl commands on each host and all others
// on the first host, and copies any secrets to the other hosts before the first supctl command.
func (d *database) form() {
	copied := false
	for _, command := range d.readme() {
		switch {
		case strings.HasPrefix(command, "apt-get "):
			continue
		case strings.HasPrefix(command, "systemctl "):
			for host := 1; host <= d.hosts; host++ {
				d.must(host, unmasked(command))
			}
			continue
		case strings.HasPrefix(command, "supctl ") && !copied:
			d.secrets(2, 3)
			copied = true
		}
		d.must(1, command)
	}
	d.secrets(d.clients...) // including the clients' secrets
	if members := d.members(); !slices.Contains(strings.Fields(labAddresses), members[0].ip) {
		for _, m := range members {
			d.pool += m.ip + " "
		}
	}
	d.must(1, d.client("setup"))
	if d.failsOver() {
		d.secrets(d.clients...) // setup may have saved a password
	}
	for _, host := range d.clients {
		d.writers = append(d.writers, startDatabaseWriter(d, host))
	}
	// Prove that the check can fail, by acknowledging the number 0, which no client has written.
	d.well()
	d.writers[0].acknowledge(0)
	for _, m := range d.members() {
		if missing, err := d.missing(m); err != nil || len(missing) != 1 || missing[0] != 0 {
			d.t.Fatalf("%s: got the missing numbers %v (error %v), want only 0, which was never written", m.name, missing, err)
		}
	}
	d.writers[0].forget(0)
}

// unmasked adapts a README command to the lab, which masks the units that packages would start. It first returns the command's units
// to the state in which their packages leave them. The lab's mask would otherwise hide a command that does not keep a unit from starting.
func unmasked(command string) string {
	return regexp.MustCompile(`(?:enable|disable|mask) --now ([\w. -]+)`).ReplaceAllString(command, "unmask $1; systemctl $0")
}

// secrets copies the first host's secrets to others.
func (d *database) secrets(hosts ...int) {
	d.t.Helper()
	out := d.must(1, "mkdir -p /etc/supd/secrets; tar -c -C /etc/supd secrets | base64 -w0")
	for _, host := range hosts {
		c := d.lab.Command(host, "sh", "-c", "base64 -d | tar -x -C /etc/supd")
		c.Stdin = strings.NewReader(out)
		if out, err := c.CombinedOutput(); err != nil {
			d.t.Fatalf("cannot copy the secrets to h%d: %v: %s", host, err, out)
		}
	}
}

func (d *database) reboot() { d.do("off 2", "boot 2") }

// cut disconnects a host until the others have declared it Lost.
func (d *database) cut() {
	d.do("unplug 3")
	d.until("h3 is Lost", 1, "supctl get node h3 -o 'jsonpath={.status.state}' | grep Lost")
	d.do("plug 3")
	d.until("h3 is back", 1, "supctl get node h3 -o 'jsonpath={.status.state}' | grep Ready")
}

// longOutage outlasts the databases' own timeouts, of which the longest are 60 s: wal_receiver_timeout and repl-timeout.
const longOutage = 75 * time.Second

// lose unplugs the first member's host for a long time, and checks the column "If one host fails" of the examples' README.
func (d *database) lose() {
	members := d.members()
	node := d.must(1, "supctl get member "+members[0].name+" -o 'jsonpath={.spec.node}'")
	lost, err := strconv.Atoi(strings.TrimPrefix(strings.TrimSpace(node), "h"))
	if err != nil {
		d.t.Fatal(err)
	}
	witness := lost%3 + 1
	d.do(fmt.Sprintf("unplug %d", lost))
	defer d.do(fmt.Sprintf("plug %d", lost))
	<-time.After(longOutage)
	if !slices.Contains([]string{"mysql", "postgres", "redis"}, d.name) { // the others fail over
		d.writers[witness-1].awaitMore(d.t)
		return
	}
	answer := strings.Fields(d.must(witness, fmt.Sprintf("supctl exec %s -- getent ahostsv4 %s.default.svc.cluster.local", members[1].name, d.set)))
	if slices.Contains(answer, members[0].ip) {
		d.t.Errorf("the set's name still resolves to the lost primary: %v", answer)
	}
	for _, m := range members[1:] {
		d.must(witness, "supctl wait member/"+m.name+" --for=ready --timeout 10s")
		if !slices.Contains(answer, m.ip) || len(d.readNumbers(witness, m)) == 0 {
			d.t.Errorf("%s serves no reads under the set's name, which resolves to %v", m.name, answer)
		}
	}
}

// addHosts adds the hosts that the largest size of the set needs.
func (d *database) addHosts() {
	for d.hosts < d.most {
		d.hosts++
		d.do(fmt.Sprintf("new %d", d.hosts))
		d.secrets(d.hosts)
		for _, command := range d.readme() {
			if strings.HasPrefix(command, "systemctl ") {
				d.must(d.hosts, unmasked(command))
			}
		}
		d.until("a new host is ready", 1, fmt.Sprintf("supctl get node h%d -o 'jsonpath={.status.state}' | grep Ready", d.hosts))
	}
}

// scale scales the set up, adding hosts as needed, and down again.
func (d *database) scale() {
	d.addHosts()
	few := len(d.members())
	for _, n := range []int{d.more, few} {
		d.until("scaled", 1, fmt.Sprintf("supctl scale %s --replicas %d --wait --timeout 30m", d.set, n))
		d.well()
	}
}

// roll restarts all members in turn, and then scales once more. This time, other members lead, and a returning member finds its old data.
func (d *database) roll() {
	d.until("restarted", 1, fmt.Sprintf("supctl restart %s --wait --timeout 30m", d.set))
	d.well()
	d.scale()
}

// power cuts the power of one host, and then of all hosts.
func (d *database) power() {
	d.do("cut 1", "boot 1")
	d.well()
	for _, verb := range []string{"cut", "boot"} {
		for host := 1; host <= d.hosts; host++ {
			d.do(fmt.Sprintf("%s %d", verb, host))
		}
	}
}

type databaseMember struct{ name, ip string }

func (d *database) members() (members []databaseMember) {
	d.t.Helper()
	out := d.must(1, fmt.Sprintf(`supctl get members -o 'jsonpath={range .items[?(@.spec.set=="%s")]}{.metadata.name} {.spec.ip}{"\n"}{end}'`, d.set))
	for line := range strings.Lines(out) {
		if f := strings.Fields(line); len(f) == 2 {
			members = append(members, databaseMember{f[0], f[1]})
		}
	}
	if len(members) == 0 {
		d.t.Fatalf("%s has no members: %s", d.set, out)
	}
	return members
}

// well waits until all members are ready and all clients write again, and reads all numbers back from each member.
func (d *database) well() {
	d.t.Helper()
	if d.failsOver() {
		d.awaitProtection()
		d.compareChecksums()
	} else {
		d.until("ready", 1, "supctl wait sts/"+d.set+" --for=ready --timeout 5m")
		for _, w := range d.writers {
			w.awaitMore(d.t)
		}
	}
	d.checkNumbers()
}

// checkNumbers checks that each member has all acknowledged numbers.
func (d *database) checkNumbers() {
	d.t.Helper()
	for _, m := range d.members() {
		var missing []int
		err := waittest.Retry(waittest.Patience, func() (err error) {
			if missing, err = d.missing(m); err == nil && len(missing) > 0 {
				err = fmt.Errorf("%s lacks %d acknowledged numbers, such as %d", m.name, len(missing), missing[0])
			}
			return err
		})
		if err != nil {
			d.t.Error(err)
		}
		for _, w := range d.writers {
			w.forget(missing...)
		}
	}
	total := 0
	for _, w := range d.writers {
		total += len(w.all())
	}
	d.t.Logf("%s has all %d acknowledged numbers", d.set, total)
}

// readNumbers returns the numbers that a member has. A member that is ready must answer the first attempt.
func (d *database) readNumbers(host int, m databaseMember) []string {
	d.t.Helper()
	d.must(host, "supctl wait member/"+m.name+" --for=ready --timeout 5m")
	return strings.Fields(d.must(host, d.client("numbers", m.name, m.ip)))
}

// missing returns the acknowledged numbers that a member does not have.
func (d *database) missing(m databaseMember) (missing []int, err error) {
	var acknowledged []int
	for _, w := range d.writers {
		acknowledged = append(acknowledged, w.all()...)
	}
	c := d.lab.Command(1, "sh", "-c", d.client("numbers", m.name, m.ip))
	out, err := c.Output()
	if err != nil {
		return nil, fmt.Errorf("cannot read %s: %w: %s", m.name, err, errorOutput(err))
	}
	have := map[string]bool{}
	for line := range strings.Lines(string(out)) {
		have[strings.TrimSpace(line)] = true
	}
	for _, n := range acknowledged {
		if !have[strconv.Itoa(n)] {
			missing = append(missing, n)
		}
	}
	return missing, nil
}

const labAddresses = "10.77.0.1 10.77.0.2 10.77.0.3"

// client returns a shell command that runs testdata/hosts/client.sh.
func (d *database) client(args ...string) string {
	return fmt.Sprintf(`%s HOSTS="%s" HERE="%s" exec sh /root/hosts/client.sh %s %s`,
		d.clientSettings, cmp.Or(d.pool, labAddresses), cmp.Or(d.pool, `$(hostname -I | cut -d" " -f1)`), d.name, strings.Join(args, " "))
}

// do runs commands of lab.sh.
func (d *database) do(commands ...string) {
	d.t.Helper()
	for _, command := range commands {
		if err := d.lab.Do(strings.Fields(command)...); err != nil {
			d.t.Fatal(err)
		}
	}
}

// sh runs a shell command on a host.
func (d *database) sh(host int, command string) (string, error) {
	began := time.Now()
	c := d.lab.Command(host, "sh", "-c", "cd /root && "+command)
	out, err := c.Output()
	if err != nil {
		err = fmt.Errorf("h%d# %s: %w: %s%s", host, command, err, out, errorOutput(err))
	}
	d.t.Logf("%s h%d# %.90s (%.1f s)", began.Format(time.TimeOnly), host, command, time.Since(began).Seconds())
	return string(out), err
}

func (d *database) must(host int, command string) string {
	d.t.Helper()
	out, err := d.sh(host, command)
	if err != nil {
		d.t.Fatal(err)
	}
	return out
}

// until repeats a command until it succeeds.
func (d *database) until(what string, host int, command string) {
	d.t.Helper()
	var err error
	for deadline := time.Now().Add(waittest.Patience); ; <-time.After(time.Second) {
		if _, err = d.sh(host, command); err == nil {
			return
		}
		if time.Now().After(deadline) {
			d.t.Fatalf("%s: %v", what, err)
		}
	}
}

// tell logs diagnostics for a set that is unhealthy.
func (d *database) tell() {
	d.t.Helper()
	out, err := d.sh(1, fmt.Sprintf(`exec 2>&1; supctl get nodes; supctl get members -o wide; supctl explain %[1]s
		for m in $(supctl get members -o 'jsonpath={.items[*].metadata.name}'); do echo "== $m"; supctl explain "$m"; supctl logs "$m" --tail 15; done`, d.set))
	d.t.Log(out, err)
}

func errorOutput(err error) string {
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return string(exit.Stderr)
	}
	return ""
}
