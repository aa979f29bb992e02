//go:build amd64 || arm64

package seccomp

import (
	"encoding/binary"
	"slices"
	"testing"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// checkVerdict runs the filter in an interpreter, which loads words in network byte order.
func checkVerdict(t *testing.T, arch, call, argument uint32, want bpf.RetConstant) {
	t.Helper()
	vm, err := bpf.NewVM(filter())
	if err != nil {
		t.Fatal(err)
	}

	data := make([]byte, 64)
	binary.BigEndian.PutUint32(data[numberOffset:], call)
	binary.BigEndian.PutUint32(data[architectureOffset:], arch)
	binary.BigEndian.PutUint32(data[firstArgumentOffset:], argument)
	if got, err := vm.Run(data); err != nil || uint32(got) != want.Val {
		t.Errorf("call %d with argument %#x on architecture %#x: got %#x (%v), want %#x", call, argument, arch, got, err, want.Val)
	}
}

func TestOnlyListedCallsAreAllowed(t *testing.T) {
	for call := range uint32(600) {
		want := deny
		switch {
		case slices.Contains(commonCalls, call), slices.Contains(architectureCalls, call):
			want = allow
		case call == unix.SYS_CLONE3, call > unix.SYS_MSEAL:
			want = missing
		}
		checkVerdict(t, architecture, call, unix.CLONE_NEWUSER, want)
	}
}

func TestCallsThatReachBeyondTheMemberAreDenied(t *testing.T) {
	for _, call := range []uint32{
		unix.SYS_MOUNT, unix.SYS_UMOUNT2, unix.SYS_PIVOT_ROOT, unix.SYS_FSOPEN, unix.SYS_MOVE_MOUNT, unix.SYS_MOUNT_SETATTR, unix.SYS_UNSHARE,
		unix.SYS_SETNS, unix.SYS_BPF, unix.SYS_PERF_EVENT_OPEN, unix.SYS_KEYCTL, unix.SYS_ADD_KEY, unix.SYS_USERFAULTFD, unix.SYS_IO_URING_SETUP,
		unix.SYS_INIT_MODULE, unix.SYS_KEXEC_LOAD, unix.SYS_REBOOT, unix.SYS_SWAPON, unix.SYS_CLOCK_SETTIME, unix.SYS_OPEN_BY_HANDLE_AT, unix.SYS_PTRACE,
	} {
		checkVerdict(t, architecture, call, 0, deny)
	}
}

func TestMountsCanBeRead(t *testing.T) {
	checkVerdict(t, architecture, unix.SYS_STATMOUNT, 0, allow)
	checkVerdict(t, architecture, unix.SYS_LISTMOUNT, 0, allow)
}

func TestSomeVerdictsDependOnTheArgument(t *testing.T) {
	checkVerdict(t, architecture, unix.SYS_CLONE, unix.CLONE_VM|unix.CLONE_THREAD, allow)
	checkVerdict(t, architecture, unix.SYS_CLONE, unix.CLONE_VM|unix.CLONE_NEWNET, deny)
	checkVerdict(t, architecture, unix.SYS_SOCKET, unix.AF_INET6, allow)
	checkVerdict(t, architecture, unix.SYS_SOCKET, unix.AF_VSOCK, deny)
	checkVerdict(t, architecture, unix.SYS_SOCKET, unix.AF_ALG, deny)
	checkVerdict(t, architecture, unix.SYS_PERSONALITY, queryPersonality, allow)
}

func TestOtherCallingConventionsDoNotPass(t *testing.T) {
	const x32 = 1 << 30
	checkVerdict(t, unix.AUDIT_ARCH_I386, unix.SYS_READ, 0, kill)
	checkVerdict(t, architecture, x32|unix.SYS_READ, 0, missing)
}
