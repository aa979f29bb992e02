package agent

import (
	"context"
	"maps"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/node/unitproxy"
	"supd/supervisor/spec"
)

func asUnit(s *spec.StatefulSetSpec, t *spec.Template) {
	s.SystemdDefaults, t.SystemdDefaults = true, true
}

func TestMemberStaysDownWhileItsUnitIsStopped(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		dir := filepath.Join(w.dir, "gates")
		gate := unitproxy.Host{GatesDir: dir}.Unit("default", "web-0").Gate
		w.put(asUnit, sleeper("main"))
		w.reserve(1)
		defer w.running(func(o *Options) { o.GatesDir = dir })()
		w.start(0)
		settle(2 * time.Second)

		if err := gate.Close(t.Context(), "app.service"); err != nil {
			t.Fatal(err)
		}
		if err := w.keeper.Stop(t.Context(), "default/web-0", "main"); err != nil {
			t.Fatal(err)
		}
		settle(2 * time.Second)
		w.wantReason(0, spec.ReasonUnitStopped, "stopped with its systemd unit")

		w.start(0)
		settle(time.Minute)
		w.want(0, spec.MemberStarting, false)
		w.wantReason(0, spec.ReasonUnitStopped, "On node n1, run: systemctl start app.service")
		if n := runsOf(w.keeper.did(), "start default/web-0"); n != 1 {
			t.Errorf("got %d starts, want only the one before the stop", n)
		}

		if err := gate.Open("app.service"); err != nil {
			t.Fatal(err)
		}
		settle(2 * time.Second)
		w.want(0, spec.MemberRunning, true)
	})
}

func TestFailedInitStepRunsAgainOnlyWithItsUnit(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		dir := filepath.Join(w.dir, "gates")
		gate := unitproxy.Host{GatesDir: dir}.Unit("default", "web-0").Gate
		if err := gate.CloseUnused("app.service"); err != nil {
			t.Fatal(err)
		}
		w.keeper.runs(func(context.Context, keeper.Run) (keeper.RunResult, error) { return keeper.RunResult{Code: 1}, nil })
		w.put(withInit(spec.InitStep{Name: "pre", Exec: spec.Exec{Command: []string{"/init"}}}), sleeper("main"))
		w.reserve(1)
		defer w.running(func(o *Options) { o.GatesDir = dir })()
		w.start(0)

		for starts := range 3 {
			settle(time.Minute)
			if err := gate.Open("app.service"); err != nil {
				t.Fatal(err)
			}
			settle(2 * gatePoll)
			if got := runsOf(w.keeper.did(), "/init"); got != 1 {
				t.Fatalf("got %d runs of the init step for start %d of the unit, want 1", got, starts+1)
			}
		}
	})
}

func TestReloadOfOneMemberNeedsNoLeader(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		var agent *Agent
		w.made = func(a *Agent) { agent = a }
		defer w.oneRunning(asUnit, hooked("main", "onReload"))()
		w.setCut(true)
		settle(time.Minute)

		if err := agent.Reload(t.Context(), "default", "web-0"); err != nil || runsOf(w.keeper.did(), "/hook/onReload") != 1 {
			t.Errorf("got %v after the calls %q, want one run of the hook", err, w.keeper.did())
		}
		if err := agent.Reload(t.Context(), "default", "web-1"); err == nil || !strings.Contains(err.Error(), "not running") {
			t.Errorf("for an unknown member, got %v, want a refusal", err)
		}
	})
}

func TestOnlyAnOptionalFilesOwnVariablesEndWithIt(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		p := sleeper("main")
		optional := w.secret("optional", "FLAG=1\nPLAIN=2\nSHARED=2\nPATH=/bin")
		p.Env = spec.Env{{Name: "PLAIN", Value: "1"}, {FromEnvFile: w.secret("required", "SHARED=1\nOWN=1")}, {FromEnvFile: optional, Optional: true}}
		defer w.oneRunning(asUnit, p)()

		got := map[string]string{}
		for _, s := range w.keeper.startOf("default/web-0", "main").Secrets {
			got[s.Name] = s.Origin
		}
		if want := map[string]string{"FLAG": optional, "PLAIN": "", "SHARED": "", "PATH": "", "OWN": ""}; !maps.Equal(got, want) {
			t.Errorf("got the origins %v, want %v", got, want)
		}
	})
}
