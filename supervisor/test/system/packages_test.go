package system

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"supd/supervisor/test/labtest"
	"supd/supervisor/test/manualtest"
	"supd/supervisor/test/waittest"
)

// packageHosts is the LAB_PACKAGES of the tests that install packages, which share one image.
const packageHosts = "needrestart,python3,redis-server,rpm"

// loadedSet is a database on each of three hosts.
const loadedSet = `
statefulset "db" {
  replicas = 3
  volume "data" {}
  process "redis" {
    command = ["/usr/bin/redis-server", "--bind", member.ip, "--protected-mode", "no", "--dir", volume.data, "--appendonly", "yes"]
    port "redis" { port = 6379 }
    readiness {
      exec   = ["redis-cli", "-h", member.ip, "ping"]
      expect = "PONG" # and not LOADING
    }
  }
}`

// fencedSet has no volumes, so its member is fenced.
const fencedSet = `
statefulset "fenced" {
  placement { node_selector = { "kubernetes.io/hostname" = "h3" } }
  process "main" { command = ["sleep", "infinity"] }
}`

// TestLabPackages upgrades three hosts that run a database under load, from make install to a package and then to the next version. No
// member or keeper may restart, and no write may fail. One host then removes and reinstalls supd as a Debian package, an RPM and an
// archive. SUPD_UPGRADE_FROM names a commit whose make install the hosts start with.
func TestLabPackages(t *testing.T) {
	waittest.Long(t)
	t.Setenv("LAB_PACKAGES", packageHosts)
	h := &manualHosts{t: t, lab: labtest.New(t, "packages")}
	made := makePackages(t, "1.0.0", "1.1.0")
	sameFiles(t, made, h.lab.Layer())
	if commit := os.Getenv("SUPD_UPGRADE_FROM"); commit != "" {
		installCommit(t, commit, h.lab.Layer())
	}
	if err := os.CopyFS(h.lab.Layer()+"/packages", os.DirFS(made)); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"/packages/fenced.hcl":                fencedSet,
		"/packages/db.hcl":                    loadedSet,
		"/etc/needrestart/conf.d/always.conf": `$nrconf{restart} = "a";`, // as on hosts with unattended upgrades
	} {
		if err := os.MkdirAll(filepath.Dir(h.lab.Layer()+name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(h.lab.Layer()+name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := h.lab.Do("up"); err != nil {
		t.Fatal(err)
	}
	h.must(1, "supctl apply -f /packages/db.hcl --wait")
	h.must(1, "tar -xzf /packages/supctl-1.1.0-linux-*.tar.gz -C /tmp && /tmp/supctl-1.1.0-linux-*/bin/supctl version | grep -F 'supctl 1.1.0 '")
	h.must(1, "dpkg -i /packages/supctl_1.1.0-1_*.deb && /usr/bin/supctl get nodes && test ! -e /usr/bin/supd") // the supd package replaces it

	h.must(2, "echo ExecStart=/usr/local/bin/supd >/etc/systemd/system/imported.conf") // as in the drop-in of an imported unit

	loads := h.startLoads()
	before := h.processes()
	for _, version := range []string{"1.0.0", "1.1.0"} {
		for n := 1; n <= 3; n++ {
			// Simulate the upgrade of one of the database's libraries, by replacing it with a copy.
			h.must(n, "lib=$(ldd /usr/bin/redis-server | sed -n 's/.*=> \\(.*jemalloc[^ ]*\\).*/\\1/p') && cp -L $lib $lib.new && mv $lib.new $lib")
		}
		h.upgradeAll(made, version)
		for n := 1; n <= 3; n++ {
			if out := h.must(n, "supctl version; /usr/bin/supd-keeper version"); strings.Count(out, " "+version+" ") != 3 {
				t.Errorf("h%d: want version %s in all programs, got: %s", n, version, out)
			}
		}
		h.must(1, "test ! -e /usr/local/bin/supd")
		h.must(2, "test /usr/local/bin/supd -ef /usr/bin/supd")
		if now := h.processes(); now != before {
			t.Errorf("the upgrade to %s changed the processes. Got:\n%s\nwant:\n%s", version, now, before)
		}
	}
	for n, load := range loads {
		h.endLoad(n+1, load)
	}
	h.wholeWay()
}

// upgradeAll runs the manual's loop over all hosts in the directory of the packages. The hosts have no sshd, so shell
// functions take the place of ssh and scp.
func (h *manualHosts) upgradeAll(packages, version string) {
	h.t.Helper()
	const remote = `ssh() { sh "$LAB_SH" run "${1#root@node-}" sh -c "$2"; }
scp() { ssh "${2%:*}" "cat >${2#*:}$1" <"$1"; }
supctl() { ssh root@node-1 "supctl $*"; }
`
	loop := strings.Join(manualtest.Commands(h.t, "../../../configs/docs/guides/upgrade.md", "Upgrade all hosts"), "\n")
	c := h.lab.Script(remote + h.replace(loop, manualVersion+"-1_amd64", version+"-1_"+runtime.GOARCH))
	c.Dir = packages
	if out, err := c.CombinedOutput(); err != nil {
		h.t.Fatalf("the upgrade to %s: %v: %s", version, err, out)
	}
}

// makePackages builds several versions of the packages for this machine. It builds the first twice, to check that it is reproducible.
func makePackages(t *testing.T, versions ...string) string {
	t.Helper()
	bin := t.TempDir()
	packages := filepath.Join(bin, "packages")
	for _, v := range append(versions, versions[0]) {
		before := sums(t, packages)
		c := exec.Command("sh", "-c", `make -s -C ../../.. packages BIN="$1" VERSION="$2" ARCHS=$(go env GOARCH) SYSTEMS=linux`, "sh", bin, v)
		if out, err := c.CombinedOutput(); err != nil {
			t.Fatalf("make packages: %v: %s", err, out)
		}
		for file, sum := range sums(t, packages) {
			if old := before[file]; old != "" && old != sum {
				t.Errorf("%s is not reproducible: a second build produced different bytes", filepath.Base(file))
			}
		}
	}
	return packages
}

func sums(t *testing.T, dir string) map[string]string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "sup*"))
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]string{}
	for _, f := range files {
		out, err := exec.Command("sha256sum", f).Output()
		if err != nil {
			t.Fatal(err)
		}
		all[f] = strings.Fields(string(out))[0]
	}
	return all
}

