package system

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// counter is a number in the cluster that one writer keeps incrementing, through any node that answers. Each write is conditional on the
// version of the last acknowledged one, so the next write detects a write that was lost or applied twice.
type counter struct {
	t    *testing.T
	apis []*client.Client
	stop context.CancelFunc
	done sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	last    int        // the last acknowledged number
	version uint64
	at      time.Time     // the time of the last acknowledgement
	longest time.Duration // the longest time between two acknowledgements
}

// count creates a counter at 0, and starts its writer.
func count(t *testing.T, apis []*client.Client) *counter {
	t.Helper()
	c := &counter{t: t, apis: apis, at: time.Now()}
	p, _, err := apis[0].PutProgram(t.Context(), c.number(0), client.WriteOptions{})
	if err != nil {
		t.Fatal(err)
	}
	c.version = p.Metadata.ResourceVersion
	ctx, stop := context.WithCancel(t.Context())
	c.stop = stop
	c.done.Go(func() { c.run(ctx) })
	return c
}

func (c *counter) number(n int) *spec.Program {
	return &spec.Program{
		APIVersion: spec.APIVersion, Kind: spec.KindProgram,
		Metadata: spec.Meta{Namespace: spec.DefaultNS, Name: "counter"},
		Spec:     spec.ProgramSpec{Command: []string{"/bin/true", strconv.Itoa(n)}},
	}
}

func (c *counter) run(ctx context.Context) {
	pace := time.NewTicker(20 * time.Millisecond)
	defer pace.Stop()
	sure := true // the outcome of the last write is known
	for i := 0; ctx.Err() == nil; {
		err := c.step(ctx, c.apis[i%len(c.apis)], sure)
		if sure = err == nil; !sure {
			i++ // try another node
		}
		select {
		case <-pace.C:
		case <-ctx.Done():
		}
	}
}

// step writes the next number, or finds out whether the last write was applied.
func (c *counter) step(ctx context.Context, api *client.Client, sure bool) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	if sure {
		p, _, err := api.PutProgram(ctx, c.number(c.last+1), client.WriteOptions{IfVersion: c.version})
		if err == nil {
			c.acknowledged(c.last+1, p.Metadata.ResourceVersion)
		}
		return err
	}
	p, _, err := client.Get[spec.Program](ctx, api, client.Programs, spec.DefaultNS, "counter", client.ReadOptions{Consistent: true})
	if err != nil {
		return err
	}
	n, err := strconv.Atoi(p.Spec.Command[1])
	switch {
	case err != nil:
		return err
	case n == c.last+1:
		c.acknowledged(n, p.Metadata.ResourceVersion)
	case n != c.last || p.Metadata.ResourceVersion != c.version:
		c.t.Errorf("the counter is %d (version %d) after %d (version %d) was acknowledged", n, p.Metadata.ResourceVersion, c.last, c.version)
		c.stop()
	}
	return nil
}

func (c *counter) acknowledged(n int, version uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last, c.version = n, version
	c.longest, c.at = max(c.longest, time.Since(c.at)), time.Now()
}

// moves waits until this many more writes have been acknowledged.
func (c *counter) moves(more int) {
	c.t.Helper()
	read := func() int {
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.last
	}
	from := read()
	waittest.Until(c.t, "writes continue", func() error {
		if n := read(); n < from+more {
			return fmt.Errorf("%d writes since %d", n-from, from)
		}
		return nil
	})
}

// end stops the writer. It returns the number of acknowledged writes, and the longest time without one.
func (c *counter) end() (writes int, longest time.Duration) {
	c.t.Helper()
	c.stop()
	c.done.Wait()
	ctx := context.WithoutCancel(c.t.Context())
	waittest.Until(c.t, "the counter has the last acknowledged value", func() error {
		p, _, err := client.Get[spec.Program](ctx, c.apis[0], client.Programs, spec.DefaultNS, "counter", client.ReadOptions{Consistent: true})
		if err != nil {
			return err
		}
		// The write that was in flight at the end may have been applied.
		if n, err := strconv.Atoi(p.Spec.Command[1]); err != nil || (n != c.last && n != c.last+1) {
			c.t.Fatalf("the counter is %q after %d was acknowledged", p.Spec.Command, c.last)
		}
		return nil
	})
	return c.last, c.longest
}
