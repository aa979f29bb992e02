package launch

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"supd/supervisor/sys/xslices"
)

// capabilityNames are the kernel's, by number, without CAP_.
var capabilityNames = strings.Fields(`CHOWN DAC_OVERRIDE DAC_READ_SEARCH FOWNER FSETID KILL SETGID SETUID SETPCAP
	LINUX_IMMUTABLE NET_BIND_SERVICE NET_BROADCAST NET_ADMIN NET_RAW IPC_LOCK IPC_OWNER SYS_MODULE SYS_RAWIO SYS_CHROOT
	SYS_PTRACE SYS_PACCT SYS_ADMIN SYS_BOOT SYS_NICE SYS_RESOURCE SYS_TIME SYS_TTY_CONFIG MKNOD LEASE AUDIT_WRITE
	AUDIT_CONTROL SETFCAP MAC_OVERRIDE MAC_ADMIN SYSLOG WAKE_ALARM BLOCK_SUSPEND AUDIT_READ PERFMON BPF
	CHECKPOINT_RESTORE`)

// imageCapabilities are Docker's defaults without MKNOD, NET_RAW and AUDIT_WRITE.
var imageCapabilities = strings.Fields("CHOWN DAC_OVERRIDE FOWNER FSETID KILL NET_BIND_SERVICE SETFCAP SETGID SETPCAP SETUID SYS_CHROOT")

// boundingSet returns the capabilities that a program with SetCapabilities or in an image may ever have.
func boundingSet(e *Exec) (uint64, error) {
	if e.SetCapabilities {
		return capabilitySet(e.Capabilities)
	}
	return capabilitySet(imageCapabilities)
}

// CapabilityNames returns the valid names for Exec.Capabilities, in the kernel's order.
func CapabilityNames() []string { return slices.Clone(capabilityNames) }

// capabilitySet turns names into a bit mask.
func capabilitySet(names []string) (uint64, error) {
	var set uint64
	for _, n := range names {
		i := slices.Index(capabilityNames, n)
		if i < 0 {
			return 0, fmt.Errorf("unknown capability %q", n)
		}
		set |= 1 << i
	}
	return set, nil
}

// stageBounding drops from the bounding set the capabilities that the program and its children must never have. It runs
// before the change of user, which removes the right to do so. For a non-root user it makes the requested capabilities
// inheritable.
func stageBounding(e *Exec) error {
	if !e.SetCapabilities && !inImage(e) {
		return nil
	}
	want, err := boundingSet(e)
	if err != nil {
		return err
	}

	for c := range uintptr(64) { // the kernel may know more than this list
		has, err := unix.PrctlRetInt(unix.PR_CAPBSET_READ, c, 0, 0, 0)
		if err != nil {
			break // EINVAL: beyond its last
		}
		if has == 1 && want&(1<<c) == 0 {
			if err := unix.Prctl(unix.PR_CAPBSET_DROP, c, 0, 0, 0); err != nil {
				return fmt.Errorf("cannot drop %s: %w", capabilityName(c), err)
			}
		}
	}

	permitted, err := getCapabilities()
	if err != nil {
		return err
	}
	if lack := want &^ permitted; lack != 0 && e.SetCapabilities {
		names := strings.Join(xslices.Map(numbersOf(lack), capabilityName), ", ")
		return fmt.Errorf("the keeper cannot grant capabilities that it lacks (%s): %w", names, unix.EPERM)
	}
	inheritable := uint64(0)
	if e.SetCapabilities && otherUser(e) {
		inheritable = want
	}
	return setCapabilities(permitted, inheritable)
}

// stageImageRoot gives up root's other capabilities before the stage resolves the image's working directory and command.
func stageImageRoot(e *Exec) error {
	if !inImage(e) || otherUser(e) {
		return nil
	}
	want, wantErr := boundingSet(e)
	permitted, err := getCapabilities()
	if err := errors.Join(wantErr, err); err != nil {
		return err
	}
	return setCapabilities(want&permitted, 0)
}

// lackingFileCapabilities returns the capabilities that setcap has given to a file, and that this thread's bounding set lacks.
func lackingFileCapabilities(path string) (names []string) {
	var attr [24]byte // a header, and then the permitted and inheritable sets in two halves
	if _, err := unix.Getxattr(path, "security.capability", attr[:]); err != nil {
		return nil
	}
	permitted := uint64(binary.LittleEndian.Uint32(attr[4:])) | uint64(binary.LittleEndian.Uint32(attr[12:]))<<32
	for _, c := range numbersOf(permitted) {
		if has, err := unix.PrctlRetInt(unix.PR_CAPBSET_READ, c, 0, 0, 0); err == nil && has == 0 {
			names = append(names, capabilityName(c))
		}
	}
	return names
}

// otherUser reports whether the program runs as a user other than root. Only root gets the bounding set from exec.
func otherUser(e *Exec) bool { return e.SetUser && e.UID != 0 }

// ambient returns the numbers of the capabilities to give a program that does not run as root.
func ambient(e *Exec) []uintptr {
	if !e.SetCapabilities || !otherUser(e) {
		return nil
	}
	set, _ := capabilitySet(e.Capabilities) // Check has validated the names
	return numbersOf(set)
}

// numbersOf lists the capabilities in a bit mask.
func numbersOf(set uint64) (caps []uintptr) {
	for c := range uintptr(64) {
		if set&(1<<c) != 0 {
			caps = append(caps, c)
		}
	}
	return caps
}

// stageKeepCaps lets this thread keep its capabilities over the change of its user.
func stageKeepCaps(e *Exec) error {
	if len(ambient(e)) == 0 {
		return nil
	}
	return unix.Prctl(unix.PR_SET_KEEPCAPS, 1, 0, 0, 0)
}

// stageAmbient raises the ambient capabilities of this thread after its change of user. A fork without the stage uses
// SysProcAttr.AmbientCaps instead.
func stageAmbient(e *Exec) error {
	caps := ambient(e)
	if len(caps) == 0 {
		return nil
	}
	want, err := capabilitySet(e.Capabilities)
	if err != nil {
		return err
	}
	if err := setCapabilities(want, want); err != nil {
		return err
	}
	for _, c := range caps {
		if err := unix.Prctl(unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_RAISE, c, 0, 0); err != nil {
			return fmt.Errorf("cannot grant %s: %w", capabilityName(c), err)
		}
	}
	return nil
}

func capabilityName(c uintptr) string {
	if c < uintptr(len(capabilityNames)) {
		return "CAP_" + capabilityNames[c]
	}
	return fmt.Sprintf("capability %d", c)
}

// hasCapability reports whether this process has a capability; root in a container lacks many.
func hasCapability(c int) bool {
	permitted, err := getCapabilities()
	return err == nil && permitted&(1<<c) != 0
}

func getCapabilities() (permitted uint64, err error) {
	hdr := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var data [2]unix.CapUserData
	if err := unix.Capget(&hdr, &data[0]); err != nil {
		return 0, os.NewSyscallError("capget", err)
	}
	return uint64(data[1].Permitted)<<32 | uint64(data[0].Permitted), nil
}

// setCapabilities sets this thread's capabilities. All permitted ones become effective.
func setCapabilities(permitted, inheritable uint64) error {
	hdr := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	data := [2]unix.CapUserData{
		{Effective: uint32(permitted), Permitted: uint32(permitted), Inheritable: uint32(inheritable)},
		{Effective: uint32(permitted >> 32), Permitted: uint32(permitted >> 32), Inheritable: uint32(inheritable >> 32)},
	}
	return os.NewSyscallError("capset", unix.Capset(&hdr, &data[0]))
}
