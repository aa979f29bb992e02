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
		if got, err := largestPart(t.Context(), dir); got != want || err != nil {
			t.Errorf("got %q and the error %v, want %q", got, err, want)
		}
	}
}
