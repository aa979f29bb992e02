package storage

import (
	"os"
	"testing"
	"time"
)

func TestALeftoverThatIsUsedAgainWaitsFromTheStart(t *testing.T) {
	t.Parallel()
	dir, began := t.TempDir(), time.Now()
	var waiting leftovers
	for hour, listed := range [][]string{{dir}, nil, {dir}, {dir}, {dir}} {
		check(t, waiting.sweep(listed, 2*time.Hour, began.Add(time.Duration(hour)*time.Hour)))
		if _, err := os.Stat(dir); (err == nil) != (hour < 4) {
			t.Errorf("after %d hours: got the error %v, want the directory to be deleted after 4", hour, err)
		}
	}
}
