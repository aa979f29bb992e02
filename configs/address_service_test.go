package configs

import (
	"errors"
	"os"
	"os/exec"
	"syscall"
	"testing"
)

// inNamespace is set for a test that runs in the network namespace that rerunWithAddresses has prepared.
const inNamespace = "SUPD_TEST_IN_NAMESPACE"

// rerunWithAddresses runs the test in a new network namespace, which has an address of its own and two of services.
// The one with a label is from 0.4.0.
func rerunWithAddresses(t *testing.T) {
	t.Helper()
	if _, err := exec.LookPath("ip"); err != nil {
		t.Skip("needs ip, from the package iproute2")
	}
	const script = `ip link set lo up && ip address add 192.0.2.250/32 dev lo label svc:0a1b && ip address add 192.0.2.1/32 dev lo metric 100 &&
		ip address add 192.0.2.251/32 dev lo metric 0x730a1b2c && exec "$@"`
	cmd := exec.CommandContext(t.Context(), "sh", "-c", script, "sh", os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), inNamespace+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}

	out, err := cmd.CombinedOutput()
	if errors.Is(err, syscall.EPERM) {
		t.Skip("needs root")
	}
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

func TestAddressOfAServiceIsNotTheHosts(t *testing.T) {
	t.Parallel()
	if os.Getenv(inNamespace) == "" {
		rerunWithAddresses(t)
		return
	}

	if ip, others, err := HostAddress(); err != nil || ip.String() != "192.0.2.1" || len(others) > 0 {
		t.Errorf("HostAddress = %v, %v, %v, want only 192.0.2.1", ip, others, err)
	}
	if here, err := OnThisHost("192.0.2.250"); err != nil || here {
		t.Errorf("OnThisHost of the service's address = %t, %v, want false", here, err)
	}
}
