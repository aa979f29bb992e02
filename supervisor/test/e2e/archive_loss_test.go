package e2e

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"supd/supervisor/api"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// TestSoakArchiveLoss deletes or empties one file of every kind in a lineage. After a check, every listed time must restore the
// right rows, and the loss of any other must have been reported.
func TestSoakArchiveLoss(t *testing.T) {
	waittest.Long(t)
	bin := build(t)
	for _, image := range []string{"postgres", "mariadb", "redis"} {
		for _, variant := range []string{"current-deleted", "current-emptied", "ended-deleted", "ended-emptied"} {
			t.Run(image+"-"+variant, func(t *testing.T) {
				params := scripts("", workRoot(t), bin, "", "")
				params.Files = []string{"testdata/archive_loss.txtar"}
				setup := params.Setup
				params.Setup = func(env *testscript.Env) error {
					env.Setenv("IMAGE", image)
					return setup(env)
				}
				params.Cmds["losefiles"] = func(ts *testscript.TestScript, _ bool, _ []string) {
					l := &fileLoss{TestScript: ts, ended: strings.HasPrefix(variant, "ended"), empties: strings.HasSuffix(variant, "emptied")}
					l.run()
				}
				testscript.Run(t, params)
			})
		}
	}
}

// fileLoss damages the archive of the set db.
type fileLoss struct {
	*testscript.TestScript
	ended, empties bool
	// The database had n+1 rows at times[n].
	times  []time.Time
	copies int
}

func (l *fileLoss) run() {
	for range 2 {
		l.output("sh", "insert.sh")
		l.output("supctl", "backup", "db", "archive-base", "--wait")
		l.awaitCheck()
		l.times = append(l.times, l.archive().Window.Until)
	}
	l.output("sh", "insert.sh")
	l.awaitCheck()

	dir := filepath.Join(l.Getenv("BACKUPS"), "default", "db", l.archive().Lineage)
	if l.ended {
		l.output("sh", "end-lineage.sh")
		l.awaitCheck()
		if earlier := l.archive().Earlier; len(earlier) != 1 || !earlier[0].LastExamination().LostAt.IsZero() {
			l.Fatalf("got the earlier lineages %+v, want one without a loss", earlier)
		}
	}
	if listed := l.listedTimes(); slices.Contains(listed, false) {
		l.Fatalf("the intact archive lists %v of %v, want all", listed, l.times)
	}

	for _, files := range l.oneOfEachKind(dir) {
		l.try(files)
	}
	l.upgradeServer()
	l.restoreLatest()
}

// upgradeServer gives the backups the version that they would have after a major upgrade. Only MariaDB records one in this way.
func (l *fileLoss) upgradeServer() {
	l.output("find", l.Getenv("BACKUPS"), "-name", "*.info", "-exec", "sed", "-Ei", "s/version=[0-9]{2}/version=09/", "{}", "+")
}

// restoreLatest checks that a passing check means that the installed server can restore the end of the window.
func (l *fileLoss) restoreLatest() {
	l.awaitCheck()
	end, want := l.archive().Window.Until, len(l.times)
	if end.After(l.times[len(l.times)-1]) { // the last row was inserted after that backup
		want++
	}
	if got := l.output("sh", "count.sh", "latest", end.Format(time.RFC3339Nano)); got != strconv.Itoa(want) {
		l.Fatalf("got %s rows at the end of the window, want %d", got, want)
	}
}

var variablePart = regexp.MustCompile(`[0-9][0-9a-fA-FTZ_-]*`)

