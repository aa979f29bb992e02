package system

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"supd/supervisor/spec"
	"supd/supervisor/sys/build"
	"supd/supervisor/test/waittest"
)

// upgradeCase is a set that a release creates, and that must still work after an upgrade and a restart.
type upgradeCase struct {
	set      string
	file     string   // in testdata/upgraded, with NAME for the set's name and DIRECTORY for an empty directory on the host
	releases []string // the releases that could run the set
	// before runs with the release's programs, and after with the current ones.
	before, after func(c console, set string)
}

var upgradeCases = []upgradeCase{
	{"binary-log", "binary-log.yaml", []string{"9afc05b"}, createTable, checkTable},
	{"dash", "dash-script.yaml", append(build.CommitsSince("0.4.0"), "9afc05b"), scriptWrote("ops {a,b}"), scriptWrote("ops {a,b}")},
	{"bash", "bash-script.yaml", build.CommitsSince("0.3.0"), scriptWrote("primary a b"), scriptWrote("primary a b")},
	{"silent", "silent-bash.yaml", []string{"c4f07b1"}, scriptWrote("[secret]"), scriptWrote("[secret]")},
	{"failover", "failover.yaml", build.CommitsSince("0.3.0"), writeKey, checkFailover},
	{"tls", "tls.yaml", build.CommitsSince("0.4.0"), writeKey, checkFailover},
	{"saved", "saved-path.yaml", releases(), savePaths, checkSavedPaths},
	{"moved", "saved-path.yaml", build.CommitsSince("0.3.0"), savePathsAroundMove, checkSavedPaths},
	{"restored", "saved-path.yaml", build.CommitsSince("0.3.0"), savePathsAroundRestore, checkSavedPaths},
	{"open", "open-redis.yaml", build.CommitsSince("0.9.0"), writeUnsavedKey, checkUnsavedKey},
	{"no-volume", "no-volume.yaml", build.CommitsSince("0.9.0"), queryPostgres, queryPostgres},
	{"mysql", "mysql-image.yaml", build.CommitsSince("0.9.0"), createTable, checkTable},
	{"encrypted", "encrypted-archive.yaml", build.CommitsSince("0.9.0"), archiveKey, checkArchive},
	{"own-backup", "own-backup.yaml", build.CommitsSince("0.9.0"), awaitBackup, checkOwnBackup},
}

// TestLongReleasedDefinitions runs definitions other than the examples on each release, upgrades the cluster, applies each
// definition again, and restarts every member. An upgrade restarts nothing, so users would find such a break only weeks later.
func TestLongReleasedDefinitions(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("the definitions need root for their mounts")
	}
	for _, program := range []string{"mariadbd", "redis-server", "pg_createcluster", "rsync"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(err)
		}
	}

	for _, commit := range releases() {
		t.Run(commit, func(t *testing.T) {
			t.Parallel()
			upgradeDefinitions(t, buildEarlier(t, commit))
		})
	}
}

func upgradeDefinitions(t *testing.T, from earlier) {
	current := currentBuild(t)
	cluster := startRolling(t, from)
	cases := slices.DeleteFunc(slices.Clone(upgradeCases), func(c upgradeCase) bool { return !slices.Contains(c.releases, from.commit) })

	old := console{t, from.bin, cluster.dev.ready}
	files := map[string]string{}
	for _, each := range cases {
		files[each.set] = each.writeDefinition(t)
		old.run("apply -f", files[each.set])
	}
	revisions := map[string]string{}
	for _, each := range cases {
		old.run("wait --for=ready sts/" + each.set)
		each.before(old, each.set)
		revisions[each.set] = old.field("member "+each.set+"-0", ".spec.revision")
	}

	for _, each := range cases {
		old.run("wait --for=ready sts/" + each.set)
	}
	cluster.before = cluster.members()

	cluster.install(current)
	for node := range cluster.apis {
		if err := cluster.switchPrograms(node); err != nil {
			t.Fatalf("upgrade of %s: %v", nodeName(node+1), err)
		}
	}
	cluster.same()

	for _, each := range cases {
		t.Run(each.set, func(t *testing.T) {
			c := console{t, current, cluster.dev.ready}
			c.awaitHealthy(each.set)
			c.applyUnchanged(files[each.set])
			c.restartAll(spec.DefaultNS, each.set)
			each.after(c, each.set)

			if got := c.field("member "+each.set+"-0", ".spec.revision"); got == "" || got != revisions[each.set] {
				t.Errorf("got revision %q, want %q as before the upgrade", got, revisions[each.set])
			}
		})
	}
}

func (u upgradeCase) writeDefinition(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", "upgraded", u.file))
	if err != nil {
		t.Fatal(err)
	}

	file := filepath.Join(t.TempDir(), u.file)
	placeholders := strings.NewReplacer(": NAME", ": "+u.set, "DIRECTORY", openDir(t))
	if err := os.WriteFile(file, []byte(placeholders.Replace(string(text))), 0o644); err != nil {
		t.Fatal(err)
	}
	return file
}

// applyUnchanged applies a file whose sets the cluster already runs. That must need no confirmation, and restart no member.
func (c console) applyUnchanged(file string) {
	c.Helper()
	members := func() string {
		return c.field("members", ".items[*].spec.revision") + "\n" + c.field("members", ".items[*].status.processes[0].pid")
	}

	before := members()
	c.run("apply --wait -f", file)
	if after := members(); after != before {
		c.Errorf("after an unchanged apply of %s, the members have the revisions and processes\n%s\nwant\n%s", file, after, before)
	}
}

