// Package registertest checks, for tests, that conditional writes are linearizable. Several clients write objects, each
// only if unchanged since its last read; their history must look as if one object had served the requests in turn.
package registertest

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anishathalye/porcupine"

	"supd/supervisor/client"
	"supd/supervisor/spec"
)

// input is a conditional write (of a value never used before) or a read, of one register.
type input struct {
	register string
	read     bool
	old, new string
}

type output struct {
	value   string // of a read
	done    bool   // the write took effect
	unknown bool   // the outcome of the write is unknown
}

// model is one register; each has a history of its own. A write of unknown outcome may have taken effect or not.
var model = porcupine.NondeterministicModel{
	Partition: func(history []porcupine.Operation) [][]porcupine.Operation {
		by := map[string]int{}
		var out [][]porcupine.Operation
		for _, o := range history {
			i, ok := by[o.Input.(input).register]
			if !ok {
				i = len(out)
				by[o.Input.(input).register] = i
				out = append(out, nil)
			}
			out[i] = append(out[i], o)
		}
		return out
	},
	Init: func() []any { return []any{""} },
	Step: func(state, in, out any) []any {
		s := state.(string)
		i, o := in.(input), out.(output)
		switch {
		case i.read && o.value == s:
			return []any{s}
		case i.read:
			return nil
		case o.unknown && s == i.old:
			return []any{s, i.new}
		case o.unknown:
			return []any{s}
		case o.done == (s == i.old):
			if o.done {
				return []any{i.new}
			}
			return []any{s}
		}
		return nil
	},
	DescribeOperation: func(in, out any) string { return fmt.Sprintf("%+v -> %+v", in, out) },
}

// History collects what all clients did and saw. It is safe for concurrent use.
type History struct {
	began                time.Time
	done, stale, unknown atomic.Int64
	writes               atomic.Int64

	mu  sync.Mutex // guards ops
	ops []porcupine.Operation
}

// NewHistory returns an empty history.
func NewHistory() *History { return &History{began: time.Now()} }

// Done is how many writes took effect.
func (h *History) Done() int64 { return h.done.Load() }

func (h *History) String() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return fmt.Sprintf("%d operations, %d writes done, %d refused as stale, %d of unknown outcome", len(h.ops), h.done.Load(), h.stale.Load(), h.unknown.Load())
}

func (h *History) now() int64 { return time.Since(h.began).Nanoseconds() }

func (h *History) add(client int, in input, out output, call, ret int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ops = append(h.ops, porcupine.Operation{ClientId: client, Input: in, Output: out, Call: call, Return: ret})
}

func (h *History) object(register string) (*spec.Service, string) {
	v := fmt.Sprintf("v%d", h.writes.Add(1))
	return &spec.Service{
		APIVersion: spec.APIVersion, Kind: spec.KindService,
		Metadata: spec.Meta{Namespace: spec.DefaultNS, Name: register, Labels: map[string]string{"value": v}},
	}, v
}

// Create creates a register, which is a service of that name, with its first value.
func (h *History) Create(ctx context.Context, c *client.Client, register string) error {
	s, v := h.object(register)
	call := h.now()
	if _, _, err := c.PutService(ctx, s, client.WriteOptions{}); err != nil {
		return err
	}
	h.add(0, input{register: register, new: v}, output{done: true}, call, h.now())
	return nil
}

// Pick returns a client of any node, or nil while there is none.
type Pick func(r *rand.Rand) *client.Client

// Client repeatedly reads through one node and writes conditionally through another, until ctx ends. register returns the
// register to use in each round. The clients must not retry a request whose outcome is unknown (Options.RetryUnknown).
func (h *History) Client(ctx context.Context, id int, r *rand.Rand, pick Pick, register func() string) {
	pause := time.NewTicker(20 * time.Millisecond)
	defer pause.Stop()
	for ctx.Err() == nil {
		// A request is never cut short: its outcome would be unknown for no reason.
		h.once(context.WithoutCancel(ctx), pick(r), pick(r), id, register())
		for range 1 + r.IntN(5) {
			select {
			case <-pause.C:
			case <-ctx.Done():
			}
		}
	}
}

func (h *History) once(ctx context.Context, reader, writer *client.Client, id int, register string) {
	if reader == nil || writer == nil {
		return
	}
	call := h.now()
	got, _, err := client.Get[spec.Service](ctx, reader, client.Services, spec.DefaultNS, register, client.ReadOptions{Consistent: true})
	if err != nil {
		return // a failed read constrains nothing
	}
	old := got.Metadata.Labels["value"]
	h.add(id, input{register: register, read: true}, output{value: old}, call, h.now())

	s, v := h.object(register)
	in := input{register: register, old: old, new: v}
	call = h.now()
	_, _, err = writer.PutService(ctx, s, client.WriteOptions{IfVersion: got.Metadata.ResourceVersion})
	ret := h.now()
	var e *spec.Error
	switch {
	case err == nil:
		h.done.Add(1)
		h.add(id, in, output{done: true}, call, ret)
	case errors.As(err, &e) && e.Code == spec.CodeConflict:
		h.stale.Add(1)
		h.add(id, in, output{}, call, ret)
	case errors.As(err, &e) && e.Code == spec.CodeNoLeader && e.Reason != client.ReasonUnknown:
		// The error guarantees that nothing was written.
	default:
		h.unknown.Add(1)
		h.add(id, in, output{unknown: true}, call, math.MaxInt64)
	}
}

// Check checks that the history is linearizable. If it is not, or the check times out, it writes a visualisation to the
// file that picture names.
func (h *History) Check(within time.Duration, picture func() string) error {
	m := model.ToModel()
	result, info := porcupine.CheckOperationsVerbose(m, h.ops, within)
	if result == porcupine.Ok {
		return nil
	}
	file := picture()
	err := fmt.Errorf("not linearizable: %s; the history is in %s", result, file)
	return errors.Join(err, porcupine.VisualizePath(m, info, file))
}
