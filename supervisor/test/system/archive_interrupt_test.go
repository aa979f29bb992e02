package system

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/supervisor/test/s3test"
	"supd/supervisor/test/waittest"
)

const (
	// interruptionsPerRestore limits the time of a walk, because each restore also copies the database to the replicas.
	interruptionsPerRestore = 8

	losePower          = "the host loses power"
	deleteAndApply     = "delete sts SET --wait; apply -f FILE"
	acceptingUnhealthy = " --accept-unhealthy SET-0,SET-1,SET-2"
)

// restoreInterruptions are sequences of supctl commands, each of which may be refused. NODE is the node that restores.
var restoreInterruptions = []string{
	losePower,
	deleteAndApply,
	"apply -f FILE",
	"delete sts SET --wait; undelete sts SET",
	"delete sts SET --wait; volume release data-SET-0 --now --confirm data-SET-0; apply -f FILE",
	"delete member SET-0",
	"restart SET",
	"reload SET",
	"rollout undo SET",
	"rollout pause SET; apply -f FILE; rollout resume SET",
	"scale SET --replicas 0 --wait --timeout 20s" + acceptingUnhealthy + "; apply -f FILE",
	"stop SET" + acceptingUnhealthy + "; apply -f FILE; start SET --wait=false",
	"switchover SET --to SET-1",
	"failover SET --to SET-1 --accept-data-loss --confirm SET",
	"backup SET archive-base",
	"label sts SET walk=interrupted --overwrite",
	"node drain NODE --wait=false; node uncordon NODE",
	"move SET-0 --wait=false; move SET-0 --cancel",
	"rebuild SET-0 --confirm SET-0 --wait=false",
	"stop SET --wait" + acceptingUnhealthy + "; volume snapshot SET --name early --copy; start SET --wait=false",
	"upgrade-database SET --to 99",
	"restore SET --time 2020-01-01T00:00:00Z; restore SET POINT; rollout undo SET",
}

var forgetsDeletedRestore = []edit{{"supervisor/core/resolve/restore.go", "previous = d.Set", "previous = nil"}}

// TestSoakInterruptedRestores is the last part of TestSoakArchiveWalk on its own.
func TestSoakInterruptedRestores(t *testing.T) {
	waittest.Long(t)
	t.Setenv("SUPD_DATABASES", archivedDatabase)
	w := newFailoverWalk(t, failoverWalkOptions{repository: startLabRepository(t)})
	w.interruptRestores(restoreInterruptions)
	w.expectNoFindings()
}

func TestSoakArchiveWalkFindsAForgottenRestore(t *testing.T) {
	waittest.Long(t)
	t.Setenv("SUPD_DATABASES", archivedDatabase)
	w := newFailoverWalk(t, failoverWalkOptions{repository: startLabRepository(t), edits: forgetsDeletedRestore})
	w.interruptRestores([]string{deleteAndApply})

	if found := w.findings(); len(found) != 1 || found[0].invariant != restoreWrong {
		t.Errorf("got the findings %v, want %q", found, restoreWrong)
	}
}

// interruptRestores returns each archived set to random times, with the interruptions in random order. That discards
// acknowledged writes, so it ends the set's walk.
func (w *failoverWalk) interruptRestores(interruptions []string) {
	w.eachSet(func(ctx context.Context, s *walkedSet) {
		if s.archive == nil {
			return
		}
		s.writing.Lock()
		defer s.writing.Unlock()
		defer s.abort()

		order := slices.Clone(interruptions)
		w.restoreRandom.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
		for group := range slices.Chunk(order, interruptionsPerRestore) {
			point := s.archive.randomPoint(w.restoreRandom)
			s.report(restoreFailed, s.beginInterruptedRestore(ctx, point, group))
			s.report(restoreFailed, s.supctl(ctx, "wait sts/SET --for=ready --timeout 3m"))
			s.report(restoreWrong, s.judgePrimary(ctx, point))
			if ctx.Err() != nil {
				return
			}
		}
	})
}

// beginInterruptedRestore lets the repository hang during the interruptions, so that none of them comes too late.
func (s *walkedSet) beginInterruptedRestore(ctx context.Context, point restorePoint, interruptions []string) error {
	if err := s.supctl(ctx, "stop SET --wait"); err != nil {
		return err
	}
	s.repository.Set(s3test.Hanging)
	defer s.repository.Set(s3test.Serving)

	flags := "--lineage " + point.lineage.id + " --time " + point.at.Format(time.RFC3339Nano)
	if err := s.supctl(ctx, "restore SET --confirm SET "+flags); err != nil {
		return err
	}
	for _, interruption := range interruptions {
		if err := s.interruptRestore(ctx, strings.ReplaceAll(interruption, "POINT", flags)); err != nil {
			return fmt.Errorf("%s: %w", interruption, err)
		}
	}
	return nil
}

func (s *walkedSet) interruptRestore(ctx context.Context, interruption string) error {
	err := s.clock.await(ctx, waittest.Patience, func() error {
		status, err := s.status(ctx)
		if err == nil && (status.Restore == nil || status.Restore.Progress == "" || status.ReadyReplicas > 0) {
			return fmt.Errorf("the restore's status is %+v with %d ready members, want a running restore and none", status.Restore, status.ReadyReplicas)
		}
		return err
	})
	if err != nil {
		return err
	}
	first, err := s.member(ctx, s.name+"-0")
	if err != nil {
		return err
	}

	s.logf("%s: INTERRUPTION: %s", s.name, interruption)
	if interruption == losePower {
		repair := loseHost(s.shell, min(hostNumber(first.Spec.Node), consoleHost-1)) // the console never fails
		repair()
		return nil
	}

	words := strings.NewReplacer("SET", s.name, "NODE", first.Spec.Node, "FILE", "/root/"+s.name+".hcl")
	for command := range strings.SplitSeq(words.Replace(interruption), "; ") {
		const refused, timedOut = 4, 6
		if err := s.sh(ctx, consoleHost, "supctl "+command); err != nil && !exitedWith(err, refused, timedOut) {
			return err
		}
	}
	return nil
}

func (s *walkedSet) judgePrimary(ctx context.Context, point restorePoint) error {
	primary, _, err := s.roles(ctx)
	if err != nil {
		return err
	}
	lines, err := s.query(ctx, primary.Spec.IP, s.engine.numbers)
	if err != nil {
		return err
	}
	s.logf("%s has %d of %d numbers at %v", s.name, len(lines), len(point.lineage.numbers), point.at)
	return s.archive.judge(point, parseNumbers(lines))
}
