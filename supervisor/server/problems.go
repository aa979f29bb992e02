package server

import (
	"context"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/explain"
	"supd/supervisor/spec"
)

func (s *Server) problems(w http.ResponseWriter, r *http.Request) error {
	c := callerOf(r)
	scope := explain.Scope{Namespaces: c.Namespaces, Limited: len(c.Namespaces) > 0}
	if ns := r.PathValue("ns"); ns != "" {
		scope.Namespaces = []string{ns}
	}
	checkup := s.recentCheckup(r.Context())
	rd := s.readingFor(r)
	setReadHeaders(w, rd)
	problems := explain.Problems(rd, scope, checkup)
	if c.worker == "" { // every other caller of this route may read the logs of the members that it sees
		s.addLastLogLines(r.Context(), rd.View, problems.Items)
	}
	return writeJSON(w, http.StatusOK, problems)
}

// Limits on how much one response reads from the logs of crashed members.
const (
	maxLogsRead  = 8
	maxLogLines  = 20
	maxLogBytes  = 128 << 10
	maxLineBytes = 300
)

// addLastLogLines fills in LastLogLine for the worst entries about crashes.
func (s *Server) addLastLogLines(ctx context.Context, v *state.View, problems []api.Problem) {
	ctx, cancel := context.WithTimeout(ctx, checkupTimeout)
	defer cancel()
	var wg sync.WaitGroup
	defer wg.Wait()
	read := 0
	for i := range problems {
		p := &problems[i]
		m := v.MemberNamed(p.Object.Namespace, p.Object.Name)
		crashed := slices.Contains([]string{spec.ReasonCrashLoop, spec.ReasonExitedForGood, spec.ReasonInitFailed, spec.ReasonUnitFailed}, p.Reason)
		if m == nil || p.Object.Kind != api.RefMember || !crashed || read == maxLogsRead {
			continue
		}
		read++
		wg.Go(func() { p.LastLogLine = s.lastLogLine(ctx, v, m) })
	}
}

// lastLogLine returns the last message that a member wrote before it exited. It returns "" if the log cannot be read or
// redacted: the entry offers supctl logs.
func (s *Server) lastLogLine(ctx context.Context, v *state.View, m *state.Member) string {
	process, err := processOf(v, m, explain.MostRelevantLog(m.Seen.Log, m.Seen.Processes))
	if err != nil {
		return ""
	}
	restarted := slices.ContainsFunc(m.Seen.Processes, func(p spec.ProcessStatus) bool { return p.Name == process && p.State == spec.ProcessRunning })
	l, err := s.openLog(ctx, m, api.LogOptions{Process: process, Tail: maxLogLines, Previous: restarted, Redacted: true})
	if err != nil {
		return ""
	}
	defer l.close()
	text, err := io.ReadAll(io.LimitReader(l, maxLogBytes))
	if err != nil {
		return ""
	}
	line := lastMessage(string(text))
	return strings.ToValidUTF8(line[:min(len(line), maxLineBytes)], "")
}

// lastMessage returns the first line of a log's last message. Indented lines continue a message, as in a stack trace.
func lastMessage(log string) string {
	lines := strings.Split(strings.TrimRightFunc(log, unicode.IsSpace), "\n")
	for _, line := range slices.Backward(lines) {
		if strings.IndexFunc(line, unicode.IsSpace) != 0 && line != "" {
			return line
		}
	}
	return lines[len(lines)-1]
}

// Web pages poll for problems every few seconds, so the results from nodes are cached and slow nodes are not waited for.
const (
	checkupKeep    = 10 * time.Second
	checkupTimeout = 700 * time.Millisecond
)

// checkupCache holds the newest checkup. It is replaced, never changed.
type checkupCache struct {
	mu   sync.Mutex // guards what follows; held during a checkup, so that requests share it
	at   time.Time
	last explain.Checkup
}

func (s *Server) recentCheckup(ctx context.Context) explain.Checkup {
	return s.Checkup(ctx, checkupKeep)
}

// Checkup returns the nodes' responses to a health query that was made at most maxAge ago.
func (s *Server) Checkup(ctx context.Context, maxAge time.Duration) explain.Checkup {
	c := &s.checkups
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := s.opts.Now(); now.Sub(c.at).Abs() >= maxAge {
		c.at, c.last = now, s.checkUp(context.WithoutCancel(ctx), c.last)
	}
	return c.last
}

// checkUp queries all nodes concurrently. A node that is Ready but slow keeps its last result. Without a leader, every
// node is tried.
func (s *Server) checkUp(ctx context.Context, last explain.Checkup) explain.Checkup {
	rd := s.reading()
	out := explain.Checkup{}
	var mu sync.Mutex // guards out
	var wg sync.WaitGroup
	for n := range rd.View.Nodes() {
		isSilent := n.Name != s.opts.Node && rd.Known.View() == nil && explain.NodeState(n, rd.Known) != spec.NodeReady
		wg.Go(func() {
			var result explain.NodeCheckup
			if !isSilent {
				result = s.checkUpNode(ctx, rd, n, last[n.Name])
			}
			if result.ClockOffset == nil {
				result.ClockOffset = s.probeClockOffset(ctx, n)
			}
			if isSilent && result.ClockOffset == nil {
				return
			}

			mu.Lock()
			defer mu.Unlock()
			out[n.Name] = result
		})
	}

	wg.Wait()
	return out
}

// checkUpNode updates a node's last result.
func (s *Server) checkUpNode(ctx context.Context, rd explain.Reading, n *state.Node, result explain.NodeCheckup) explain.NodeCheckup {
	ctx, cancel := context.WithTimeout(ctx, checkupTimeout)
	defer cancel()

	fault, err := s.trouble(ctx, n.Name)
	switch {
	case err == nil:
		result.Trouble = fault.Trouble
		result.Rejoin = fault.NeedsRejoin()
		result.Unreachable = ""
	case rd.Known.View() == nil:
		result.Unreachable = err.Error()
	default: // its last result may be arbitrarily old
		result = explain.NodeCheckup{Unreachable: err.Error()}
	}

	result.ClockOffset = nil
	if !fault.Clock.IsZero() {
		result.ClockOffset = new(fault.Clock.Sub(s.opts.Now()))
	}
	if measured, err := s.measureNode(ctx, rd, n); err == nil {
		result.Measured = measured
	}
	return result
}

// probeClockOffset reads the clock of a node that has not reported it, because a wrong date may be why its certificate
// is rejected. It returns nil if that fails too, which the node's own entry explains.
func (s *Server) probeClockOffset(ctx context.Context, n *state.Node) *time.Duration {
	if s.opts.ProbeClock == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, checkupTimeout)
	defer cancel()
	clock, err := s.opts.ProbeClock(ctx, n)
	if err != nil {
		return nil
	}
	return new(clock.Sub(s.opts.Now()))
}
