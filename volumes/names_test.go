package volumes

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// A new volume directory is found immediately in a directory of the usual size, and a moment later in a large one.
func TestNamesAreKeptForAMoment(t *testing.T) {
	t.Parallel()
	for others, delay := range map[int]time.Duration{3: 0, keptFrom: 2 * keptFrom * keptEach} {
		synctest.Test(t, func(t *testing.T) {
			path := t.TempDir()
			dir, err := disk{}.openBase(path)
			if err != nil {
				t.Fatal(err)
			}
			defer dir.close()
			for i := range others {
				err = errors.Join(err, os.Mkdir(filepath.Join(path, fmt.Sprintf("data-web-%d.a", i)), 0o700))
			}
			var recent recentNames
			before, berr := recent.withPrefix(dir, "data-web-1.")
			err = errors.Join(err, berr, os.Mkdir(filepath.Join(path, "data-web-1.b"), 0o700))
			<-time.After(delay)
			after, aerr := recent.withPrefix(dir, "data-web-1.")
			if err := errors.Join(err, aerr); err != nil || !slices.Equal(before, []string{"data-web-1.a"}) || !slices.Equal(after, []string{"data-web-1.a", "data-web-1.b"}) {
				t.Errorf("among %d entries, got %v at first, and after %s got %v (error %v); want the new name only the second time", others, before, delay, after, err)
			}
		})
	}
}
