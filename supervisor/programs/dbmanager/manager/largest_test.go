package manager

import (
	"testing"
	"testing/fstest"
)

func TestTheFilesOfALogOrDirectoryCountTogether(t *testing.T) {
	t.Parallel()
	small, large := &fstest.MapFile{Data: make([]byte, 2)}, &fstest.MapFile{Data: make([]byte, 3)}
	for want, dir := range map[string]fstest.MapFS{
		"binlog.*": {"binlog.000001": small, "binlog.000002": small, "app/t.ibd": large},
		"pg_wal":   {"pg_wal/1": small, "pg_wal/2": small, "base/1/2": large},
		"dump.rdb": {"appendonlydir/1.aof": small, "dump.rdb": large},
		"":         {},
	} {
		if got, err := measureParts(t.Context(), dir); got.largest() != want || err != nil {
			t.Errorf("got %q and the error %v, want %q", got.largest(), err, want)
		}
	}
}

func TestAGrowingLogIsNamedBesideALargerDatabase(t *testing.T) {
	t.Parallel()
	baseline := partSizes{"app": 900, "binlog.*": 100}
	for want, sizes := range map[string]partSizes{
		"app":                                  {"app": 900, "binlog.*": 110},
		"app, but binlog.* has grown the most": {"app": 920, "binlog.*": 200},
		"app, which has also grown the most":   {"app": 990, "binlog.*": 120},
	} {
		if got := sizes.describe(baseline, 10); got != want {
			t.Errorf("%v: got %q, want %q", sizes, got, want)
		}
	}
}
