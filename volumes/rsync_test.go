package volumes_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
	"supd/volumes"
)

// copiedMember is a member with random files, whose volume's directory is copied beside the pool.
type copiedMember struct {
	*testing.T
	random *rand.Rand
	pool   *volumes.Pool
	claim  volumes.Claim
	dir    volumes.Dir
	copied string
}

// withCopiedMembers runs a check for many seeds.
func withCopiedMembers(t *testing.T, rounds int, check func(m *copiedMember)) {
	if _, err := exec.LookPath("rsync"); err != nil {
		t.Skip("copies are NOT TESTED: rsync is not installed")
	}
	first := waittest.Choose(t, 1<<30)
	for round := range rounds {
		t.Run(strconv.Itoa(round), func(t *testing.T) {
			t.Parallel()
			root := t.TempDir()
			m := &copiedMember{T: t, random: rand.New(rand.NewPCG(uint64(first), uint64(round))), claim: sample, copied: root + "/copied"}
			m.pool = openClasses(t, classHost(t, root)).Of("")
			withRow(t, m.pool)
			m.dir = ensure(t, m.pool, sample)
			for range 5 + m.random.IntN(40) {
				m.addFile(m.dir.Data)
			}
			check(m)
		})
	}
}

// addFile writes a file up to seven levels deep. Its names sort on both sides of the marks' directories.
func (m *copiedMember) addFile(data string) {
	dir := data
	for range m.random.IntN(7) {
		dir = filepath.Join(dir, []string{"a", "m", "zz"}[m.random.IntN(3)])
	}
	must(m.T, os.MkdirAll(dir, 0o755))
	write(m.T, filepath.Join(dir, fmt.Sprint("file", m.random.Int())), strings.Repeat("x", m.random.IntN(1<<m.random.IntN(18))))
}

// changeFiles does to a data directory what programs and administrators do.
func (m *copiedMember) changeFiles(data string) {
	var files []string
	must(m.T, filepath.WalkDir(data, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			files = append(files, path)
		}
		return err
	}))

	for _, file := range files {
		longAgo := time.Unix(m.random.Int64N(1<<30), 0)
		switch m.random.IntN(10) {
		case 0:
			must(m.T, os.Remove(file))
		case 1:
			must(m.T, os.Truncate(file, m.random.Int64N(100)))
		case 2:
			write(m.T, file, read(m.T, file)+"more")
		case 3:
			must(m.T, os.Chtimes(file, longAgo, longAgo))
		case 4:
			must(m.T, os.Chmod(file, 0o600))
		case 5:
			must(m.T, os.Rename(file, file+".old"))
		}
	}
	m.addFile(data)
}

func (m *copiedMember) stop() { m.claim = stopRun(m.T, m.pool) }

func (m *copiedMember) run(script string, env ...string) (output string, err error) {
	command := exec.CommandContext(waittest.Context(m), "sh", "-ec", script, "sh", m.dir.VolumeDir, m.copied)
	command.Env = append(os.Environ(), env...)
	out, err := command.CombinedOutput()
	return string(out), err
}

// copyWith runs a script that copies $1 to $2.
func (m *copiedMember) copyWith(script string) {
	m.Helper()
	if out, err := m.run(script); err != nil {
		m.Fatalf("%s: %v\n%s", script, err, out)
	}
}

// startOnCopy puts the copy in the place of the original.
func (m *copiedMember) startOnCopy() error {
	must(m.T, os.RemoveAll(m.dir.VolumeDir))
	must(m.T, os.Rename(m.copied, m.dir.VolumeDir))
	_, err := m.pool.Ensure(m.Context(), m.claim)
	return err
}

// These are the commands of the guide to storage classes.
const (
	plainRsync = `rsync -aHAXS "$1/" "$2/"`
	exactRsync = `rsync -aHAXS --delete --modify-window=-1 "$1/" "$2/"`
)

func TestACompleteCopyStartsWhateverChangesInItsData(t *testing.T) {
	t.Parallel()
	scripts := []string{plainRsync, exactRsync, `cp -a "$1" "$2"`, `cp -r "$1" "$2"`, `mkdir "$2"; tar -C "$1" -c . | tar -C "$2" -x`}
	withCopiedMembers(t, waittest.Seeds(waittest.Rounds(20, 100)), func(m *copiedMember) {
		script := scripts[m.random.IntN(len(scripts))]
		if script == exactRsync {
			m.copyWith(plainRsync)
		}
		m.changeFiles(m.dir.Data)
		m.stop()

		m.changeFiles(m.dir.Data)
		m.copyWith(script)
		m.changeFiles(m.copied + "/data")
		if m.random.IntN(5) == 0 {
			m.copyWith(`rm -r "$2"/data/*`)
		}

		if err := m.startOnCopy(); err != nil {
			m.Fatalf("a complete copy by %s is refused: %v", script, err)
		}
	})
}

