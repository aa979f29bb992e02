package webhook

import (
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"os"

	"supd/raftstore/state"
	"supd/supervisor/sys/durable"
)

// ownOutboxes holds this node's reports of a missing leader. They are sent even if the file cannot be read or written,
// because a failing or hung disk may be the reason for the report.
type ownOutboxes struct {
	write func(content []byte) error
	// unsaved holds the newest state that save has not taken yet.
	unsaved chan map[string]state.Outbox
	log     *slog.Logger
	byUID   map[string]state.Outbox
}

func loadOwnOutboxes(file string, log *slog.Logger) *ownOutboxes {
	var stored map[string]state.Outbox
	content, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(content, &stored)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("failed to read this node's earlier reports of a missing leader, which will not be resolved", "err", err)
	}

	o := &ownOutboxes{log: log, unsaved: make(chan map[string]state.Outbox, 1), byUID: map[string]state.Outbox{}}
	o.write = func(content []byte) error { return durable.WriteFile(file, content, 0o600) }
	maps.Copy(o.byUID, stored)
	return o
}

// set stores an outbox if it has changed, and then also drops those of deleted webhooks.
func (o *ownOutboxes) set(uid string, next state.Outbox, webhooks []*state.Webhook) {
	if old := o.byUID[uid]; old.Count == next.Count && len(old.Queue) == len(next.Queue) {
		return
	}
	o.byUID[uid] = next
	maps.DeleteFunc(o.byUID, func(uid string, _ state.Outbox) bool { return !hasUID(webhooks, uid) })

	select {
	case <-o.unsaved:
	default:
	}
	o.unsaved <- maps.Clone(o.byUID)
}

// save writes the file after each change, until unsaved is closed.
func (o *ownOutboxes) save() {
	for outboxes := range o.unsaved {
		content, err := json.Marshal(outboxes)
		if err == nil {
			err = o.write(content)
		}
		if err != nil {
			o.log.Warn("failed to save this node's report of a missing leader", "err", err)
		}
	}
}
