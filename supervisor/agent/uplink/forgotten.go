package uplink

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"supd/supervisor/sys/durable"
)

// ForgottenFile in the data directory records that the cluster has forgotten this node. No member is started from such a
// directory until the node is unforgotten.
const ForgottenFile = "forgotten.json"

// askForgotten is how often a forgotten node checks whether it has been unforgotten.
const askForgotten = 5 * time.Second

// forgottenNote is the content of ForgottenFile.
//
// An unforgotten node resumes automatically and cannot run a member twice. It trusts only its own registration, which
// the log refuses while the node is forgotten. Then, like any node whose supd has just started, it
//   - does nothing until its View has caught up with the leader,
//   - first stops the members that are now assigned elsewhere,
//   - starts only epochs that the log assigns to it.
//
// Its Raft store is still valid. To Raft it was an absent server, and the leader sends it the missing entries.
type forgottenNote struct {
	ID  string    `json:"id"`
	Why string    `json:"why"`
	At  time.Time `json:"at"`
}

// Recall loads ForgottenFile from an earlier run. Call it before anything else.
func (l *Lease) Recall() {
	why := recallForgotten(l.opts.DataDir, l.opts.Self().ID)
	l.mu.Lock()
	l.forgotten = why
	l.mu.Unlock()
	if why != "" {
		l.log.Error("this node was forgotten by the cluster. "+
			"No members will start from this data directory until you undo this with supctl node unforget", "reason", why)
	}
}

// recallForgotten returns why the node was forgotten, or "". An unreadable file counts as forgotten. A file with another
// node ID does not, because the directory has been reinitialized since.
func recallForgotten(dataDir, id string) string {
	b, err := os.ReadFile(filepath.Join(dataDir, ForgottenFile))
	var n forgottenNote
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return ""
	case err != nil:
		return "cannot read " + ForgottenFile + ", so the node is treated as forgotten: " + err.Error()
	case json.Unmarshal(b, &n) != nil || n.Why == "":
		return ForgottenFile + " is damaged, so the node is treated as forgotten"
	case n.ID != id:
		return ""
	}
	return n.Why
}

// OwnViewGrace is how long a node whose own View shows it as forgotten waits for a leader to contradict that.
const OwnViewGrace = 3 * time.Second

// checkOwnView accepts that the node is forgotten once its own View shows that and heartbeats have failed for
// OwnViewGrace. err is the last heartbeat's error. It waits because entries in flight may unforget the node.
func (l *Lease) checkOwnView(id string, err error) error {
	f, now := l.opts.Views.View().Cluster.Forgot(id), l.opts.Clock()
	if f == nil || err == nil {
		l.forgottenInView = 0
		return err
	}
	if l.forgottenInView == 0 {
		l.forgottenInView = max(now, 1)
	}
	if now-l.forgottenInView < OwnViewGrace {
		return err
	}
	return l.forget("the node's local Raft log shows that the node was forgotten at " + f.At.Format(time.RFC3339) + ": " + f.Next())
}

// forget records that the cluster has forgotten this node. It returns the error for the failed heartbeat.
func (l *Lease) forget(why string) error {
	l.mu.Lock()
	first := l.forgotten == ""
	if first {
		l.forgotten = why
		l.until = 0
		l.registered = nil
		// A node that is unforgotten starts over.
		l.run = newRun(l.opts)
		l.heard, l.caught = false, false
	}
	l.mu.Unlock()

	if first {
		next := "to join as a new node, start supd with an empty data directory, and keep the old data directory to preserve its data. " +
			"If the node was forgotten by mistake, it resumes automatically after you run this on another node: " +
			"supctl node unforget " + l.opts.Node
		l.log.Error("the cluster has forgotten this node. Stopping all members and marking their volumes as abandoned. "+
			"The data is kept, and no members will start here", "reason", why, "next", next)
		if err := l.noteForgotten(why); err != nil {
			l.log.Error("failed to record that this node was forgotten, will check with the cluster at the next start", "err", err)
		}
	}
	l.opts.Wake() // the loop stops the running members
	return fmt.Errorf("this node was forgotten: %s", why)
}

// takenBack clears the forgotten state after the log has accepted the node's registration. It waits for any running
// WhileForgotten call, because a member may be given the directories next.
func (l *Lease) takenBack() {
	l.marking.Lock()
	defer l.marking.Unlock()
	l.mu.Lock()
	was := l.forgotten
	l.forgotten, l.settled = "", false
	l.mu.Unlock()
	if was == "" {
		return
	}
	l.log.Warn("the cluster has accepted this node again (supctl node unforget), resuming the members that are still assigned here",
		"forgotten", was)
	if err := os.Remove(filepath.Join(l.opts.DataDir, ForgottenFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		l.log.Error("failed to remove forgotten.json, will check with the cluster again at the next start", "err", err)
	}
}

func (l *Lease) noteForgotten(why string) error {
	b, err := json.MarshalIndent(forgottenNote{ID: l.opts.Self().ID, Why: why, At: time.Now().UTC()}, "", "  ")
	if err != nil {
		return err
	}
	return durable.WriteFile(filepath.Join(l.opts.DataDir, ForgottenFile), append(b, '\n'), 0o600)
}

// WhyForgotten returns why this node was forgotten, or "".
func (l *Lease) WhyForgotten() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.forgotten
}

// BootID returns the host's current boot ID, or "" if it cannot be read.
func BootID() string {
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}

// WhileForgotten calls mark if the node is forgotten. The node stays forgotten until mark has returned.
func (l *Lease) WhileForgotten(mark func(why string) error) error {
	l.marking.Lock()
	defer l.marking.Unlock()
	why := l.WhyForgotten()
	if why == "" {
		return nil
	}
	return mark(why)
}