// cutLink is a remote shell for rsync. It passes on only the sender's first $CUT bytes, and counts those in the file $COUNT.
const cutLink = `shift; exec "$@" < <(stdbuf -o0 head -c "$CUT" | tee "$COUNT")`

// cutRsync ends a pass after a random share of its bytes. A rehearsal on a second copy tells how many there are.
func (m *copiedMember) cutRsync(pass string) {
	link, count := filepath.Join(m.TempDir(), "link"), filepath.Join(m.TempDir(), "count")
	write(m.T, link, cutLink)
	remote := func(target string) string {
		return strings.Replace(pass, `"$2/"`, `-e "bash `+link+`" "host:`+target+`/"`, 1)
	}

	rehearsal := `mkdir -p "$2"; cp -a "$2" "$2.rehearsal"; ` + remote("$2.rehearsal")
	if out, err := m.run(rehearsal, "CUT=1G", "COUNT="+count); err != nil {
		m.Fatalf("%s: %v\n%s", rehearsal, err, out)
	}
	cut := m.random.IntN(len(read(m.T, count)))
	out, err := m.run(remote("$2"), "CUT="+strconv.Itoa(cut), "COUNT="+count)
	m.Logf("%s, cut after %d bytes: %v\n%s", pass, cut, err, out)
}

// expectRefusalUnlessComplete compares the copy's data with the original's, and then starts the member on the copy.
func (m *copiedMember) expectRefusalUnlessComplete() {
	differences, diffErr := m.run(`diff -rq "$1/data" "$2/data"`, "LC_ALL=C")
	if diffErr == nil {
		return // rsync has copied all of the data, so the copy may start
	}

	// A copy that ends before the first of supd's own files is not even recognized as the volume.
	err := m.startOnCopy()
	if !errors.Is(err, volumes.ErrOutdated) && !errors.Is(err, volumes.ErrForeign) {
		m.Errorf("an incomplete copy got %v, want a refusal:\n%s", err, differences)
	}
}

func TestAnInterruptedRsyncIsRefused(t *testing.T) {
	t.Parallel()
	withCopiedMembers(t, waittest.Seeds(waittest.Rounds(20, 150)), func(m *copiedMember) {
		pass := plainRsync
		if m.random.IntN(2) == 0 {
			m.copyWith(plainRsync)
			m.changeFiles(m.dir.Data)
			pass = []string{plainRsync, exactRsync}[m.random.IntN(2)]
		}
		m.stop()

		m.cutRsync(pass)
		m.expectRefusalUnlessComplete()
	})
}

// The member writes and stops while rsync is paused in the middle of the data. rsync has not yet listed the last mark then.
func TestAnRsyncThatOverlapsAStopIsRefused(t *testing.T) {
	t.Parallel()
	withCopiedMembers(t, 1, func(m *copiedMember) {
		m.copyWith(`cd "$1/data"; for dir in 1 2 3 4; do mkdir $dir; seq -f "$dir/%g" 1000 | xargs touch; done; head -c 8M /dev/urandom >1/0`)
		link, gate := filepath.Join(m.TempDir(), "link"), filepath.Join(m.TempDir(), "gate")
		write(m.T, link, `shift; exec "$@" < <(stdbuf -o0 head -c 2M; read -r _ <`+gate+`; cat)`)
		m.copyWith("mkfifo " + gate)

		copied := make(chan error, 1)
		go func() {
			_, err := m.run(`rsync -aHAXS -e "bash ` + link + `" "$1/" "host:$2/"`)
			copied <- err
		}()
		paused, err := os.OpenFile(gate, os.O_WRONLY, 0)
		must(m.T, err)
		write(m.T, m.dir.Data+"/row", "the last write")
		m.stop()
		must(m.T, errors.Join(paused.Close(), <-copied))

		if _, err := os.Stat(m.copied + "/z-mark/3.stopped"); err != nil {
			m.Fatalf("the copy lacks the last mark, so it does not test the first one: %v", err)
		}
		original := filepath.Join(m.TempDir(), "original")
		m.copyWith(`cp -al "$1" ` + original)
		if err := m.startOnCopy(); !errors.Is(err, volumes.ErrOutdated) {
			m.Errorf("got %v, want a refusal", err)
		}

		// The member keeps waiting while the next pass is between the two marks.
		m.copyWith(`rsync -aHAXS --delete ` + original + `/a-mark ` + original + `/claim "$1/"`)
		wantOutdated(m.T, m.pool, m.claim)
		m.copyWith(`rsync -aHAXS --delete ` + original + `/ "$1/"`)
		ensure(m.T, m.pool, m.claim)
	})
}