// scriptWrote checks the output of the member's script, and overwrites it so that the next start must write it again.
func scriptWrote(want string) func(console, string) {
	return func(c console, set string) {
		c.insist("exec " + set + "-0 -- grep -v checked /data/value")
		c.expectInMember(set+"-0", "cat /data/value; echo checked >/data/value", want)
	}
}

func createTable(c console, set string) {
	c.inMember(set+"-0", `mariadb -u root -e 'CREATE DATABASE shop; CREATE TABLE shop.orders AS SELECT 42 AS id'`)
}

func checkTable(c console, set string) {
	c.expectInMember(set+"-0", `mariadb -u root -Ne 'SELECT id, @@log_bin FROM shop.orders'`, "42\t1")
}

func writeKey(c console, set string) {
	c.awaitHealthy(set)
	c.insist("exec " + c.primaryOf(set) + " -- redis-cli -e SET key kept")
}

// checkFailover expects the current replication scripts in each member, and uses them for a switchover.
func checkFailover(c console, set string) {
	for _, member := range []string{set + "-0", set + "-1"} {
		installed := c.inMember(member, `find "$SUP_VOLUME_SUPD_PROGRAM/" -name replication.sh -exec cat {} +`)
		for _, name := range []string{"replication.sh", "redis-replication.sh"} {
			current, err := os.ReadFile(filepath.Join(repository, "supervisor", "programs", "builtin", "scripts", name))
			if err != nil {
				c.Fatal(err)
			}
			if !strings.Contains(installed, strings.TrimSpace(string(current))) {
				c.Errorf("%s does not run the current %s, but:\n%s", member, name, installed)
			}
		}
	}

	c.insist("switchover --wait", set)
	c.expectInMember(c.primaryOf(set), "redis-cli GET key", "kept")
}

// writeUnsavedKey writes a key that only the snapshot of a stop puts on the disk.
func writeUnsavedKey(c console, set string) {
	c.inMember(set+"-0", "redis-cli -e SET key kept")
}

func checkUnsavedKey(c console, set string) {
	c.expectInMember(set+"-0", "redis-cli GET key; redis-cli SET key changed", "kept\nOK")
}

func queryPostgres(c console, set string) {
	c.expectInMember(set+"-0", `psql -Atc 'SELECT 42'`, "42")
}

func awaitBackup(c console, set string) {
	c.run("wait --for=condition=BackedUp sts/" + set)
}

// checkOwnBackup expects the schedule to continue by itself, and so to copy the line of the second start.
func checkOwnBackup(c console, set string) {
	mirror := c.field("sts "+set, ".spec.processes[0].backups[0].command[2]")
	c.awaitOutput("started\nstarted", "exec "+set+"-0 -- cat", mirror)
}

func archiveKey(c console, set string) {
	c.inMember(set+"-0", "redis-cli -e SET key archived")
	awaitBackup(c, set)
	c.run("backup --wait", set, "archive-base")
	c.run("backup --wait", set, "archive-check")
	c.inMember(set+"-0", "redis-cli -e SET key later")
}

// checkArchive restores the release's backup, and then one that the restarted member has added.
func checkArchive(c console, set string) {
	c.run("restore --wait --as earlier", set)
	c.expectInMember("earlier-0", "redis-cli GET key", "archived")

	c.run("backup --wait", set, "archive-base")
	c.run("backup --wait", set, "archive-check")
	c.run("restore --wait --as later", set)
	c.expectInMember("later-0", "redis-cli GET key", "later")
}

// savePaths stores the volume's path as the environment has it, and as getcwd returns it.
func savePaths(c console, set string) {
	c.inMember(set+"-0", writeValue("old")+`; cd "$SUP_VOLUME_DATA"; { echo "$SUP_VOLUME_DATA"; pwd -P; } >>paths`)
}

func savePathsAroundMove(c console, set string) {
	savePaths(c, set)
	c.awaitHealthy(set)
	c.run("move --wait", set+"-0")
	savePaths(c, set)
}

func savePathsAroundRestore(c console, set string) {
	savePaths(c, set)
	c.snapshot(set, "old")
	c.restore(set, "old")
	savePaths(c, set)
}

// checkSavedPaths expects every saved path to lead to the current data, also after a restore has replaced the directory.
func checkSavedPaths(c console, set string) {
	const readBySavedPaths = `while read -r path; do cat "$path/value" 2>&1 || true; done <"$SUP_VOLUME_DATA/paths" | sort -u`
	member := set + "-0"

	c.inMember(member, writeValue("good"))
	c.expectInMember(member, readBySavedPaths, "good")

	c.snapshot(set, "upgraded")
	c.inMember(member, writeValue("bad"))
	c.restore(set, "upgraded")
	c.expectInMember(member, `cat "$SUP_VOLUME_RUN/seen"`, "good")

	c.inMember(member, `echo final >"$(head -n 1 "$SUP_VOLUME_DATA/paths")/value"`)
	c.expectInMember(member, readBySavedPaths, "final")
	onNode := filepath.Join(c.field("volume data-"+member, ".status.path"), "value")
	if got, err := os.ReadFile(onNode); err != nil || string(got) != "final\n" {
		c.Errorf("the bound volume has %q (%v), want what the member wrote to its oldest path", got, err)
	}
}
