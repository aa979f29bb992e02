package storage

import (
	"fmt"
	"os"
	"slices"
	"syscall"

	"supd/supervisor/agent/render"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// UnwritableVolume returns message suffixes about the first of these volumes that the program cannot write to. problem
// names the directory's owner and the program's user, and fix has the command that repairs it. Both are "" if all
// volumes are writable. fix is also "" if the definition assigns the volume to a different user than the program's.
func (mb *Member) UnwritableVolume(x keeper.Exec, templates []string) (problem, fix string) {
	for _, vol := range mb.part.Volumes {
		if !slices.Contains(templates, vol.Template) {
			continue
		}
		d, err := mb.opts.Pools.Where(ClaimOf(mb.part.Cluster, vol))
		if err != nil {
			continue // a missing volume is reported separately
		}
		info, err := os.Stat(d.Data)
		if err != nil {
			continue // a missing volume is reported separately
		}
		st, ok := info.Sys().(*syscall.Stat_t)
		if !ok || render.MayWrite(x, st) || grantsWrite(d.Data, x.UID, st.Mode) {
			continue
		}

		problem = fmt.Sprintf(". Volume %s is owned by %d:%d with mode %04o, but the process runs as %d:%d",
			vol.Name(), st.Uid, st.Gid, st.Mode&0o7777, x.UID, x.GID)
		if owner, err := mb.renderer.VolumeOwner(vol); err == nil && owner.UID == x.UID && owner.UID != st.Uid {
			fix = fmt.Sprintf(" (to fix this, run on node %s: chown -R %d:%d %s)", mb.opts.Node, owner.UID, owner.GID, spec.ShellWord(d.Data))
		}
		return problem, fix
	}
	return "", ""
}

// Unwritable returns a suffix for messages that names a volume that the process cannot write to, or "".
func (mb *Member) Unwritable(proc spec.Process) string {
	acc, err := mb.renderer.AccountOf(proc.Exec, proc.User, proc.Group, proc.SupplementaryGroups)
	if err != nil {
		return "" // the start of the process reports this error
	}
	x := keeper.Exec{UID: acc.UID, GID: acc.GID, Groups: acc.Groups}
	x.Capabilities, x.SetCapabilities = proc.CapabilityList()
	problem, fix := mb.UnwritableVolume(x, mb.part.VolumesWritten(proc))
	return problem + fix
}
