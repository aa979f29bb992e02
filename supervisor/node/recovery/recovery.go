// Package recovery repairs the data directory of a node whose supd is stopped. It implements `supd recover` and
// `supd migrate-raft-log`.
package recovery

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"supd/raftstore"
	"supd/raftstore/state"
	"supd/supervisor/control"
	"supd/supervisor/node/identity"
	"supd/supervisor/pki"
	"supd/supervisor/spec"
	"supd/supervisor/sys/durable"
	"supd/supervisor/sys/xslices"
)

// Found is what supd recover finds in a data directory that no daemon uses.
type Found struct {
	raftstore.Inspection
	Node string // the node's id
	Self raftstore.Server
	// NoSecret is set by Recover if the node lacks the cluster's secret.
	NoSecret bool
}

// Position returns the end of the log as TERM:INDEX.
func (f Found) Position() string { return fmt.Sprintf("%d:%d", f.LastTerm, f.LastIndex) }

// Inspect reads the Raft store of a data directory.
func Inspect(dataDir string) (Found, error) {
	id, err := identity.ReadStopped(dataDir)
	if err != nil {
		return Found{}, err
	}
	f := Found{Node: id.ID}
	if f.Inspection, err = raftstore.Inspect(raftstore.Options{Dir: filepath.Join(dataDir, "raft"), ID: id.ServerID()}); err != nil {
		return f, err
	}
	f.Self, _ = xslices.Find(f.Servers, func(s raftstore.Server) bool { return s.ID == id.ServerID() })
	return f, nil
}

// Options holds the operator's input.
type Options struct {
	DataDir string
	// Confirm is the node's ID, as typed by the operator.
	Confirm string
	// Seen are the positions (TERM:INDEX) of the other voters' surviving stores. Alone says that none survives.
	Seen  []string
	Alone bool
}

// Recover makes the node of a data directory the only server of its cluster.
func Recover(o Options) (Found, error) {
	f, err := Inspect(o.DataDir)
	if err != nil {
		return f, err
	}
	if err := mayRecover(f, o); err != nil {
		return f, err
	}

	creds, err := pki.Open(filepath.Join(o.DataDir, "pki"))
	if err != nil {
		return f, err
	}
	f.NoSecret = creds.Seed().IsZero()

	incarnation := identity.Random()
	addr := cmp.Or(f.Self.Addr, f.Node+".moved:0") // gossip and the View supply the real address
	id, err := identity.ReadStopped(o.DataDir)
	if err != nil {
		return f, err
	}
	change := func(v *state.View) *state.View { return v.Recovered(incarnation, "recover:"+f.Node, time.Now()) }
	return f, raftstore.Recover(raftstore.Options{Dir: filepath.Join(o.DataDir, "raft"), ID: id.ServerID()}, addr, change)
}

// mayRecover rejects a recovery that would lose more data than necessary.
func mayRecover(f Found, o Options) error {
	voters := xslices.Count(f.Servers, func(s raftstore.Server) bool { return s.Voter })
	switch {
	case f.Trouble != "":
		return fmt.Errorf("cannot recover: this version of supd cannot read the whole Raft log (%s). "+
			"Install the newest version that any node has run", f.Trouble)
	case f.Cluster.ID == "":
		return errors.New("cannot recover: this node's Raft store does not contain a cluster")
	case slices.Contains(f.Workers, f.Node):
		return errors.New("cannot recover on a worker, because other nodes do not accept a worker as their leader. " +
			"Run the recovery on a node that is not a worker")
	case voters > 1 && len(o.Seen) == 0 && !o.Alone:
		return fmt.Errorf("cannot recover yet: the cluster has %d voters, and another voter may have a newer Raft log than this node (position %s). "+
			"Run supd recover on each remaining voter and pass their positions with --seen TERM:INDEX. "+
			"If no other voter remains, use --alone", voters, f.Position())
	}

	for _, seen := range o.Seen {
		term, index, err := parsePosition(seen)
		if err != nil {
			return err
		}
		if term > f.LastTerm || (term == f.LastTerm && index > f.LastIndex) {
			return fmt.Errorf("cannot recover on this node: another node has a newer Raft log (position %s, compared with %s here). "+
				"Run the recovery on that node instead", seen, f.Position())
		}
	}

	if o.Confirm != f.Node {
		return fmt.Errorf("confirmation required, nothing was changed. Make sure that you have not already recovered another node, "+
			"and that the lost voters cannot restart and form a majority. Then run the command again with --confirm %s", f.Node)
	}
	return nil
}

