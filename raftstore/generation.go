package raftstore

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"supd/raftstore/state"
	"supd/supervisor/sys/durable"
)

// maxStarts bounds the history of a store.
const maxStarts = 100

// generationFile is the content of the file `life`, beside the log.
type generationFile struct {
	// Count is a counter that increases at each start, and periodically while the log grows.
	Count uint64 `json:"life"`
	// Made is the birth time of the log file in nanoseconds, or 0 if the file system has none.
	Made uint64 `json:"made,omitempty"`
	Sum  uint32 `json:"sum"`

	Starts state.Starts `json:"starts,omitempty"`
	// Refused is the reason why the store was rejected as an older copy, or "".
	Refused string `json:"refused,omitempty"`
	// StartsSum is separate from Sum, which earlier versions check.
	StartsSum uint32 `json:"startsSum,omitempty"`
}

func (l generationFile) sum() uint32 {
	return crc32.Checksum(fmt.Appendf(nil, "%d %d", l.Count, l.Made), castagnoli)
}

func (l generationFile) startsSum() uint32 {
	return crc32.Checksum(fmt.Appendf(nil, "%v %s", l.Starts, l.Refused), castagnoli)
}

// readGeneration returns the intact parts of the file `life`. The first release does not write this file.
func (s *Store) readGeneration() generationFile {
	var l generationFile
	b, err := os.ReadFile(s.path("life"))
	if err != nil || json.Unmarshal(b, &l) != nil || l.Sum != l.sum() {
		return generationFile{}
	}
	if l.StartsSum != l.startsSum() {
		l.Starts, l.Refused = nil, ""
	}
	return l
}

func (s *Store) writeGeneration(l generationFile) error {
	l.Sum, l.StartsSum = l.sum(), l.startsSum()
	b, err := json.Marshal(l)
	if err != nil {
		return err
	}
	return durable.WriteFile(s.path("life"), b, 0o600)
}

// Generation returns the node's current StoreGeneration. Its count is above Options.GenerationCount, unless the disk
// was full at startup.
func (s *Store) Generation() state.StoreGeneration {
	l := s.generation.Load()
	if len(l.Starts) == 0 {
		return state.StoreGeneration{Count: l.Count}
	}
	return state.StoreGeneration{Start: l.Starts[len(l.Starts)-1].ID, Count: l.Count}
}

// Starts returns the store's history. Callers must not modify it.
func (s *Store) Starts() state.Starts { return s.generation.Load().Starts }

// countStart rejects an older copy, and adds a start to the history. On a full disk the node still starts, and keeps
// its previous StoreGeneration.
func (s *Store) countStart() error {
	was := s.readGeneration()
	if err := s.checkCopy(was); err != nil {
		return err
	}

	if was.Count == 0 || was.Count < s.opts.GenerationCount { // the file is lost, or belongs to no log
		was = generationFile{Count: max(s.opts.GenerationCount, s.knownGeneration(s.opts.ID).Count)}
	}
	next := generationFile{Count: was.Count + 1, Made: birthTime(s.path("raft.db"))}
	kept := was.Starts[max(0, len(was.Starts)+1-maxStarts):]
	next.Starts = slices.Concat(kept, state.Starts{{ID: rand.Text()[:12], First: next.Count, Last: next.Count}})
	if err := s.writeGeneration(next); err != nil {
		s.log.Warn("failed to record this supd startup in the Raft store", "err", err)
		next = was
	}
	s.generation.Store(&next)
	return nil
}

// nodeID returns the ID of a server's node.
func nodeID(server string) string {
	id, _, _ := strings.Cut(server, "#")
	return id
}

// loggedGeneration is a StoreGeneration that the log entry at index registers.
type loggedGeneration struct {
	state.StoreGeneration
	index uint64
}

// noteUnapplied remembers the StoreGeneration or the cluster that an entry registers, if Open has found the entry and cannot apply
// it yet. After a crash the View may lack entries that were committed, and the next leader is elected before they are
// applied.
func (s *Store) noteUnapplied(l *raft.Log) {
	e, err := state.Decode(l.Data)
	if err != nil {
		return // apply reports it
	}
	if c, ok := e.Cmd.(*state.InitCluster); ok && s.founded == "" {
		s.founded = c.ID
	}
	if r, ok := e.Cmd.(*state.RegisterNode); ok && r.Node.Life > s.unapplied[r.Node.ID].Count {
		s.unapplied[r.Node.ID] = loggedGeneration{r.Node.LastStoreGeneration(), l.Index}
	}
}

// knownGeneration returns the newest StoreGeneration that this store holds for a server's node.
func (s *Store) knownGeneration(server string) (l state.StoreGeneration) {
	v := s.View()
	if n := v.NodeByID(nodeID(server)); n != nil {
		l = n.LastStoreGeneration()
	}
	if u := s.unapplied[nodeID(server)]; u.index > v.Index && u.Count > l.Count {
		return u.StoreGeneration
	}
	return l
}

// Refuse makes Run return ErrCopied, and makes Open reject the store from now on. why is appended to the error.
func (s *Store) Refuse(why string) {
	if s.refusal.CompareAndSwap(nil, &why) {
		close(s.refused)
	}
}

// keepGeneration increments the generation counter while the log grows, so that the other servers also recognize a copy that was
// taken after the last start. It returns ErrCopied after Refuse.
func (s *Store) keepGeneration(ctx context.Context) error {
	tick := time.NewTicker(cmp.Or(s.opts.GenerationEvery, time.Minute))
	defer tick.Stop()
	counted := s.raft.LastIndex()

	for {
		select {
		case <-tick.C:
			// Each voter's increment is itself a log entry. Those entries alone must not cause more increments.
			voters := slices.DeleteFunc(s.Servers(), func(srv Server) bool { return !srv.Voter })
			votes := slices.ContainsFunc(voters, func(srv Server) bool { return srv.ID == s.opts.ID })
			if last := s.raft.LastIndex(); votes && len(voters) > 1 && last > counted+uint64(len(voters)) {
				counted = last
				s.countGeneration()
			}
		case <-s.refused:
			l := *s.generation.Load()
			l.Refused = *s.refusal.Load()
			if err := s.writeGeneration(l); err != nil {
				s.log.Warn("failed to record that the Raft store is an older copy", "err", err)
			}
			return fmt.Errorf("%w: %s", ErrCopied, l.Refused)
		case <-ctx.Done():
			return nil
		}
	}
}

// countGeneration increments the generation counter. The new value is on disk before any other server learns of it.
func (s *Store) countGeneration() {
	l := *s.generation.Load()
	if len(l.Starts) == 0 {
		return // the start was not counted
	}
	l.Count++
	l.Starts = slices.Clone(l.Starts)
	l.Starts[len(l.Starts)-1].Last = l.Count
	if err := s.writeGeneration(l); err != nil {
		s.log.Debug("failed to update the Raft store's start counter", "err", err)
		return
	}
	s.generation.Store(&l)
}
