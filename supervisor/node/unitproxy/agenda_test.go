package unitproxy

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"supd/supervisor/spec"
)

func TestOnlyAChangedDefinitionTakesTheRestartsFromSystemd(t *testing.T) {
	u := HostOf(t.TempDir()+"/supd.sock", t.TempDir()).Unit("default", "web-0")
	if err := os.MkdirAll(filepath.Dir(u.agendaFile), 0o700); err != nil {
		t.Fatal(err)
	}
	withDelay := func(delay time.Duration) (policy spec.Restart) {
		policy.Backoff.First = new(spec.Duration(delay))
		return policy
	}

	const imported, edited, own = time.Second, 30 * time.Second, time.Minute
	for _, delay := range []time.Duration{imported, edited} {
		if err := u.Register(t.Context(), "web.service", withDelay(delay)); err != nil {
			t.Fatal(err)
		}
	}
	agenda, err := u.Agenda()
	if err != nil {
		t.Fatal(err)
	}

	for delay, want := range map[time.Duration]bool{imported: false, edited: false, own: true} {
		if got, _ := steer(agenda, GateState{}, Desire{Policy: new(withDelay(delay))}); got.HasOwnPolicy != want {
			t.Errorf("a definition with the delay %s: got HasOwnPolicy=%v, want %v", delay, got.HasOwnPolicy, want)
		}
	}
}