func parsePosition(s string) (term, index uint64, err error) {
	t, i, _ := strings.Cut(s, ":")
	term, termErr := strconv.ParseUint(t, 10, 64)
	index, indexErr := strconv.ParseUint(i, 10, 64)
	if termErr != nil || indexErr != nil {
		return 0, 0, fmt.Errorf("invalid position %q: expected TERM:INDEX, as shown by supd recover", s)
	}
	return term, index, nil
}

// Rejoin moves a node's Raft store aside and returns its new path. The node then joins its cluster again with an empty
// store, as a new Raft server, so the old server's votes and acknowledgements do not bind it.
func Rejoin(dataDir, confirm string) (aside string, err error) {
	if err := identity.CheckStopped(dataDir); err != nil {
		return "", err
	}
	dir := filepath.Join(dataDir, "raft")
	id, err := identity.Read(dataDir)
	if err != nil {
		if id, err = identityFromRaft(dataDir); err != nil {
			return "", err
		}
	}
	if _, err := raftstore.Inspect(raftstore.Options{Dir: dir, ID: id.ServerID()}); errors.Is(err, raftstore.ErrInUse) {
		return "", err
	}
	if confirm != id.ID {
		return "", fmt.Errorf("confirmation required, nothing was changed. Make sure that a majority of the other voters is running. "+
			"Then run the command again with --confirm %s", id.ID)
	}
	return putAside(id, dir)
}

// putAside moves the node's Raft store aside and assigns a new store number.
func putAside(id *identity.Node, dir string) (aside string, err error) {
	if !id.Member { // rebuilt identity, or a crash: without its store the node must not look new
		id.Member = true
		if err := id.Save(); err != nil {
			return "", err
		}
	}

	// This directory may be an older copy, and the node may have used higher numbers since. So Store and Life continue
	// from the Unix time in milliseconds, which grows faster than a node can start.
	now := time.Now().UnixMilli()
	next := max(id.Store+1, int(now))
	aside = dir + ".before-" + strconv.Itoa(next)
	if err := os.Rename(dir, aside); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("cannot move the Raft store aside: %w", err)
	}
	if err := durable.SyncDir(filepath.Dir(dir)); err != nil {
		return "", fmt.Errorf("cannot move the Raft store aside: %w", err)
	}

	// Saved last: if this fails, the node refuses to start, and does not run as the old server with an empty store.
	id.Store, id.Life = next, max(id.Life, uint64(now))
	id.Member, id.Ballot = false, ""
	return aside, id.Save()
}

// Moved makes a node accept a data directory that was copied to another place and has not changed since supd stopped.
func Moved(dataDir, confirm string) error {
	id, err := identity.ReadStopped(dataDir)
	if err != nil {
		return err
	}
	if confirm != id.ID {
		return fmt.Errorf("confirmation required, nothing was changed. "+
			"If supd has run on the original data directory or on another copy since this copy was made, "+
			"use supd recover --rejoin instead. Otherwise, run the command again with --confirm %s", id.ID)
	}
	if err := raftstore.Accept(raftstore.Options{Dir: filepath.Join(dataDir, "raft"), ID: id.ServerID()}); err != nil || id.Copy == "" {
		return err
	}
	id.Copy = ""
	return id.Save()
}

// MigrateLog converts a node's Raft log to the format to, a value of raft_log. It returns the previous format and the
// number of entries.
func MigrateLog(dataDir, to string) (from string, entries int, err error) {
	id, err := identity.ReadStopped(dataDir)
	if err != nil {
		return "", 0, err
	}
	was, entries, err := raftstore.Migrate(raftstore.Options{Dir: filepath.Join(dataDir, "raft"), ID: id.ServerID(), Backend: raftstore.Backend(to)})
	return string(was), entries, err
}

// identityFromRaft rebuilds a lost or damaged node.json from the owner that the Raft store records.
func identityFromRaft(dataDir string) (*identity.Node, error) {
	owner, err := raftstore.Owner(filepath.Join(dataDir, "raft"))
	if err != nil {
		return nil, fmt.Errorf("cannot recreate node.json: the node's ID cannot be read from the Raft store (%w). Restore node.json from a backup, "+
			"or remove the node with supctl node forget and join again with an empty data directory", err)
	}
	id := identity.Blank(dataDir)
	id.ID, id.Store = control.SplitServer(owner)
	id.Name = spec.NodeName(id.ID)
	return id, nil
}
