package spec

import "slices"

// Values of Mount.HostPathType.
const (
	HostDirectory         = "Directory"
	HostDirectoryOrCreate = "DirectoryOrCreate"
	HostFile              = "File"
	HostFileOrCreate      = "FileOrCreate"
	HostSocket            = "Socket"
	HostCharDevice        = "CharDevice"
	HostBlockDevice       = "BlockDevice"
)

// MayHoldData reports whether a mount is a host path in which a program may keep data that other nodes lack.
func (m Mount) MayHoldData() bool { return m.HostPath != "" && !m.ReadOnly && !m.IsArchive() }

// WritableHostPath returns the first host path in which one of the programs may keep data, or "". A member on another
// node would lack that data.
func WritableHostPath(programs ...Exec) string {
	for _, e := range programs {
		if i := slices.IndexFunc(e.Mounts, Mount.MayHoldData); i >= 0 {
			return e.Mounts[i].HostPath
		}
	}
	return ""
}

func (v *validator) hostPath(at string, m Mount) {
	v.err(at+".hostPath", checkAbsolute(m.HostPath))
	if v.volumes[m.Volume] {
		v.bad(at+".volume", "%q is already the name of a volume or scratch directory. Use a different name for the hostPath mount", m.Volume)
	}
	if m.HostPathType != "" {
		v.oneOf(at+".hostPathType", m.HostPathType, hostPathTypes...)
	}
}
