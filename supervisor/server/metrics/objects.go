package metrics

import (
	"cmp"
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/core/explain"
	"supd/supervisor/spec"
)

// visible reports whether an account limited to namespaces may see ns. An empty list means all namespaces.
func visible(namespaces []string, ns string) bool {
	return len(namespaces) == 0 || slices.Contains(namespaces, ns)
}

func (s sink) ofSet(ns, set string) sink { return s.with("namespace", ns).with("statefulset", set) }

func (s sink) sets(rd explain.Reading, namespaces []string) {
	for set := range rd.View.Sets("") {
		if !visible(namespaces, set.Meta.Namespace) {
			continue
		}

		st := explain.StatefulSet(rd.View, set, rd.Known, rd.Waits(set)).Status
		s := s.ofSet(set.Meta.Namespace, set.Meta.Name)
		s.gauge("supd_statefulset_replicas", "Desired number of members.", float64(*set.Spec.Replicas))
		s.gauge("supd_statefulset_replicas_ready", "Number of ready members.", float64(st.ReadyReplicas))
		s.gauge("supd_statefulset_replicas_available", "Number of members that have been ready for at least minReady.", float64(st.AvailableReplicas))
		s.gauge("supd_statefulset_replicas_updated", "Number of members on the latest revision.", float64(st.UpdatedReplicas))
		for _, c := range st.Conditions {
			s.with("type", c.Type).with("reason", c.Reason).gauge("supd_statefulset_condition",
				"1 if the condition is True, 0 if it is False or Unknown.", oneIf(c.Status == "True"))
		}

		if r := st.Replication; r != nil && r.Writable != nil {
			s.gauge("supd_statefulset_writable", "1 if a set with failover accepts writes, 0 if it does not. Absent while that is unknown.", oneIf(*r.Writable))
		}
		for _, r := range cmp.Or(st.Replication, &spec.ReplicationStatus{}).Replicas {
			if r.Lag != nil {
				s.with("member", r.Name).gauge("supd_replica_lag",
					"How far a replica is behind the primary, in the unit of the database's positions. "+
						"Updated about every 10 seconds.", float64(*r.Lag))
			}
		}

		s.archive(rd, set, st)
		for _, b := range rd.View.Backups(set) {
			s.with("kind", "data").with("backup", b.Name).backup(cmp.Or(b.LastSuccess, &state.BackupRun{}).EndedAt, b.Definition.Every.D())
		}
	}
}

// services sends the series of the services that forward connections.
func (s sink) services(rd explain.Reading, namespaces []string) {
	for service := range rd.View.Services("") {
		st := explain.ServiceStatus(rd.View, service, rd.Known)
		if st == nil || !visible(namespaces, service.Meta.Namespace) {
			continue
		}

		s := s.with("namespace", service.Meta.Namespace).with("service", service.Meta.Name)
		s.with("address", st.Address).with("holder", st.Node).gauge("supd_service_info",
			"The service's address and the node that holds it, which are empty if it has only node ports. The value is always 1.", 1)
		s.gauge("supd_service_targets", "Number of members that the service sends new connections to.", float64(len(st.Targets)))
		for _, t := range st.Targets {
			s.with("member", t.Member).gauge("supd_service_target", "1 for each member that the service sends new connections to.", 1)
		}
		s.gauge("supd_service_misconfigured", "1 if the service cannot deliver connections until its definition or a node's configuration is fixed.",
			oneIf(explain.IsMisconfigured(rd.View, service)))
	}
}

// members sends the series of this node's members. Values that were not measured are omitted.
func (s sink) members(n Node, namespaces []string) {
	for m := range n.View.NodeMembers(n.Name) {
		if !visible(namespaces, m.Namespace) {
			continue
		}

		st := explain.Member(n.View, m, n.Known).Status
		s := s.ofSet(m.Namespace, m.Set).with("member", m.Name())
		s.gauge("supd_member_ready", "1 if the member is ready.", oneIf(st.Ready))
		s.counter("supd_member_restarts_total", "Number of in-place restarts in the member's current epoch.", float64(st.Restarts))
		s.gauge("supd_member_secrets_outdated",
			"1 if a secret or secret file has been changed or removed since the member started.", oneIf(spec.AnySecretOutdated(st.StaleSecrets)))
		s.gauge("supd_member_moving", "1 while the member is being moved or rebuilt.", oneIf(st.Move != nil))
		s.gauge("supd_member_move_failed", "1 if the member's latest move or rebuild failed.",
			oneIf(st.Move == nil && st.LastMove != nil && st.LastMove.Stage == spec.MoveFailed))
		if c := st.Certificate; c != nil {
			s.gauge("supd_member_certificate_failing", "1 if the member's TLS certificate cannot be renewed, or its process cannot load the new one.",
				oneIf(c.Error != ""))
			if !c.ExpiresAt.IsZero() {
				s.gauge("supd_member_certificate_expiry_timestamp_seconds",
					"When the TLS certificate that the member uses expires. This assumes that a process without an onCertificate hook reloads the files itself.", float64(c.ExpiresAt.Unix()))
			}
		}
		if st.Role != "" {
			s.with("role", st.Role).gauge("supd_member_role", "1 for the member's current role, which comes from its role probe or from failover.", 1)
		}

		for word := range m.Notices().All() {
			if word != state.FilesNotice {
				s.with("notice", word).gauge("supd_member_notice", "1 for each condition that the member's database reports, such as a limit that is near.", 1)
			}
		}

		used := explain.MemberStats(n.View, m, n.Measured)
		if used.Reason != "" {
			continue
		}
		s.counter("supd_member_cpu_seconds_total", "CPU time used by the member's processes.", used.CPUSeconds)
		s.gauge("supd_member_memory_bytes", "Resident memory of the member's processes.", float64(used.MemoryBytes))
		if !used.ProgramUnknown {
			s.gauge("supd_member_program_outdated",
				"1 if a program or library that the member runs has been replaced or removed on disk.", oneIf(used.ProgramOutdated))
		}
	}
}

// volumes sends the series of this node's volumes. Values that were not measured are omitted.
func (s sink) volumes(n Node, namespaces []string) {
	for vol := range n.View.Volumes("") {
		if vol.Node != n.Name || !visible(namespaces, vol.Namespace) {
			continue
		}

		v := explain.VolumeStats(vol, n.Measured)
		s := s.ofSet(v.Namespace, v.Set).with("member", v.Member).with("volume", v.Name)
		if v.Reason == "" {
			s.gauge("supd_volume_used_bytes", "Disk space used by the volume's files.", float64(v.UsedBytes))
		}
		if v.SizeBytes > 0 && vol.Copy == nil && vol.Snapshot == nil { // a copy must not repeat the alert of its source
			s.gauge("supd_volume_size_bytes", "Size specified in the volume's definition, if any.", float64(v.SizeBytes))
		}

		if vol.Phase == spec.VolumeBound {
			s.gauge("supd_volume_size_enforced", "1 if a project quota limits the volume to its size.", oneIf(explain.Limit(n.View, vol).Enforced()))
		}
		if q := v.Quota; q != nil {
			s.gauge("supd_volume_quota_free_bytes", "Space left below the volume's size limit, if it has one.", float64(q.FreeBytes))
		}
		if d := v.Disk; d != nil && d.Reason == "" {
			s.gauge("supd_volume_disk_size_bytes", "Size of the volume's dedicated disk, if one is mounted.", float64(d.SizeBytes))
			s.gauge("supd_volume_disk_free_bytes", "Available space on the volume's dedicated disk.", float64(d.FreeBytes))
		}
	}
}
