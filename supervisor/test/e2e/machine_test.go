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

// machine is a Debian system with systemd on which a test runs commands.
type machine struct {
	t testing.TB // the current subtest
	computer
}

// computer is the implementation of a machine: either QEMU or a lab host.
type computer interface {
	boot(t testing.TB)
	// run runs a script as root. It returns the output, and an error if the script failed.
	run(t testing.TB, within time.Duration, script string) (string, error)
	// tell starts a script without waiting for it.
	tell(t testing.TB, script string)
	// off waits until the machine has powered off.
	off(t testing.TB)
}

func (m *machine) boot()              { m.t.Helper(); m.computer.boot(m.t) }
func (m *machine) off()               { m.t.Helper(); m.computer.off(m.t) }
func (m *machine) tell(script string) { m.t.Helper(); m.computer.tell(m.t, script) }

func (m *machine) try(script string) (string, error) {
	m.t.Helper()
	return m.run(m.t, waittest.Patience, script)
}

// do runs a script in the machine, and fails the test if the script fails.
func (m *machine) do(script string) string {
	m.t.Helper()
	out, err := m.try(script)
	if err != nil {
		m.t.Fatalf("a script failed in the machine: %s: %v", script, err)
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
	const pause = 500 * time.Millisecond // constant polling would slow the machine down, and its clock too if that counts instructions
	for deadline := time.Now().Add(waittest.Patience); ; <-time.After(pause) {
		out, err := m.try(script)
		if err == nil && accept(out) {
			return strings.TrimSpace(out)
		}
		if time.Now().After(deadline) {
			m.t.Fatalf("a script did not succeed in the machine in time: %s: %v", script, cmp.Or(err, errors.New("unexpected output: "+out)))
		}
	}
}

// number runs a script and parses its output as an integer.
func (m *machine) number(script string) int {
	m.t.Helper()
	n, err := strconv.Atoi(m.do(script))
	if err != nil {
		m.t.Fatalf("%s: %v", script, err)
	}
	return n
}
