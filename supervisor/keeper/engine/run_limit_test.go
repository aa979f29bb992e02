package engine

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"supd/supervisor/keeper"
)

func TestProgressRenewsTheLimitOfARun(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		renewable bool
		step      int
		want      time.Duration
	}{
		"a changing figure renews the limit": {renewable: true, step: 1, want: 11 * time.Minute},
		"a repeated figure renews it once":   {renewable: true, step: 0, want: 80 * time.Second},
		"a fixed limit ignores progress":     {renewable: false, step: 1, want: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				limit := newRunLimit(&keeper.Run{Timeout: time.Minute, Renewable: c.renewable})
				ctx, cancel := limit.context(t.Context())
				defer cancel()

				for i := 1; i <= 30; i++ {
					report := time.AfterFunc(time.Duration(i)*20*time.Second, func() { fmt.Fprintf(limit, "progress=%d\n", i*c.step) })
					defer report.Stop()
				}
				<-ctx.Done()
				if got := time.Since(start); got != c.want {
					t.Errorf("the limit was reached after %v, want %v", got, c.want)
				}
			})
		})
	}
}
