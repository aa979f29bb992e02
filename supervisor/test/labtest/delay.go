package labtest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"supd/supervisor/test/waittest"
)

// onSwitch begins a shell command that runs in the network namespace of the lab's switch, which lab.sh names in the same way.
const onSwitch = `exec ip netns exec "lab-$(printf %s "$LAB" | cksum | cut -d' ' -f1)" `

// Delay delays both directions of a running host's link, until its next boot. It uses VDE, because not every kernel has netem.
func (l *Lab) Delay(host int, delay time.Duration) {
	l.t.Helper()
	for _, program := range []string{"vde_switch", "wirefilter"} {
		if _, err := exec.LookPath(program); err != nil {
			l.t.Skipf("NOT TESTED: %v (apt-get install vde-switch vde-wirefilter)", err)
		}
	}

	// The host's packets now pass through the tap "near", a hub, the filter, and the tap "far".
	const rewire = `ip -batch - <<END
link add name delay%[1]d up type bridge forward_delay 0
tuntap add near%[1]d mode tap
tuntap add far%[1]d mode tap
link set v%[1]d master delay%[1]d
link set near%[1]d master delay%[1]d up
link set far%[1]d master br0 up
END`
	if out, err := l.Script(onSwitch + fmt.Sprintf(rewire, host)).CombinedOutput(); err != nil {
		l.t.Fatalf("cannot rewire h%d: %v: %s", host, err, out)
	}

	hub := filepath.Join(l.t.TempDir(), "hub")
	l.startOnSwitch(fmt.Sprintf("vde_switch --hub --tap near%d --sock %s", host, hub))
	waittest.Until(l.t, "the hub listens", func() error {
		_, err := os.Stat(filepath.Join(hub, "ctl"))
		return err
	})
	l.startOnSwitch(fmt.Sprintf("wirefilter -v %s:tap://far%d -d %d", hub, host, delay.Milliseconds()))
}

// startOnSwitch runs one of VDE's programs until the test ends.
func (l *Lab) startOnSwitch(command string) {
	l.t.Helper()
	c := l.Script(onSwitch + command)
	c.Stderr = l.t.Output()
	if _, err := c.StdinPipe(); err != nil { // the program would exit at the end of its input
		l.t.Fatal(err)
	}
	if err := c.Start(); err != nil {
		l.t.Fatal(err)
	}

	l.t.Cleanup(func() {
		if err := c.Process.Kill(); err != nil {
			l.t.Error(err)
		}
		_ = c.Wait() // it was killed
	})
}