// sameFiles checks that make install installs the same files as the package, except that they are below /usr/local.
func sameFiles(t *testing.T, packages, layer string) {
	t.Helper()
	out, err := exec.Command("sh", "-c", `dpkg-deb --fsys-tarfile "$1"/supd_1.0.0-1_*.deb | tar -t`, "sh", packages).Output()
	if err != nil {
		t.Fatal(err)
	}
	ofDebian := strings.NewReplacer("vendor-completions", "site-functions", "changelog.gz", "CHANGELOG.md.gz")
	var packaged, installed []string
	for name := range strings.Lines(ofDebian.Replace(string(out))) {
		name = strings.TrimPrefix(strings.TrimSpace(name), ".")
		if !strings.HasSuffix(name, "/") && !regexp.MustCompile(`/lintian/|/copyright$|/changelog.Debian.gz$`).MatchString(name) {
			packaged = append(packaged, name)
		}
	}
	err = filepath.WalkDir(layer, func(path string, d fs.DirEntry, err error) error {
		name := strings.Replace(strings.TrimPrefix(path, layer), "/usr/local/", "/usr/", 1)
		if err == nil && !d.IsDir() && !strings.HasSuffix(name, "/LICENSE") { // Debian already ships the license text
			installed = append(installed, name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"supd/monitoring/supd-alerts.yml", "supd/docs/README.md", "supd/examples/web/web.hcl", "doc/supd/manual"} {
		if !slices.Contains(packaged, "/usr/share/"+name) {
			t.Errorf("the package lacks /usr/share/%s", name)
		}
	}
	slices.Sort(packaged)
	slices.Sort(installed)
	if !slices.Equal(packaged, installed) {
		t.Errorf("the package has:\n%s\nbut make install has:\n%s", strings.Join(packaged, "\n"), strings.Join(installed, "\n"))
	}
}

// installCommit makes the hosts start with the files of another commit's make install.
func installCommit(t *testing.T, commit, layer string) {
	t.Helper()
	source := t.TempDir()
	// The argument overrides the flags of the commit's Makefile, so that the build shares our compiled libraries.
	const install = `rm -rf "$3"; git -C ../../.. archive "$1" | tar -x -C "$2"; make -s -C "$2" install DESTDIR="$3" GOFLAGS="${GOFLAGS:--trimpath}"`
	c := exec.Command("sh", "-ec", install, "sh", commit, source, layer)
	if out, err := c.CombinedOutput(); err != nil {
		t.Fatalf("make install of %s: %v: %s", commit, err, out)
	}
}

// processes lists the pids and restart counts of all members, and the pids of the keepers.
func (h *manualHosts) processes() string {
	h.t.Helper()
	all := h.must(1, `supctl get members -o 'jsonpath={range .items[*]}{.metadata.name} {.status.processes[0].pid} {.status.processes[0].restarts}{"\n"}{end}'`)
	for n := 1; n <= 3; n++ {
		all += h.must(n, "systemctl show -P MainPID supd-keeper; pgrep -o redis-server")
	}
	return all
}

// startLoads starts a client on each host, which writes consecutive numbers to the local database over one connection.
func (h *manualHosts) startLoads() (loads []*exec.Cmd) {
	h.t.Helper()
	for n := 1; n <= 3; n++ {
		h.must(n, "touch /run/load")
		c := h.lab.Command(n, "sh", "-c", fmt.Sprintf(
			`i=0; while [ -e /run/load ]; do i=$((i+1)); echo "SET $i $i"; done | redis-cli -h 10.77.0.%d >/root/answers`, n))
		if err := c.Start(); err != nil {
			h.t.Fatal(err)
		}
		loads = append(loads, c)
	}
	return loads
}

// endLoad stops a client, and checks that every write was acknowledged and stored.
func (h *manualHosts) endLoad(n int, load *exec.Cmd) {
	h.t.Helper()
	h.must(n, "rm /run/load")
	if err := load.Wait(); err != nil {
		h.t.Errorf("the client on h%d: %v", n, err)
	}
	if bad := h.must(n, "grep -vx OK /root/answers | head -n 3"); bad != "" {
		h.t.Errorf("the client on h%d got the answers %s, want only OK", n, bad)
	}
	rows := strings.Fields(h.must(n, fmt.Sprintf("wc -l </root/answers; redis-cli -h 10.77.0.%d DBSIZE", n)))
	if len(rows) != 2 || rows[0] != rows[1] || rows[0] == "0" {
		h.t.Errorf("h%d: got %v as the numbers of acknowledged and stored rows, want two equal numbers above 0", n, rows)
	}
}

// wholeWay removes, purges and reinstalls supd on the third host, in each package format. The member's data must survive.
func (h *manualHosts) wholeWay() {
	const n, data = 3, "find /var/lib/supd -name 'appendonly*.aof' | sort | xargs sha256sum"
	manual := h.commands("guides/upgrade.md", "Remove supd", 2)
	remove := func(command string) {
		h.t.Helper()
		before := h.processes()
		if out, err := h.run(n, command); err == nil || !strings.Contains(out, "members run on this host") {
			h.t.Errorf("%s with a member running: got %v, want a refusal", command, err)
		}
		if now := h.processes(); now != before {
			h.t.Errorf("a refused %s changed the processes. Got:\n%s\nwant:\n%s", command, now, before)
		}
		h.must(n, manual[0])
		files := h.must(n, data)
		h.must(n, command)
		if now := h.must(n, data); now != files || files == "" {
			h.t.Errorf("%s changed the data files. Got:\n%s\nwant:\n%s", command, now, files)
		}
		if out := h.must(n, "pgrep -a '^supd|^redis' || true; systemctl list-units --no-legend --all 'supd*'"); out != "" {
			h.t.Errorf("%s left processes or units behind: %s", command, out)
		}
	}
	const start = "systemctl enable -q --now supd-members supd-keeper supd"
	// The cluster may not have noticed yet that the member was stopped, so the database itself is asked.
	ready := func() { h.until(n, "redis-cli -h 10.77.0.3 ping | grep -x PONG") }
	// The guard of a fenced member has a cgroup beside those of the members, and must not block the removal.
	h.must(1, "supctl apply -f /packages/fenced.hcl --wait")
	remove("echo y | " + manual[1])
	h.must(n, "apt-get install -y -o Dpkg::Options::=--force-confold /packages/supd_1.0.0-1_*.deb && "+start) // the removal kept the configuration
	ready()
	h.must(1, "supctl delete sts/fenced --wait")
	remove("apt-get purge -y supd")
	h.must(n, "! ls /etc/supd/supd.yaml && rpm -i --nodeps /packages/supd-1.0.0-1.*.rpm && supd init")
	ready()
	before := h.processes()
	h.must(n, "rpm -U --nodeps /packages/supd-1.1.0-1.*.rpm && supctl version | grep -F 'supd   1.1.0 '")
	if now := h.processes(); now != before {
		h.t.Errorf("rpm -U changed the processes. Got:\n%s\nwant:\n%s", now, before)
	}
	remove("rpm -e supd")
	h.must(n, "tar -xzf /packages/supd-1.1.0-linux-*.tar.gz && sh supd-1.1.0-linux-*/install.sh && supd init")
	ready()
}
