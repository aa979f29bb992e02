package ui

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/sys/wake"
)

const (
	// recentFor is how long a snapshot can be reused to open a page. The page's stream then fetches a new one.
	recentFor = 3 * refreshEvery
	// measureEvery is how often the nodes are queried for usage. They scan large directories less often than that.
	measureEvery = 15 * time.Second
)

// answers holds the API's responses about the whole cluster.
type answers struct {
	at       time.Time // zero if the API has never responded
	who      client.Whoami
	Status   spec.ClusterStatus // empty for an account that is limited to namespaces
	index    uint64
	sets     []spec.StatefulSet
	members  []spec.Member
	volumes  []spec.Volume
	services []spec.Service
	Webhooks []spec.Webhook
	problems client.Problems
}

// measurement is the latest disk, memory and CPU usage.
type measurement struct {
	client.Stats
	At  time.Time // zero before the first response
	Err error     // why the last refresh failed
}

// source reads the cluster's state for all pages. It sends no requests while no page is open.
type source struct {
	opts     Options
	reading  sync.Mutex // held during a read, so that waiting pages share the next one
	last     atomic.Pointer[snapshot]
	measured atomic.Pointer[measurement]
	watched  chan struct{} // signals that a page is open
}

func newSource(o Options) *source {
	s := &source{opts: o, watched: make(chan struct{}, 1)}
	s.last.Store(&snapshot{})
	s.measured.Store(&measurement{})
	return s
}

// recent returns a snapshot that is at most a few seconds old. A new one can take seconds while a node is unreachable.
func (s *source) recent(ctx context.Context) *snapshot {
	if c := s.last.Load(); time.Since(c.began) < recentFor {
		return c
	}
	return s.fresh(ctx)
}

// fresh returns a snapshot whose read began after the call. If the read fails, it holds the last data and the error.
func (s *source) fresh(ctx context.Context) *snapshot {
	called := time.Now()
	wake.Up(s.watched)
	s.reading.Lock()
	defer s.reading.Unlock()
	last, began := s.last.Load(), time.Now()
	if last.began.After(called) {
		return last
	}

	a, err := s.read(ctx)
	if err != nil {
		a = last.answers
	}
	c := newSnapshot(a, s.measured.Load())
	c.began = began
	c.err = err
	c.Namespace = s.opts.Namespace
	if ctx.Err() == nil { // an error caused by a closed tab is not a daemon failure
		s.last.Store(c)
	}
	return c
}

func (s *source) read(ctx context.Context) (a answers, err error) {
	api, o := s.opts.Client, client.ReadOptions{Namespace: s.opts.Namespace}
	if a.who, err = api.Whoami(ctx); err != nil {
		return a, err
	}

	var g errgroup.Group
	g.Go(func() (err error) {
		a.sets, a.index, err = client.List[spec.StatefulSet](ctx, api, client.StatefulSets, client.ReadOptions{Namespace: o.Namespace, Failover: true})
		return err
	})
	g.Go(func() (err error) {
		a.members, _, err = client.List[spec.Member](ctx, api, client.Members, o)
		return err
	})
	g.Go(func() (err error) {
		a.volumes, _, err = client.List[spec.Volume](ctx, api, client.Volumes, o)
		return err
	})
	g.Go(func() (err error) {
		a.services, _, err = client.List[spec.Service](ctx, api, client.Services, o)
		return err
	})
	g.Go(func() (err error) {
		a.Webhooks, err = api.ListWebhooks(ctx, o.Namespace)
		return err
	})
	g.Go(func() error {
		problems, err := api.Problems(ctx, o.Namespace)
		if err == nil {
			a.problems = *problems
		}
		return err
	})
	if len(a.who.Namespaces) == 0 {
		g.Go(func() error {
			status, err := api.Cluster(ctx)
			if err == nil {
				a.Status = *status
			}
			return err
		})
	}

	err = g.Wait()
	a.at = s.opts.Now()
	return a, err
}

// measure keeps the measurement current while a page is open, until ctx is canceled.
func (s *source) measure(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.watched:
		}
		stats, err := s.opts.Client.Stats(ctx, s.opts.Namespace)
		next, rest := measurement{Stats: stats, At: s.opts.Now()}, measureEvery
		if err != nil {
			next, rest = *s.measured.Load(), recentFor
			next.Err = err
		}
		s.measured.Store(&next)
		pause(ctx, rest, nil)
	}
}
