package logqueue

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

type frozenLog struct {
	thawed chan struct{}
	text   strings.Builder
}

func (f *frozenLog) Write(line []byte) (int, error) {
	<-f.thawed
	return f.text.Write(line)
}

func TestBlockedLogDelaysOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &frozenLog{thawed: make(chan struct{})}
		w, began := New(log), time.Now()
		var kept strings.Builder
		for i := range maxLines + 3 {
			if _, err := fmt.Fprintln(w, i); err == nil {
				fmt.Fprintln(&kept, i)
			}
		}
		if got := time.Since(began); got != patience {
			t.Errorf("the writes took %v, want %v", got, patience)
		}

		close(log.thawed)
		synctest.Wait()
		fmt.Fprintln(w, "last")
		rest, inOrder := strings.CutPrefix(log.text.String(), kept.String())
		if !inOrder || !strings.HasSuffix(rest, `"lines":2}`+"\nlast\n") {
			t.Errorf("the log ends with %q, want the queued lines, the number of dropped ones, and the last line", rest)
		}
	})
}
