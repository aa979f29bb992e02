package e2e

import (
	"cmp"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"supd/supervisor/test/waittest"
)

// machine is a Debian with systemd on which a test types commands.
type machine struct {
	t testing.TB // the part of the test that runs
	computer
}

// computer is what a machine is: emulated, or a host of the laboratory.
type computer interface {
	boot(t testing.TB)
	// run runs a script as root and gives its output and whether it succeeded.
	run(t testing.TB, within time.Duration, script string) (string, error)
	// tell has a script run, and doesn't wait.
	tell(t testing.TB, script string)
	// off waits until the machine has switched itself off.
	off(t testing.TB)
}

func (m *machine) boot()              { m.t.Helper(); m.computer.boot(m.t) }
func (m *machine) off()               { m.t.Helper(); m.computer.off(m.t) }
func (m *machine) tell(script string) { m.t.Helper(); m.computer.tell(m.t, script) }

func (m *machine) try(script string) (string, error) {
	m.t.Helper()
	return m.run(m.t, waittest.Patience, script)
}

// do runs a script in the machine that must succeed.
func (m *machine) do(script string) string {
	m.t.Helper()
	out, err := m.try(script)
	if err != nil {
		m.t.Fatalf("in the machine: %s: %v", script, err)
	}
	return strings.TrimSpace(out)
}

// until runs a script in the machine until it succeeds.
func (m *machine) until(script string) string {
	m.t.Helper()
	return m.untilOutput(script, func(string) bool { return true })
}

// untilOutput runs a script in the machine until it succeeds with acceptable output.
func (m *machine) untilOutput(script string, accept func(string) bool) string {
	m.t.Helper()
	tick := time.NewTicker(300 * time.Millisecond) // each look costs the machine
	defer tick.Stop()
	for deadline := time.Now().Add(waittest.Patience); ; <-tick.C {
		out, err := m.try(script)
		if err == nil && accept(out) {
			return strings.TrimSpace(out)
		}
		if time.Now().After(deadline) {
			m.t.Fatalf("in the machine, in vain: %s: %v", script, cmp.Or(err, errors.New("unexpected output: "+out)))
		}
	}
}

// number is a script's output as a number.
func (m *machine) number(script string) int {
	m.t.Helper()
	n, err := strconv.Atoi(m.do(script))
	if err != nil {
		m.t.Fatalf("%s: %v", script, err)
	}
	return n
}
