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

// writesToHost reports whether a process may keep data in a host path, which a member on another node would lack.
func (s *StatefulSetSpec) writesToHost() bool {
	return slices.ContainsFunc(s.Processes, func(p Process) bool {
		return slices.ContainsFunc(p.Mounts, func(m Mount) bool { return m.HostPath != "" && !m.ReadOnly })
	})
}

func (v *validator) hostPath(at string, m Mount) {
	v.err(at+".hostPath", checkAbsolute(m.HostPath))
	if v.volumes[m.Volume] {
		v.bad(at+".volume", "%q is already the name of a volume or scratch directory. Use a different name for the hostPath mount", m.Volume)
	}
	if m.HostPathType != "" {
		v.oneOf(at+".hostPathType", m.HostPathType,
			HostDirectory, HostDirectoryOrCreate, HostFile, HostFileOrCreate, HostSocket, HostCharDevice, HostBlockDevice)
	}
}
