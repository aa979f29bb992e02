package volumes_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"supd/supervisor/test/racetest"
	"supd/volumes"
)

// Root measures, trashes and deletes a volume while its member, which still has a directory open, keeps replacing entries
// with links to other places. No operation may follow those links.
func TestRacingLinksAreNotFollowed(t *testing.T) {
	t.Parallel()
	canary := racetest.Canary(t, "a", "b", "c")
	dir, err := os.MkdirTemp("", "supd-race-") // only root can enter t.TempDir
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	must(t, os.Chmod(dir, 0o711))
	p := open(t, volumes.Options{Dir: filepath.Join(dir, "volumes")})
	var total int64
	for i := range 8 {
		c := claim(0, fmt.Sprintf("%08x-1", i))
		c.HasOwner, c.OwnerUID, c.OwnerGID = true, racetest.UID, racetest.UID
		data := ensure(t, p, c).Data
		c.Made = true
		sub := filepath.Join(data, "sub")
		must(t, os.Mkdir(sub, 0o755))
		must(t, os.Chown(sub, racetest.UID, racetest.UID))
		for n := range 50 {
			must(t, os.WriteFile(filepath.Join(sub, fmt.Sprint(n)), nil, 0o666))
		}
		flips, stop := racetest.Flip(t, sub, canary)
		for range 20 {
			if n, err := p.Usage(t.Context(), c); err == nil && n > 1<<20 {
				t.Errorf("the usage is %d bytes, want at most 1 MiB", n)
			}
		}
		must(t, p.Trash(c))
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		_ = p.Empty(ctx, c) // the member may keep creating links forever
		cancel()
		stop()
		must(t, p.Empty(t.Context(), c))
		total += flips()
	}
	if t.Logf("%d flips", total); total == 0 {
		t.Error("the member replaced no entry, so the race was not tested")
	}
}
