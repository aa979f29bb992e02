package system

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"supd/supervisor/client"
	"supd/supervisor/spec"
)

// keptDefaults is part of the name of an archive with sets that rely on the release's defaults: a Redis without a password,
// a set that runs as root, a pulled database, a mysql image that runs MariaDB, and a set with an encrypted archive.
const keptDefaults = "-defaults"

// keptRepository is the directory of the encrypted archive. A running node has it in keptHome, and a saved one in its own directory.
const keptRepository = "repository"

// keptRedisImage is a script that writes the image redis:7 to $ARCHIVE. Like the official one, it starts as root and switches to its own user.
const keptRedisImage = `mkdir -m 0755 "$ROOT" "$ROOT/etc"
printf '%s\n' root:x:0:0::/: redis:x:4004:4004::/data: >"$ROOT/etc/passwd"
printf '%s\n' root:x:0: redis:x:4004: >"$ROOT/etc/group"
printf '%s\n' '#!/usr/bin/dash -e' 'chown -R redis: .' 'exec setpriv --reuid redis --regid redis --clear-groups "$@"' >"$ROOT/entrypoint"
chmod 755 "$ROOT/entrypoint"
../e2e/testdata/image_tools/mkimage redis:7 "$ROOT" --config.entrypoint /entrypoint --config.cmd redis-server \
  --config.env PATH=/usr/bin --config.workingdir /data --config.volume /data`

// keptTables creates a table, and removes MariaDB's views and documentation, which would be most of the archive.
const keptTables = `DROP DATABASE sys; OPTIMIZE TABLE mysql.proc;
TRUNCATE mysql.help_topic; TRUNCATE mysql.help_keyword; TRUNCATE mysql.help_relation;
CREATE DATABASE shop; CREATE TABLE shop.orders AS SELECT 42 AS id`

var defaultsFile = filepath.Join(keptIn, "defaults.hcl")

// makeKeptDefaults saves a directory that the programs in bin have written as root. before runs before they stop.
func makeKeptDefaults(t *testing.T, bin, name string, before func(*client.Client)) {
	makeKeptHome(t, 0)
	repository := filepath.Join(keptHome, keptRepository)
	if err := os.Mkdir(repository, 0o755); err != nil {
		t.Fatal(err)
	}
	dev := startDevOf(t, inOwnNetworkOf(t, bin), 0, keptHome, "--nodes", "1", "--address-plan", spec.PlanPool)
	c := console{t, keptBuild(t), dev.ready}

	c.loadImage(keptRedisImage, "redis")
	c.run("secret create key --generate passphrase")
	c.run("apply --wait -f", defaultsFile)

	for _, set := range []string{"open", "sealed", "pulled"} {
		c.run("exec "+set+"-0 -- redis-cli -e SET key", set)
	}
	c.inMember("rooted-0", "umask 077; "+writeValue("rooted"))
	c.run("exec mysql-0 -- mariadb -u root -e", keptTables)
	c.run("wait --for=condition=BackedUp sts/sealed")
	c.run("backup sealed archive-base --wait")
	c.run("backup sealed archive-check --wait")

	before(dial(t, dev.ready))
	dev.end(t)
	if err := os.Rename(repository, filepath.Join(keptHome, nodeName(1), keptRepository)); err != nil {
		t.Fatal(err)
	}
	packKept(t, dev, name)
}

// attachDefaults restores the owners, which the archive does not record, and shows the repository to the node at its former path.
func (k *kept) attachDefaults() {
	k.Helper()
	const script = `cd "$1"
chown -R redis: volumes/default/data-open-0.*/data volumes/default/data-sealed-0.*/data "$2/default/sealed"
chown -R mysql: volumes/default/data-mysql-0.*/data
mount --bind --mkdir "$2" "$3/$2"`
	if out, err := k.command("sh", "-ec", script, "sh", k.dir, keptRepository, keptHome).CombinedOutput(); err != nil {
		k.Fatalf("cannot prepare the volumes and the repository: %v: %s", err, out)
	}
}

// skipWithoutDefaults skips a test that cannot run the members of makeKeptDefaults.
func skipWithoutDefaults(t *testing.T) {
	t.Helper()
	skipWithoutServices(t)
	for _, program := range []string{"redis-server", "mariadbd"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("NOT TESTED: the kept databases need Redis and MariaDB: %v", err)
		}
	}
}

// defaults checks that the sets of makeKeptDefaults start with their data, and that their definitions still apply unchanged.
func (k *kept) defaults() {
	c := console{k.T, currentBuild(k.T), "unix://" + filepath.Join(k.dir, "supd.sock")}
	if err := k.api.Stopping(k.Context(), false); err != nil {
		k.Fatal(err)
	}

	for _, set := range []string{"open", "sealed", "pulled"} {
		c.awaitOutput(set, "exec "+set+"-0 -- redis-cli -e GET key")
	}
	c.awaitOutput("0\nrooted", "exec rooted-0 -- sh -c", "id -u; "+readValue)
	c.awaitOutput("42", "exec mysql-0 -- mariadb -u root -Ne", "SELECT id FROM shop.orders")

	memberPids(k.T, k.api, 5)
	c.applyUnchanged(defaultsFile)

	// Only the cluster's state has the passphrase.
	c.run("restore sealed --as copy --wait")
	c.expectInMember("copy-0", "redis-cli GET key", "sealed")
}
