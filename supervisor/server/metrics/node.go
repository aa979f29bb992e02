package metrics

import (
	"slices"
	"time"

	"supd/supervisor/api"
	"supd/supervisor/core/explain"
)

func (s sink) raft(rd explain.Reading) {
	s.gauge("supd_raft_term", "Current Raft term of this node.", float64(rd.Report.Term))
	s.gauge("supd_raft_is_leader", "1 if this node is the leader.", oneIf(rd.Report.Leading))
	s.gauge("supd_raft_has_leader", "1 if this node has a known leader.", oneIf(rd.Report.Leader != ""))
	s.gauge("supd_raft_trouble", "1 if a fault keeps this node from taking part in replication, such as an unwritable Raft log, "+
		"an unsupported log entry, or state that differs from the majority.", oneIf(rd.Report.Trouble != ""))
	s.gauge("supd_host_trouble", "1 if something on this node's host affects members, such as an old data path that does not show its volume.",
		oneIf(rd.Report.HasHostTrouble))

	s.gauge("supd_state_differs", "1 if this node's state differs from other nodes at the same Raft log index.", oneIf(rd.Report.State.Differs != nil))
	s.gauge("supd_state_compared_index",
		"Latest Raft log index at which this node's state was compared with other nodes, or 0 before the first comparison.",
		float64(rd.Report.State.Index))

	s.gauge("supd_snapshot_trouble", "1 if this node cannot write its scheduled snapshot.", oneIf(rd.Report.NoSnapshot))
	s.gauge("supd_snapshot_last_timestamp_seconds", "Unix time of this node's latest scheduled snapshot, or 0 if there is none.", timestamp(rd.Report.Snapshot))

	s.gauge("supd_raft_last_index", "Index of the last entry in this node's Raft log.", float64(rd.Report.Last))
	s.gauge("supd_raft_commit_index", "Highest Raft log index known to be committed.", float64(rd.Report.Commit))
	s.counter("supd_raft_apply_total", "Number of Raft log entries applied by this node, which equals its applied index.", float64(rd.View.Index))
	s.counter("supd_gossip_dropped_total",
		"Number of gossip packets and connections dropped because they were not encrypted with one of the cluster's keys.",
		float64(rd.Report.GossipDropped))

	age := 0.0
	if at := rd.Known.Confirmed; !at.IsZero() {
		age = max(0, rd.Now.Sub(at).Seconds())
	}
	s.gauge("supd_view_age_seconds", "Seconds since a leader last confirmed that this node's state is up to date.", age)
}

// API holds the server's request counters.
type API struct {
	Requests, Errors, Forwarded, RefusedOrigin, Proposals, Refusals, Streams int64
	// Refused counts the requests and connections that were not admitted, by cause.
	Refused map[string]int64
}

func (s sink) api(a API) {
	s.counter("supd_api_requests_total", "Number of API requests handled.", float64(a.Requests))
	s.counter("supd_api_errors_total", "Number of API requests that returned an error.", float64(a.Errors))
	s.counter("supd_api_forwarded_total", "Number of API requests forwarded to the leader.", float64(a.Forwarded))
	s.counter("supd_api_refused_origin_total", "Number of API requests rejected because of their Host or Origin header.", float64(a.RefusedOrigin))
	s.counter("supd_api_proposals_total", "Number of Raft log entries proposed by API requests to this node.", float64(a.Proposals))
	s.counter("supd_api_refusals_total", "Number of proposed Raft log entries that were rejected by the cluster's validation rules.", float64(a.Refusals))
	s.gauge("supd_api_watch_streams", "Number of open watch streams.", float64(a.Streams))
	for why, n := range a.Refused {
		s.with("why", why).counter("supd_api_refused_total",
			"Number of API requests and connections rejected by authentication, authorization or a limit.", float64(n))
	}
}

func (s sink) disks(disks []api.DiskStats) {
	hasClasses := slices.ContainsFunc(disks, func(d api.DiskStats) bool { return d.StorageClass != "" })
	for _, d := range disks {
		if d.Reason == "" {
			s := s.with("pool", d.Name)
			if hasClasses { // all series of a metric need the same labels
				s = s.with("storage_class", d.StorageClass)
			}
			s.gauge("supd_pool_size_bytes", "Size of each file system that this node uses for volumes or for supd's state.", float64(d.SizeBytes))
			s.gauge("supd_pool_free_bytes",
				"Free space available to non-root users on each file system that this node uses for volumes or for supd's state.",
				float64(d.FreeBytes))
		}
	}
}

// deadlines sends the series about certificate expiry and snapshot age.
func (s sink) deadlines(n Node) {
	r := n.Report
	if !r.CertificateUntil.IsZero() {
		s.gauge("supd_certificate_expiry_timestamp_seconds", "Unix time at which this node's certificate expires.", timestamp(r.CertificateUntil))
	}
	if !r.Snapshot.IsZero() && slices.Contains(r.Voters, n.Name) {
		s.with("kind", "snapshot").backup(r.Snapshot, r.SnapshotEvery)
	}
}

// backup sends the series that a voter's snapshots and a set's backups share.
func (s sink) backup(succeeded time.Time, every time.Duration) {
	s.gauge("supd_backup_last_success_timestamp_seconds",
		"Unix time of the last success, or 0 if there is none. Kind data is a set's backup, which only the leader reports. "+
			"Kind snapshot is this voter's scheduled snapshot, which contains no member data.", timestamp(succeeded))
	s.gauge("supd_backup_interval_seconds",
		"Configured interval between the runs of a set's backup, or between this voter's scheduled snapshots.", every.Seconds())
}
