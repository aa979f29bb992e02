package spec

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
)

// NoCapabilities stands for an empty list of capabilities.
const NoCapabilities = "NONE"

// The values of Privileges.Seccomp.
const (
	SeccompDefault    = "Default"
	SeccompUnconfined = "Unconfined"
)

// capabilities lists the Linux capabilities, without the CAP_ prefix.
var capabilities = strings.Fields(`CHOWN DAC_OVERRIDE DAC_READ_SEARCH FOWNER FSETID KILL SETGID SETUID SETPCAP
	LINUX_IMMUTABLE NET_BIND_SERVICE NET_BROADCAST NET_ADMIN NET_RAW IPC_LOCK IPC_OWNER SYS_MODULE SYS_RAWIO SYS_CHROOT
	SYS_PTRACE SYS_PACCT SYS_ADMIN SYS_BOOT SYS_NICE SYS_RESOURCE SYS_TIME SYS_TTY_CONFIG MKNOD LEASE AUDIT_WRITE
	AUDIT_CONTROL SETFCAP MAC_OVERRIDE MAC_ADMIN SYSLOG WAKE_ALARM BLOCK_SUSPEND AUDIT_READ PERFMON BPF
	CHECKPOINT_RESTORE`)

// CapabilityNames returns all capabilities, in the kernel's order.
func CapabilityNames() []string { return slices.Clone(capabilities) }

// CapabilityName returns the canonical name ("NET_RAW") of a capability written as "NET_RAW", "CAP_NET_RAW" or
// "cap_net_raw", and whether the capability exists.
func CapabilityName(s string) (string, bool) {
	name := strings.TrimPrefix(strings.ToUpper(s), "CAP_")
	return name, slices.Contains(capabilities, name)
}

// CapabilityList returns the plain names of validated capabilities, each once, and whether a list was given at all.
func (p Privileges) CapabilityList() (names []string, given bool) {
	for _, c := range p.Capabilities {
		if name, ok := CapabilityName(c); ok && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names, len(p.Capabilities) > 0
}

// AsRoot reports whether the program runs as root on a node where supd does.
func (e Exec) AsRoot() bool { return e.User == "root" || strings.Trim(e.User, "0") == "" }

// resolvePrivileges decides the privileges that depend on the user, after Programs are merged in. A template keeps only the
// outcome, so RootCapabilities and NonRoot are cleared. Inside an image, NonRoot stays until a node has looked up the user.
func (r *resolver) resolvePrivileges(at string, e Exec, p *Privileges) {
	root := e.AsRoot()
	if root && p.NonRoot {
		r.problem(at+".nonRoot", "a non-root user is required, but neither the definition nor a Program specifies one. "+
			"Set the user field (runAsUser in a Kubernetes manifest)")
	}
	if root && len(p.RootCapabilities) > 0 {
		p.Capabilities = p.RootCapabilities
	}
	p.NonRoot, p.RootCapabilities = p.NonRoot && e.Runtime() == PulledImage, nil
	if p.Seccomp == SeccompUnconfined { // spelling out the default must not restart anything
		p.Seccomp = ""
	}
}

// resolveUsers calls resolvePrivileges for each process and init step of t, after assigning user to those that have none.
func (r *resolver) resolveUsers(t *Template, user string) {
	for i := range t.Processes {
		setZero(&t.Processes[i].User, user)
		r.resolvePrivileges(fmt.Sprintf("spec.processes[%d]", i), t.Processes[i].Exec, &t.Processes[i].Privileges)
	}
	for i := range t.Init {
		setZero(&t.Init[i].User, user)
		at := "spec.init"
		if own := slices.IndexFunc(r.set.Init, func(s InitStep) bool { return s.Name == t.Init[i].Name }); own >= 0 {
			at = fmt.Sprintf("spec.init[%d]", own)
		}
		r.resolvePrivileges(at, t.Init[i].Exec, &t.Init[i].Privileges)
	}
}

func (v *validator) capabilities(at string, list []string) {
	for i, c := range list {
		at := fmt.Sprintf("%s[%d]", at, i)
		name, ok := CapabilityName(c)
		switch {
		case ok:
		case name == NoCapabilities:
			if len(list) > 1 {
				v.bad(at, "%s cannot be combined with other capabilities", NoCapabilities)
			}
		case name == "ALL":
			v.bad(at, "ALL is not supported because it is equivalent to running as root. List only the capabilities that are needed")
		default:
			v.bad(at, "unknown capability %q%s", c, DidYouMean(name, append(CapabilityNames(), NoCapabilities)))
		}
	}
}

func (v *validator) privileges(at string, p *Privileges) {
	v.capabilities(at+".capabilities", p.Capabilities)
	v.capabilities(at+".rootCapabilities", p.RootCapabilities)
	if p.Seccomp != "" {
		v.oneOf(at+".seccomp", p.Seccomp, seccompModes...)
	}

	seen := map[string]bool{}
	for i, path := range p.ReadOnly {
		at := fmt.Sprintf("%s.readOnlyPaths[%d]", at, i)
		v.err(at, checkAbsolute(path))
		if seen[path] {
			v.bad(at, "%s is listed more than once", path)
		}
		seen[path] = true
	}
}

// rlimitNames are the limits that Limits.Rlimits may set.
var rlimitNames = []string{
	"as", "core", "cpu", "data", "fsize", "locks", "memlock", "msgqueue", "nice", "nofile", "nproc", "rss", "rtprio",
	"rttime", "sigpending", "stack",
}

// RlimitNames returns the names of all per-process resource limits of the kernel.
func RlimitNames() []string { return slices.Clone(rlimitNames) }

// ParseRlimit parses the value of a resource limit. Unlimited is returned as the largest number.
func ParseRlimit(v IntOrString) (uint64, error) {
	switch strings.ToLower(string(v)) {
	case "unlimited", "infinity":
		return math.MaxUint64, nil
	}
	n, err := Quantity(v).Bytes()
	if err != nil || v == "" {
		return 0, fmt.Errorf("%q is not a valid limit (expected a number, a size such as %q, or %q)", string(v), "8Mi", "unlimited")
	}
	return uint64(n), nil
}

func (v *validator) rlimits(at string, l *Limits) {
	for _, name := range slices.Sorted(maps.Keys(l.Rlimits)) {
		at := at + ".rlimits." + name
		if !slices.Contains(rlimitNames, name) {
			v.bad(at, "unknown limit %q (valid limits: %s)%s", name, strings.Join(rlimitNames, ", "), DidYouMean(name, rlimitNames))
			continue
		}
		n, err := ParseRlimit(l.Rlimits[name])
		switch {
		case err != nil:
			v.err(at, err)
		case name == "nofile" && l.Nofile > 0, name == "core" && l.Core != nil:
			v.bad(at, "this limit is already set by limits.%s", name)
		case name == "nofile" && n == math.MaxUint64:
			v.bad(at, "the number of open files cannot be unlimited, because the kernel caps it at fs.nr_open. Specify a number")
		}
	}
}

// Bytes is a limit in bytes, written like those of Limits.Rlimits. "unlimited" is kept as the highest number, as in the
// kernel.
type Bytes uint64

// UnmarshalJSON accepts a number, a size or "unlimited".
func (n *Bytes) UnmarshalJSON(b []byte) error {
	if json.Unmarshal(b, (*uint64)(n)) == nil {
		return nil
	}
	var text IntOrString
	if err := text.UnmarshalJSON(b); err != nil {
		return err
	}
	limit, err := ParseRlimit(text)
	*n = Bytes(limit)
	return err
}
