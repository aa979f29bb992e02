package raftstore

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"supd/raftstore/state"
)

// Inspection describes a store that is not in use.
type Inspection struct {
	// LastTerm and LastIndex identify the newest entry in the log or the snapshot. Among all voters, the store with
	// the greatest (term, index) has every entry that a quorum ever acknowledged.
	LastTerm, LastIndex uint64
	// Term is the newest term that this server has seen.
	Term uint64
	// Servers is the latest membership in the store.
	Servers []Server
	// Cluster comes from the View, which may lag behind LastIndex.
	Cluster state.Cluster
	Objects map[string]int
	// Workers are the IDs of the nodes that only run members.
	Workers []string
	// Trouble describes an entry that this version cannot decode, or is "".
	Trouble string
}

// openClosed opens a store's files without taking part in Raft.
func openClosed(o Options) (*Store, error) {
	s := closed(o)
	if err := s.openFiles(); err != nil {
		return nil, fmt.Errorf("cannot open the Raft store in %s: %w", o.Dir, err)
	}
	if !s.hadRaft {
		s.closeFiles()
		return nil, fmt.Errorf("the Raft store in %s is empty", o.Dir)
	}
	return s, nil
}

// closed returns a Store that does not participate in Raft.
func closed(o Options) *Store {
	s := newStore(o.withDefaults())
	s.closed = true
	return s
}

// Inspect reads a store that is not in use. Only o.Dir and o.ID are used. It returns the same errors as Open.
func Inspect(o Options) (Inspection, error) {
	s, err := openClosed(o)
	if err != nil {
		return Inspection{}, err
	}
	defer s.closeFiles()
	return s.inspect()
}

// ReadLast reads the state that a store had when its daemon stopped. Only o.Dir and o.ID are used. The result has no
// open files and supports only View. ReadLast returns the same errors as Open.
func ReadLast(o Options) (*Store, error) {
	s, err := openClosed(o)
	if err != nil {
		return nil, err
	}
	s.closeFiles()
	return s, nil
}

func (s *Store) inspect() (in Inspection, err error) {
	in.Term, err = s.stableDB.GetUint64([]byte(keyTerm))
	if err != nil && !errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return in, err
	}
	if list, err := s.snaps.List(); err == nil && len(list) > 0 {
		in.LastTerm, in.LastIndex = list[0].Term, list[0].Index
	}

	last, err := s.entries().LastIndex()
	if err != nil {
		return in, fmt.Errorf("%w: %v", ErrDamaged, err)
	}
	if last > in.LastIndex {
		var l raft.Log
		if err := s.entries().GetLog(last, &l); err != nil {
			return in, fmt.Errorf("%w: log entry %d: %v", ErrDamaged, last, err)
		}
		in.LastTerm, in.LastIndex = l.Term, l.Index
	}

	_, trans := raft.NewInmemTransport("")
	c, err := raft.GetConfiguration(s.config(), &fsm{s}, s.entries(), s.stableDB, s.snaps, trans)
	if err != nil {
		return in, fmt.Errorf("cannot read the Raft membership: %w", err)
	}
	for _, srv := range c.Servers {
		in.Servers = append(in.Servers, Server{ID: string(srv.ID), Addr: string(srv.Address), Voter: srv.Suffrage == raft.Voter})
	}
	in.Cluster = s.View().Cluster
	in.Objects = s.View().Counts()
	in.Trouble = s.Trouble()
	for n := range s.View().Nodes() {
		if n.Worker {
			in.Workers = append(in.Workers, n.ID)
		}
	}
	return in, nil
}

// Recover makes this server the only one in its cluster. It applies all entries of its log, committed or not, passes
// the View through change, and stores the result as a snapshot. The other servers must not continue with their old
// stores. The greeting rejects their connections.
func Recover(o Options, addr string, change func(*state.View) *state.View) error {
	s, err := openClosed(o)
	if err != nil {
		return err
	}
	defer s.closeFiles()
	_, trans := raft.NewInmemTransport("")
	f := &recovery{fsm: &fsm{s}, change: change}
	if err := raft.RecoverCluster(s.config(), f, s.entries(), s.stableDB, s.snaps, trans, alone(s.opts.ID, addr)); err != nil {
		return fmt.Errorf("cannot recover: %w", errors.Join(f.err, err))
	}
	return s.accept()
}

// CreateFrom creates a store that holds v, with this server as the only one. o.Dir must not exist. The store is durable
// when CreateFrom returns. A crash may leave a partial store.
func CreateFrom(o Options, addr string, v *state.View, term uint64) (err error) {
	if _, err := os.Stat(o.Dir); !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("cannot create a Raft store: %s already exists or is inaccessible (%v)", o.Dir, err)
	}

	s := closed(o)
	s.closed = false
	if err := s.openFiles(); err != nil {
		return fmt.Errorf("cannot create a Raft store in %s: %w", o.Dir, err)
	}
	defer s.closeFiles()

	if err := s.stableDB.SetUint64([]byte(keyTerm), term); err != nil {
		return fmt.Errorf("cannot create a Raft store in %s: %w", o.Dir, err)
	}
	_, trans := raft.NewInmemTransport("")
	sink, err := s.snaps.Create(raft.SnapshotVersionMax, v.Index, term, alone(s.opts.ID, addr), 1, trans)
	if err == nil {
		err = snapshot{v}.Persist(sink)
	}
	if err != nil {
		return fmt.Errorf("cannot create a Raft store in %s: %w", o.Dir, err)
	}
	return nil
}

// alone returns a membership with a single server.
func alone(id, addr string) raft.Configuration {
	return raft.Configuration{Servers: []raft.Server{{
		Suffrage: raft.Voter, ID: raft.ServerID(id), Address: raft.ServerAddress(addr),
	}}}
}

// recovery is an FSM that replays a log and then takes one snapshot of the changed View.
type recovery struct {
	*fsm
	change func(*state.View) *state.View
	err    error
}

// Restore replaces the View with a snapshot. It records any error, because the newest snapshot must be readable.
func (r *recovery) Restore(in io.ReadCloser) error {
	err := r.fsm.Restore(in)
	r.err = errors.Join(r.err, err)
	return err
}

// Snapshot returns a snapshot of the changed View.
func (r *recovery) Snapshot() (raft.FSMSnapshot, error) {
	if r.err != nil {
		return nil, r.err
	}
	if why := r.store.Trouble(); why != "" {
		return nil, notUnderstood(why)
	}
	return snapshot{r.change(r.store.View())}, nil
}
