package main

import (
	"maps"
	"path"
	"slices"
	"strings"

	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
)

// A restored copy runs beside its original, and has its definition, except for the fields that this file names.

type isolation builtin.Isolation

// reaches reports whether the server gets the arguments that are appended to a command line.
func (i isolation) reaches(e spec.Exec) bool {
	words := slices.Concat(e.Command, e.Args)
	if len(words) > 0 && strings.HasSuffix(words[0], "entrypoint.sh") {
		words = words[1:]
	}
	if len(words) == 0 {
		return true
	}
	return strings.HasPrefix(words[0], "-") || strings.HasSuffix(words[0], ".conf") || slices.Contains(i.Servers, path.Base(words[0]))
}

// copyOf returns a set that restores the archive of original, and notes on the parts that it leaves out.
func copyOf(original *spec.StatefulSet, name string, restore *spec.RestoreSpec) (_ *spec.StatefulSet, notes []string, _ error) {
	copied := original.Spec.Clone()
	main := copied.Processes[0]
	isolate := isolation(builtin.For(main.Image).Facts().Isolation)
	if isolate.Args == nil || !isolate.reaches(main.Exec) {
		return nil, nil, usagef("cannot derive a copy of statefulset %s: supctl can change the port and turn off replication only if the main "+
			"process starts the server of a built-in Program directly. Pass such a definition with -f, or apply a set with a restore block",
			original.Metadata.Name)
	}

	for _, step := range copied.Init {
		notes = append(notes, "the copy does not run the init step "+step.Name)
	}
	for _, p := range copied.Processes[1:] {
		notes = append(notes, "the copy does not run the process "+p.Name)
	}
	copied.Init = nil
	copied.Processes = []spec.Process{isolate.process(main)}

	// The copy has one member, and is temporary.
	copied.Replicas = new(1)
	copied.Ordinals = nil
	copied.Failover = nil
	copied.OnNodeLoss = ""
	copied.UpdateStrategy = spec.UpdateStrategy{}
	copied.MinReady = new(spec.Duration(0))
	copied.VolumeRetention = spec.VolumeRetention{WhenDeleted: spec.Delete}
	copied.Restore = restore

	// It must not pass for the original, or write where the original does.
	copied.ServiceName = ""
	copied.Archive = nil
	if copied.TLS != nil {
		copied.TLS.Names = nil
	}
	for _, setting := range slices.Sorted(maps.Keys(copied.Settings)) {
		if builtin.For(main.Image).ArgumentsSet(isolate.Args, setting) {
			delete(copied.Settings, setting)
			notes = append(notes, "the copy overrides the setting "+setting)
		}
	}
	notes = append(notes, unshareHostPaths(&copied)...)

	annotations := maps.Clone(original.Metadata.Annotations)
	maps.DeleteFunc(annotations, func(key, _ string) bool { return key != spec.AnnotationImages && key != spec.AnnotationShell })
	meta := spec.Meta{Namespace: original.Metadata.Namespace, Name: name, Annotations: annotations}
	return &spec.StatefulSet{APIVersion: spec.APIVersion, Kind: spec.KindStatefulSet, Metadata: meta, Spec: copied}, notes, nil
}

// process returns the main process of a copy. It has no probes, hooks or backups, which may address the original.
func (i isolation) process(original spec.Process) spec.Process {
	p := original
	p.Startup, p.Readiness, p.Liveness, p.Role, p.MayStop = nil, nil, nil, nil, nil
	p.Hooks, p.Backups, p.Replication = nil, nil, nil
	p.Args = append(p.Args, i.Args...)

	addressVariables := []string{i.PortVariable, "PGHOST", "PGHOSTADDR", "MYSQL_HOST", "MARIADB_HOST"}
	p.Env = slices.DeleteFunc(p.Env, func(v spec.EnvVar) bool { return slices.Contains(addressVariables, v.Name) })
	p.Env = append(p.Env, spec.EnvVar{Name: i.PortVariable, Value: builtin.CopyPortTemplate})

	p.Ports = []spec.Port{{Name: builtin.CopyPort}}
	for _, port := range original.Ports { // templates may refer to their names
		if port.Name != "" && port.Name != builtin.CopyPort {
			p.Ports = append(p.Ports, spec.Port{Name: port.Name, Protocol: port.Protocol})
		}
	}
	return p
}

// unshareHostPaths keeps a copy from writing to the original's host paths. A directory becomes a volume.
func unshareHostPaths(s *spec.StatefulSetSpec) (notes []string) {
	main := &s.Processes[0]
	main.Mounts = slices.DeleteFunc(main.Mounts, func(m spec.Mount) bool { return m.MountPath == spec.ArchiveTestDir })
	for i, m := range main.Mounts {
		isDirectory := m.HostPathType == "" || m.HostPathType == spec.HostDirectory || m.HostPathType == spec.HostDirectoryOrCreate
		switch {
		case !m.MayHoldData():
		case isDirectory:
			main.Mounts[i] = spec.Mount{Volume: m.Volume, MountPath: m.MountPath, SubPath: m.SubPath, SubPathExpr: m.SubPathExpr}
			if !slices.ContainsFunc(s.Volumes, func(v spec.VolumeSpec) bool { return v.Name == m.Volume }) {
				s.Volumes = append(s.Volumes, spec.VolumeSpec{Name: m.Volume})
			}
			notes = append(notes, "the copy has a new volume in place of the host path "+m.HostPath)
		default:
			main.Mounts[i].ReadOnly = true
			notes = append(notes, "the copy cannot write to the host path "+m.HostPath)
		}
	}
	return notes
}
