package seccomp

import "golang.org/x/sys/unix"

const architecture = unix.AUDIT_ARCH_AARCH64

// architectureCalls is empty, because arm64 has only the current form of each call.
var architectureCalls []uint32