// restart runs the member for one more epoch, and leaves it running.
func (m *copiedMember) restart() {
	m.Helper()
	ensure(m.T, m.pool, m.claim)
	m.claim.Run = spec.RunMark{Epoch: m.claim.Run.Epoch + 1}
	must(m.T, m.pool.Take(m.claim, m.claim.Run.Epoch, "n1"))
}

// stopAgain ends the epoch that restart has begun.
func (m *copiedMember) stopAgain() {
	m.Helper()
	_, err := m.pool.End(m.Context(), m.claim, m.claim.Run.Epoch, true)
	must(m.T, err)
	m.claim.Run.Ended = true
}

// dropClaimFields removes fields from the claim file, as a release does that does not know them.
func (m *copiedMember) dropClaimFields(names ...string) {
	path := filepath.Join(m.dir.VolumeDir, "claim")
	var fields map[string]json.RawMessage
	must(m.T, json.Unmarshal([]byte(read(m.T, path)), &fields))
	for _, name := range names {
		delete(fields, name)
	}
	text, err := json.Marshal(fields)
	must(m.T, err)
	write(m.T, path, string(text))
}

func TestACopyWithTheFilesOfTwoPassesIsRefused(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		firstPass     string
		runsInBetween bool
		unknownFields []string
	}{
		"the first pass was complete":                       {firstPass: plainRsync},
		"the first pass was interrupted":                    {firstPass: plainRsync + " --exclude /z-mark"},
		"the first pass was in an earlier run":              {plainRsync, true, nil},
		"the file system has no creation times":             {plainRsync, true, []string{"born"}},
		"release 0.9.0 ran the member":                      {plainRsync, true, []string{"single_marks"}},
		"release 0.9.0 ran the member, without those times": {plainRsync, false, []string{"single_marks", "born"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withCopiedMembers(t, 1, func(m *copiedMember) {
				log := filepath.Join(m.dir.Data, "log")
				write(m.T, log, "old pages")
				m.copyWith(c.firstPass)
				must(m.T, os.Remove(log))
				m.stop()
				if c.runsInBetween {
					m.restart()
					m.stopAgain()
				}
				m.dropClaimFields(c.unknownFields...)
				m.copyWith(plainRsync)

				original := filepath.Join(m.TempDir(), "original")
				m.copyWith(`cp -a "$1" ` + original)
				if err := m.startOnCopy(); !errors.Is(err, volumes.ErrOutdated) || !strings.Contains(err.Error(), "more than one pass") {
					m.Fatalf("got %v, want the refusal of a mixed copy", err)
				}

				// The member keeps waiting while the next pass is between the two marks.
				m.copyWith(`rsync -aHAXS --delete ` + original + `/a-mark "$1/"`)
				wantOutdated(m.T, m.pool, m.claim)
				m.copyWith(`rsync -aHAXS --delete ` + original + `/ "$1/"`)
				m.restart()
			})
		})
	}
}

// wantExactCopyToStart stops the member, and starts it on a copy.
func (m *copiedMember) wantExactCopyToStart() {
	m.Helper()
	m.stopAgain()
	m.copyWith(exactRsync)
	if err := m.startOnCopy(); err != nil {
		m.Errorf("an exact copy is refused: %v", err)
	}
}

func TestAMixedCopyStartsOnceItIsAccepted(t *testing.T) {
	t.Parallel()
	withCopiedMembers(t, 1, func(m *copiedMember) {
		m.copyWith(plainRsync)
		m.stop()
		m.copyWith(plainRsync + `; touch "$2/accept"`)
		must(m.T, m.startOnCopy())
		m.restart()
		m.wantExactCopyToStart()
	})
}

func TestAMemberThatHasRunOnAMixedCopyKeepsStarting(t *testing.T) {
	t.Parallel()
	for name, upgrade := range map[string]func(m *copiedMember){
		"it runs during the upgrade":       func(m *copiedMember) { must(m.T, m.pool.NoteRunning(m.claim)) },
		"it is stopped during the upgrade": func(m *copiedMember) { m.stopAgain(); m.restart() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withCopiedMembers(t, 1, func(m *copiedMember) {
				m.stop()
				m.restart()

				// Release 0.9.0 leaves this behind when it starts a member on a mixed copy.
				m.copyWith(`touch "$1/a-mark/3.running" "$1/z-mark/3.running"`)
				m.dropClaimFields("single_marks")

				upgrade(m)
				m.wantExactCopyToStart()
			})
		})
	}
}
