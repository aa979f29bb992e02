// Package identity manages DATA/node.json, which records the node that a data directory belongs to.
package identity

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"supd/supervisor/control"
	"supd/supervisor/sys/durable"
)

// Node is the content of DATA/node.json.
type Node struct {
	// ID is NAME.8HEX, and never changes for a data directory.
	ID   string `json:"id"`
	Name string `json:"name"`
	// Ballot identifies the nodes with which this node has committed to form a cluster.
	Ballot string `json:"ballot,omitempty"`
	// Member is set once the node has been part of a cluster. A Raft store must exist then.
	Member bool `json:"member,omitempty"`
	// Store numbers the Raft store, from 0, and increases when a store is discarded. Each store is a separate server in
	// Raft, so the votes of an earlier one do not bind it.
	Store int `json:"store,omitempty"`
	// Alone is set by `supctl cluster init`, which makes the node form a single-node cluster.
	Alone bool `json:"alone,omitempty"`
	// Peers are the other nodes' gossip addresses at the time this node was admitted.
	Peers []string `json:"peers,omitempty"`
	// Life is the node's life counter (see raftstore) at its last start. The Raft store and the log hold the counter too,
	// so an older copy of any of the three is detected. After a rejoin it continues from the Unix time.
	Life uint64 `json:"life,omitempty"`
	// Copy is why the leader rejected this directory as a copy from another host, or "".
	Copy string `json:"copy,omitempty"`
	// Left is set when the node has left its cluster. This id is never admitted again.
	Left bool `json:"left,omitempty"`

	path string
}

// Open reads the identity, or creates one for a new directory.
func Open(dataDir, name string) (*Node, error) {
	path := filepath.Join(dataDir, "node.json")
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		// A new id would orphan the log and the keeper's processes.
		for _, left := range []string{"raft/raft.db", "raft/snapshots/*", "keeper/records/*.json", "pki/node.pem"} {
			found, err := filepath.Glob(filepath.Join(dataDir, left))
			if err == nil && len(found) > 0 {
				err = fmt.Errorf("%s exists, but the node's identity file node.json is missing. Restore node.json from a backup, "+
					"or recreate it and rejoin the cluster with: supd recover --rejoin", found[0])
			}
			if err != nil {
				return nil, fmt.Errorf("cannot use %s: %w", dataDir, err)
			}
		}

		id := &Node{ID: name + "." + Random()[:8], Name: name, path: path}
		return id, id.Save()
	}

	id, err := Read(dataDir)
	if err != nil {
		return nil, err
	}
	if id.Name != name {
		return nil, fmt.Errorf("cannot use %s: it belongs to node %s, but the configured name is %s, and a node cannot be renamed. "+
			"Remove the \"name\" setting from the configuration, or set name: %[2]s", dataDir, id.Name, name)
	}
	return id, nil
}

// Read reads the identity of a directory that has one.
func Read(dataDir string) (*Node, error) {
	path := filepath.Join(dataDir, "node.json")
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("cannot read the node's identity: %w", err)
	}
	id := &Node{path: path}
	if err := json.Unmarshal(b, id); err != nil || id.ID == "" {
		return nil, fmt.Errorf("cannot read the node's identity: %s is damaged (%v). Restore the file from a backup, "+
			"or recreate it and rejoin the cluster (supd recover --rejoin)", path, err)
	}
	return id, nil
}

// StoredName returns the name of the node that owns a data directory. It is "" if the identity cannot be read: Open
// reports that, and supd recover must still be able to repair it.
func StoredName(dataDir string) string {
	id, err := Read(dataDir)
	if err != nil {
		return ""
	}
	return id.Name
}

// ServerID returns the Raft server ID of this node's current store.
func (i *Node) ServerID() string { return control.ServerID(i.ID, i.Store) }

// SetLife saves the count of starts. A failure is only logged, so that the node still starts.
func (i *Node) SetLife(n uint64, log *slog.Logger) {
	if n == i.Life {
		return
	}
	i.Life = n
	if err := i.Save(); err != nil {
		log.Warn("failed to save the start counter in node.json", "err", err)
	}
}

// Save writes the identity so that it survives a crash.
func (i *Node) Save() error {
	b, err := json.MarshalIndent(i, "", "  ")
	if err != nil {
		return err
	}
	return durable.WriteFile(i.path, append(b, '\n'), 0o600)
}

// ReadStopped reads the identity of a data directory, and fails if a daemon is using the directory.
func ReadStopped(dataDir string) (*Node, error) {
	if err := CheckStopped(dataDir); err != nil {
		return nil, err
	}
	path := filepath.Join(dataDir, "node.json")
	if _, err := os.Stat(path); err != nil {
		return nil, fmt.Errorf("%s is not the data directory of a node: %w", dataDir, err)
	}
	return Read(dataDir)
}

// CheckStopped returns an error if a daemon uses the data directory.
func CheckStopped(dataDir string) error {
	b, err := os.ReadFile(filepath.Join(dataDir, "supd.pid"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("cannot determine whether a daemon is using %s: %w", dataDir, err)
	}
	if pid, perr := strconv.Atoi(strings.TrimSpace(string(b))); perr == nil && pid > 0 && isDaemon(filepath.Join("/proc", strconv.Itoa(pid))) {
		return fmt.Errorf("%s is in use by supd (PID %d). Stop supd first (members with onNodeLoss: Keep continue to run)", dataDir, pid)
	}
	return nil
}

// isDaemon reports whether a directory of /proc belongs to a daemon. After a power cut, the number in the pid file may
// be that of supd names or one of its threads.
func isDaemon(proc string) bool {
	comm, err := os.ReadFile(filepath.Join(proc, "comm"))
	if err != nil || strings.TrimSpace(string(comm)) != "supd" {
		return false
	}
	line, err := os.ReadFile(filepath.Join(proc, "cmdline"))
	_, args, _ := strings.Cut(string(line), "\x00")
	return err == nil && !strings.HasPrefix(args, "names\x00")
}

// Blank returns an empty identity that Save writes to dataDir.
func Blank(dataDir string) *Node { return &Node{path: filepath.Join(dataDir, "node.json")} }

// Random returns a random id of 16 hexadecimal digits, for clusters, incarnations, members and volumes.
func Random() string {
	var b [8]byte
	_, _ = rand.Read(b[:]) // it never fails
	return hex.EncodeToString(b[:])
}
