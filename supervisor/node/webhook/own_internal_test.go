package webhook

import (
	"log/slog"
	"path/filepath"
	"testing"
	"testing/synctest"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

func TestAHungDiskDelaysNoReport(t *testing.T) {
	t.Parallel()
	file, log := filepath.Join(t.TempDir(), "webhooks.json"), slog.New(slog.DiscardHandler)
	synctest.Test(t, func(*testing.T) { // fails if set blocks
		o, thawed := loadOwnOutboxes(file, log), make(chan struct{})
		write := o.write
		o.write = func(content []byte) error {
			<-thawed
			return write(content)
		}
		go o.save()

		var outbox state.Outbox
		for range 4 {
			outbox.Count++
			o.set("w", outbox, []*state.Webhook{{Meta: spec.Meta{UID: "w"}}})
		}
		close(thawed)
		close(o.unsaved)
		synctest.Wait()
	})

	if got := loadOwnOutboxes(file, log).byUID["w"].Count; got != 4 {
		t.Errorf("the file has the state %d, want the last one, 4", got)
	}
}
