package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
)

// Recorder holds the series that accumulate while the daemon runs. It is a raftstore.Observer.
type Recorder struct {
	commits, syncs prometheus.Histogram
	leaders        prometheus.Counter
	collectors     []prometheus.Collector
}

// NewRecorder returns a Recorder that also exports the standard Go and process metrics.
func NewRecorder() *Recorder {
	durations := func(name, help string) prometheus.Histogram {
		return prometheus.NewHistogram(prometheus.HistogramOpts{Name: name, Help: help, Buckets: prometheus.ExponentialBuckets(0.00025, 2, 16)})
	}
	r := &Recorder{
		commits: durations("supd_raft_commit_duration_seconds", "Time from proposing log entries to applying them, measured while this node is the leader."),
		syncs:   durations("supd_disk_sync_duration_seconds", "Time taken to write and sync entries to this node's Raft log."),
		leaders: prometheus.NewCounter(prometheus.CounterOpts{Name: "supd_leader_changes_total", Help: "Number of leader changes seen by this node."}),
	}
	r.collectors = []prometheus.Collector{
		r.commits, r.syncs, r.leaders, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
	}
	return r
}

// Committed records the duration of a commit.
func (r *Recorder) Committed(d time.Duration) { r.commits.Observe(d.Seconds()) }

// Synced records the duration of a write to the log.
func (r *Recorder) Synced(d time.Duration) { r.syncs.Observe(d.Seconds()) }

// LeaderChanged counts a new leader.
func (r *Recorder) LeaderChanged() { r.leaders.Inc() }
