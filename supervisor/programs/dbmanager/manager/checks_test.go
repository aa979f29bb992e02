package manager

import (
	"context"
	"maps"
	"regexp"
	"runtime"
	"strconv"
	"testing"
	"time"

	"supd/supervisor/sys/durable"
)

func TestJudgeSpace(t *testing.T) {
	t.Parallel()
	const large = 100 << 30
	for name, c := range map[string]struct {
		space durable.Space
		lacks string
		isLow bool
	}{
		"plenty":                  {durable.Space{Total: large, Free: 1 << 30, Inodes: 1000, FreeInodes: 500}, "", false},
		"too little for a change": {durable.Space{Total: large, Free: 100 << 20}, "", true},
		"a few blocks":            {durable.Space{Total: large, Free: 3 << 20}, "blocks", true},
		"no inode":                {durable.Space{Total: large, Free: large, Inodes: 1000}, "inodes", true},
		"a small, empty volume":   {durable.Space{Total: 4 << 20, Free: 4 << 20}, "", false},
		"no figures":              {durable.Space{}, "", false},
	} {
		if lacks, isLow := judgeSpace(c.space); lacks != c.lacks || isLow != c.isLow {
			t.Errorf("%s: got %q and %t, want %q and %t", name, lacks, isLow, c.lacks, c.isLow)
		}
	}
}

func TestEveryVolumeIsCheckedButNoScratchDirectory(t *testing.T) {
	t.Parallel()
	got := volumesOf(Env{"SUP_VOLUME_DATA=/v/a", "SUP_VOLUME_WAL_LOG=/w", "SUP_VOLUME_TMP=/scratch/tmp", "SUP_VOLUME_SUPD_PROGRAM=/scratch/p", "HOME=/"})
	if want := map[string]string{"data": "/v/a", "wal-log": "/w"}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestAPeerStallsOnlyWithoutAnyProgress(t *testing.T) {
	t.Parallel()
	var w peerWatch
	for _, step := range []struct {
		second, position       int64
		passed, tests, stalled bool
	}{
		{second: 1, position: 1},
		{second: 20, position: 1, tests: true},
		{second: 24, position: 1, tests: true},
		{second: 25, position: 1, tests: true, stalled: true},
		{second: 26, position: 2},
		{second: 27, position: 2, tests: true},
		{second: 40, position: 2, passed: true},
	} {
		now := time.Duration(step.second) * time.Second
		if tests := w.needsTest(step.position, step.passed, now); tests != step.tests || w.isStalled(now) != step.stalled {
			t.Errorf("got tests %t and stalled %t, want %+v", tests, w.isStalled(now), step)
		}
	}
}

func TestALateWriteCountsForOneProbe(t *testing.T) {
	t.Parallel()
	disk, dir := NewDisk(), t.TempDir()
	expired, cancel := context.WithCancel(t.Context())
	cancel()
	for disk.Probe(expired, dir) != nil { // such a probe chooses at random whether it still writes
		continue
	}

	if first, second := disk.Probe(t.Context(), dir+"/absent"), disk.Probe(t.Context(), dir+"/absent"); first != nil || second == nil {
		t.Errorf("got %v and %v, want a success and then a failure", first, second)
	}
}

func TestAnAllocationWritesABlock(t *testing.T) {
	t.Parallel()
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	written := func() int {
		text, err := ReadText("/proc/thread-self/io")
		if err != nil || text == "" {
			t.Skipf("the kernel does not count a thread's writes: %v", err)
		}
		bytes, _ := strconv.Atoi(regexp.MustCompile(`wchar: (\d+)`).FindStringSubmatch(text)[1])
		return bytes
	}

	before := written()
	lacks := tryAllocation(t.TempDir())
	if got := written() - before; lacks != "" || got < probeSize {
		t.Errorf("got %q after writing %d bytes, want no lack after %d", lacks, got, probeSize)
	}
}
