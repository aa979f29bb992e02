package unitproxy

import (
	"context"
	"os"
	"path/filepath"
	"testing"
)

// TestServerStopsOnlyBehindAClosedGate has a proxy that is slow to answer its SIGTERM. If the agent finished the stop first,
// the member's next start would pass the open gate, and the proxy would then halt that server.
func TestServerStopsOnlyBehindAClosedGate(t *testing.T) {
	u := HostOf(t.TempDir()+"/supd.sock", t.TempDir()).Unit("default", "db-0")
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(os.MkdirAll(filepath.Dir(u.agendaFile), 0o700))
	must(u.Gate.Open("db.service"))
	must(u.editAnyAgenda(t.Context(), func(_ context.Context, a *Agenda) error {
		a.Service, a.Start = "db.service", StartOwed
		return nil
	}))

	// The gate closes only when the agent repeats its request.
	const systemctl = `#!/bin/sh
case $1 in
  show) echo ActiveState=deactivating ;;
  stop) echo '{"closed": true}' >"$GATE" ;;
esac
`
	bin := t.TempDir()
	must(os.WriteFile(bin+"/systemctl", []byte(systemctl), 0o755))
	t.Setenv("PATH", bin)
	t.Setenv("GATE", string(u.Gate))

	var atStop GateState
	must(u.Stop(t.Context(), ByUser, func() {
		var err error
		atStop, err = u.Gate.Read()
		must(err)
	}))
	if !atStop.Closed {
		t.Errorf("got the gate %+v at the server's stop, want it closed", atStop)
	}
}
