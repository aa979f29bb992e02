package system

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

const (
	walkBackup = "rows"
	// receiptsFile is where a run of the backup records the time at which it finished, in the member's volume.
	receiptsFile = "receipts"
	backupLength = 500 * time.Millisecond
)

// runWalkBackup is the backup's command. The first attempt after each success fails.
func runWalkBackup() error {
	if os.Getenv("SUP_ATTEMPT") == "1" {
		return errors.New("the first attempt fails")
	}
	<-time.After(backupLength)
	f, err := os.OpenFile(filepath.Join(os.Getenv("SUP_VOLUME_DATA"), receiptsFile), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(f, time.Now().UnixNano())
	return errors.Join(err, f.Sync(), f.Close())
}

// backUp requests a run, and does not wait for it, so that the step's failure can interrupt it. A short wait for the
// run that is meant to fail comes first.
func (u *walkUsers) backUp(at int) {
	u.backingUp = true
	u.try(at, "backup", u.sets[1].name, walkBackup, "--wait", "--timeout", backupLength.String())
	u.try(at, "backup", u.sets[1].name, walkBackup)
}

// checkBackups runs once the cluster is healthy. The latest success that supd reports must be real, and a new run must succeed after any
// run that the step has requested.
func (w *walk) checkBackups() {
	w.checkLastSuccess()
	if !w.users.backingUp || w.t.Failed() {
		return
	}
	w.users.backingUp = false
	if err := w.insist("backup", w.users.sets[1].name, walkBackup, "--wait", "--timeout", "1m"); err != nil {
		w.fail("not backed up: %v%s", err, w.explain())
	}
	w.checkLastSuccess()
}

func (w *walk) checkLastSuccess() {
	var set *spec.StatefulSet
	w.must("the status of the backup", waittest.Retry(walkHeal, func() (err error) {
		set, err = w.set(w.users.sets[1].name)
		return err
	}))
	for n := 1; n <= 3; n++ {
		w.readBooks(n)
	}
	if run := set.Status.Backups[0].LastSuccess; run != nil && !w.books.mayHaveFinished(run) {
		w.fail("false backup: run %d on %s is shown as successful, but no command finished there between %s and %s",
			run.ID, run.Member, run.StartedAt.Format(time.StampMilli), run.EndedAt.Format(time.StampMilli))
	}
}

// receipt shows that the backup's command finished on a member.
type receipt struct {
	member string
	at     int64 // in nanoseconds since 1970
}

// readReceiptsLocked records the receipts that are stored beside the rows found by a scan.
func (w *walkBooks) readReceiptsLocked(now map[string]found) {
	for _, f := range now {
		b, err := os.ReadFile(filepath.Join(filepath.Dir(f.path), receiptsFile))
		if err != nil {
			continue // no run has finished there
		}
		_, member, _ := strings.Cut(claimOf(f.container), "-")
		for line := range strings.FieldsSeq(string(b)) {
			if at, err := strconv.ParseInt(line, 10, 64); err == nil {
				w.receipts[receipt{member, at}] = true
			}
		}
	}
}

// mayHaveFinished reports whether a run has a receipt, or its receipt may have been on a disk that was lost.
func (w *walkBooks) mayHaveFinished(run *spec.BackupRun) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for r := range w.receipts {
		if at := time.Unix(0, r.at); r.member == run.Member && at.After(run.StartedAt) && at.Before(run.EndedAt) {
			return true
		}
	}
	return run.StartedAt.Before(w.lostAt)
}
