package system

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"supd/supervisor/test/waittest"
)

// buildDatabaseImages writes the images of the examples to the directory $1. They contain this machine's packages.
const buildDatabaseImages = `out=$1
	build() { name=$1; shift; ARCHIVE=$out/$name.tar mkimage "$name:latest" "$name" --config.entrypoint false "$@"; }
	bin=$(printf '%s\n' /usr/lib/postgresql/*/bin | tail -n 1) version=$(basename "$(dirname "$bin")")
	mkroot postgres "postgresql-$version" "postgresql-client-$version" /usr/share/zoneinfo /usr/lib/locale/C.utf8
	build postgres --config.env "PATH=/usr/bin:$bin" --config.env LANG=C.UTF-8 --config.env PGDATA=/var/lib/postgresql/data --config.volume /var/lib/postgresql/data
	mkroot mariadb mariadb-server mariadb-server-core mariadb-client mariadb-client-core mariadb-backup /usr/share/mysql /usr/share/zoneinfo
	build mariadb --config.volume /var/lib/mysql
	mkroot redis redis-server redis-tools
	build redis --config.volume /data`

// TestSoakFailoverInImages plays rounds of the failover walk with members that run in pulled images. With SUPD_DATABASES_FOR,
// random rounds follow.
func TestSoakFailoverInImages(t *testing.T) {
	waittest.Long(t)
	t.Setenv("SUPD_DATABASES", "all")
	w := newFailoverWalk(t, failoverWalkOptions{inImages: true})

	for _, round := range shortFailoverWalk(t) {
		w.play(round)
	}
	w.play(directedRound(t, "is frozen", "move", "rebuild", "snapshot and restore"))
	w.playAtRandom(durationFrom(t, "SUPD_DATABASES_FOR", 0))
	w.expectNoFindings()
}

// buildImages prepares a lab that has not booted yet. A writable layer cannot be on a host's root overlay.
func (w *failoverWalk) buildImages() {
	tools, err := filepath.Abs("../e2e/testdata/image_tools")
	if err != nil {
		w.t.Fatal(err)
	}
	build := exec.CommandContext(w.t.Context(), "sh", "-ec", buildDatabaseImages, "sh", w.lab.Layer())
	build.Dir, build.Env = w.t.TempDir(), append(os.Environ(), "PATH="+tools+":"+os.Getenv("PATH"))
	if out, err := build.CombinedOutput(); err != nil {
		w.t.Fatalf("building the images: %v: %s", err, out)
	}

	w.shell.do(fmt.Sprintf("disk %d state %s 12G", consoleHost, stateDir))
	for _, s := range w.sets {
		s.example = strings.Replace(s.example, "  failover {}\n", "  failover {}\n  images = \"Pull\"\n", 1)
	}
}

func (w *failoverWalk) loadImages() {
	w.shell.must(consoleHost, "for name in postgres mariadb redis; do supctl images load /$name.tar || exit; done")
}