// oneOfEachKind returns single files, followed by those that have a copy together with it, and by the whole lineage.
func (l *fileLoss) oneOfEachKind(dir string) (groups [][]string) {
	kinds := map[string][]string{}
	l.Check(filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			kind := variablePart.ReplaceAllString(path, "N")
			kinds[kind] = append(kinds[kind], path)
		}
		return err
	}))

	var pairs [][]string
	var all []string
	for _, kind := range slices.Backward(slices.Sorted(maps.Keys(kinds))) {
		file := kinds[kind][len(kinds[kind])/2]
		groups, all = append(groups, []string{file}), append(all, kinds[kind]...)
		if original, isCopy := strings.CutSuffix(file, ".copy"); isCopy {
			pairs = append(pairs, []string{original, file})
		}
	}
	return slices.Concat(groups, pairs, [][]string{all})
}

func (l *fileLoss) try(files []string) {
	before, began := l.listedTimes(), time.Now()
	saved := l.MkAbs("saved")
	l.output("cp", "-a", l.Getenv("BACKUPS"), saved)
	if l.empties {
		l.output("truncate", append([]string{"--no-create", "--size=0"}, files...)...)
	} else {
		l.output("rm", append([]string{"-f"}, files...)...)
	}

	checkErr := l.Exec("supctl", "backup", "db", "archive-check", "--wait")
	listed := l.listedTimes()
	l.Logf("lost %d files from %s on: the check returns %v, and lists %v", len(files), files[0], checkErr, listed)
	for n, at := range l.times {
		if listed[n] {
			l.copies++
			if got := l.output("sh", "count.sh", fmt.Sprint("copy", l.copies), at.Format(time.RFC3339Nano)); got != strconv.Itoa(n+1) {
				l.Fatalf("got %s rows at %s, want %d", got, at, n+1)
			}
		} else if before[n] && !l.reportsLossSince(began) {
			l.Fatalf("the time %s is lost, but the status has no new warning", at)
		}
	}

	for _, file := range files { // a file that supd has written again stays
		original := strings.Replace(file, l.Getenv("BACKUPS"), saved, 1)
		l.output("sh", "-c", `[ -s "$2" ] || [ ! -e "$1" ] || [ ! -d "${2%/*}" ] || cp -a "$1" "$2"`, "sh", original, file)
	}
	l.Check(os.RemoveAll(saved))
	l.awaitCheck()
}

// reportsLossSince reports whether the set has a problem with its archive that is not older than a time.
func (l *fileLoss) reportsLossSince(began time.Time) bool {
	var problems api.Problems
	l.decode(&problems, "sh", "-c", "supctl status -o json || true")
	return slices.ContainsFunc(problems.Items, func(p api.Problem) bool {
		isNew := p.Since != nil && !p.Since.Before(began.Truncate(time.Second))
		return p.Reason == spec.ReasonBackupFailed || (isNew && strings.HasPrefix(p.Reason, "Archive") && p.Severity == api.SeverityWarning)
	})
}

func (l *fileLoss) listedTimes() []bool {
	var listing spec.ArchiveListing
	l.decode(&listing, "supctl", "archive", "list", "db", "-o", "json")
	listed := make([]bool, len(l.times))
	for n, at := range l.times {
		includes := func(w spec.RecoveryWindow) bool { return !at.Before(w.From) && !at.After(w.Until) }
		listed[n] = slices.ContainsFunc(listing.Lineages, func(of spec.ListedLineage) bool { return slices.ContainsFunc(of.Windows, includes) })
	}
	return listed
}

func (l *fileLoss) awaitCheck() {
	cmdEventually(l.TestScript, false, strings.Fields("exec supctl backup db archive-check --wait"))
}

func (l *fileLoss) archive() *spec.ArchiveStatus {
	var set spec.StatefulSet
	l.decode(&set, "supctl", "get", "sts", "db", "-o", "json")
	return set.Status.Archive
}

func (l *fileLoss) decode(into any, program string, args ...string) {
	l.Check(json.Unmarshal([]byte(l.output(program, args...)), into))
}

func (l *fileLoss) output(program string, args ...string) string {
	l.Check(l.Exec(program, args...))
	return strings.TrimSpace(l.ReadFile("stdout"))
}
