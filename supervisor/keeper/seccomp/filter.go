//go:build amd64 || arm64

package seccomp

import (
	"fmt"
	"slices"
	"unsafe"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// Offsets in the kernel's struct seccomp_data. The calls whose first argument is checked use only its lower half.
const (
	numberOffset        = 0
	architectureOffset  = 4
	firstArgumentOffset = 16
)

const newNamespaces = unix.CLONE_NEWNS | unix.CLONE_NEWUTS | unix.CLONE_NEWIPC | unix.CLONE_NEWUSER | unix.CLONE_NEWPID |
	unix.CLONE_NEWNET | unix.CLONE_NEWCGROUP

// The arguments of personality that change nothing.
const (
	linuxPersonality = 0
	queryPersonality = 0xffffffff
)

// The verdicts. A call that seems to be missing makes the C library fall back to an older one.
var (
	allow   = bpf.RetConstant{Val: unix.SECCOMP_RET_ALLOW}
	deny    = bpf.RetConstant{Val: unix.SECCOMP_RET_ERRNO | uint32(unix.EPERM)}
	missing = bpf.RetConstant{Val: unix.SECCOMP_RET_ERRNO | uint32(unix.ENOSYS)}
	kill    = bpf.RetConstant{Val: unix.SECCOMP_RET_KILL_PROCESS}
)

type code = []bpf.Instruction

// Install filters the calling thread and everything that it executes. The thread needs no_new_privs or CAP_SYS_ADMIN.
func Install() error {
	raw, err := bpf.Assemble(filter())
	if err != nil {
		return fmt.Errorf("cannot assemble the system call filter: %w", err)
	}
	program := unix.SockFprog{Len: uint16(len(raw)), Filter: (*unix.SockFilter)(unsafe.Pointer(&raw[0]))}

	// Without the flag, Linux before 5.16 would also slow the program down with a mitigation for speculative execution.
	_, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_SPEC_ALLOW, uintptr(unsafe.Pointer(&program)))
	switch errno {
	case 0:
		return nil
	case unix.EACCES:
		return fmt.Errorf("cannot install the system call filter (%w), because supd lacks CAP_SYS_ADMIN. Set noNewPrivileges to true, or run supd as root", errno)
	default:
		return fmt.Errorf("cannot install the system call filter (%w). Use a node whose kernel and sandbox support seccomp filters, or remove the seccomp field", errno)
	}
}

// filter returns the program. Most verdicts depend only on the call's number, so the kernel caches them.
func filter() code {
	allowed := slices.Sorted(slices.Values(slices.Concat(commonCalls, architectureCalls)))

	return slices.Concat(
		load(architectureOffset),
		when(bpf.JumpNotEqual, architecture, kill), // the numbers would mean other calls

		load(numberOffset),
		allowRanges(allowed),
		when(bpf.JumpGreaterThan, slices.Max(allowed), missing), // newer calls, and those of the x32 ABI
		when(bpf.JumpEqual, unix.SYS_CLONE3, missing),           // a filter cannot read its flags

		byFirstArgument(unix.SYS_CLONE, when(bpf.JumpBitsNotSet, newNamespaces, allow)),
		byFirstArgument(unix.SYS_SOCKET, allowRanges([]uint32{unix.AF_UNIX, unix.AF_INET, unix.AF_INET6, unix.AF_NETLINK, unix.AF_PACKET})),
		byFirstArgument(unix.SYS_PERSONALITY, allowRanges([]uint32{linuxPersonality, queryPersonality})),
		code{deny},
	)
}

func load(offset uint32) code { return code{bpf.LoadAbsolute{Off: offset, Size: 4}} }

// when runs a short body if the loaded word passes a test.
func when(test bpf.JumpTest, value uint32, body ...bpf.Instruction) code {
	return append(code{bpf.JumpIf{Cond: test, Val: value, SkipFalse: uint8(len(body))}}, body...)
}

// byFirstArgument denies a call unless the checks allow its first argument.
func byFirstArgument(call uint32, checks code) code {
	return when(bpf.JumpEqual, call, slices.Concat(load(firstArgumentOffset), checks, code{deny})...)
}

// allowRanges allows the call if the loaded word is among the sorted values. Consecutive values share one check.
func allowRanges(values []uint32) (checks code) {
	for len(values) > 0 {
		last := 0
		for last+1 < len(values) && values[last+1] == values[last]+1 {
			last++
		}
		checks = append(checks, when(bpf.JumpGreaterOrEqual, values[0], when(bpf.JumpLessOrEqual, values[last], allow)...)...)
		values = values[last+1:]
	}
	return checks
}
