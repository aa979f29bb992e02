// Package metrics exports a node's state as Prometheus metrics and scrape targets.
//
// Series are computed from one View for each request, so a deleted object's series disappear with it. Only Recorder
// keeps state between requests.
package metrics

import (
	"net/http"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"supd/supervisor/api"
	"supd/supervisor/core/explain"
	"supd/supervisor/spec"
)

// Open serves the unauthenticated metrics, which are totals that reveal no object names.
func Open(rd explain.Reading, api API) http.Handler {
	r := prometheus.NewRegistry()
	r.MustRegister(collector(func(s sink) {
		s.raft(rd)
		s.api(api)
		s.counts(rd)
	}))
	return promhttp.HandlerFor(r, promhttp.HandlerOpts{DisableCompression: true})
}

// Node is the state of one node at the time of a scrape.
type Node struct {
	explain.Reading
	Name, Version, Commit string
	Measured              api.Measured
	API                   API
	Recorder              *Recorder
}

// Named serves the metrics for an account. An account that is limited to namespaces gets only the series of their
// objects. Only the leader exports cluster-wide series. All other series have a node label.
func Named(n Node, namespaces []string) http.Handler {
	if doubt := n.Known.View(); doubt != nil && doubt.Reason == spec.ReasonNoLeader { // Raft cannot step down while its disk hangs
		n.Report.Leading, n.Report.Leader = false, ""
	}

	cluster := prometheus.NewRegistry()
	own := prometheus.WrapRegistererWith(prometheus.Labels{"node": n.Name}, cluster)
	own.MustRegister(collector(func(s sink) {
		s.members(n, namespaces)
		s.volumes(n, namespaces)
	}))
	if n.Report.Leading {
		cluster.MustRegister(collector(func(s sink) {
			s.sets(n.Reading, namespaces)
			s.services(n.Reading, namespaces)
		}))
	}
	if len(namespaces) == 0 {
		own.MustRegister(n.Recorder.collectors...)
		own.MustRegister(collector(n.daemon))
		if n.Report.Leading {
			cluster.MustRegister(collector(n.cluster))
		}
	}
	return promhttp.HandlerFor(cluster, promhttp.HandlerOpts{})
}

// daemon sends the series about this node itself.
func (n Node) daemon(s sink) {
	s.raft(n.Reading)
	s.api(n.API)
	s.disks(n.Measured.Node.Disks)
	s.deadlines(n)
	s.with("version", n.Version).with("commit", n.Commit).with("goversion", runtime.Version()).gauge("supd_build_info",
		"Build information in the labels. The value is always 1.", 1)
}

// cluster sends the series about the cluster as a whole.
func (n Node) cluster(s sink) {
	s.counts(n.Reading)
	s.nodes(n.Reading)
}

// collector sends series that are not known beforehand.
type collector func(sink)

func (collector) Describe(chan<- *prometheus.Desc) {}

func (c collector) Collect(out chan<- prometheus.Metric) {
	c(sink{out: out, descs: map[string]*prometheus.Desc{}})
}

// sink adds its labels to samples and sends them. All samples of one name must have the same label names.
type sink struct {
	out           chan<- prometheus.Metric
	descs         map[string]*prometheus.Desc
	names, values []string
}

// with returns a sink with one more label.
func (s sink) with(name, value string) sink {
	s.names, s.values = append(slices.Clip(s.names), name), append(slices.Clip(s.values), strings.ToValidUTF8(value, "?"))
	return s
}

func (s sink) gauge(name, help string, v float64)   { s.send(prometheus.GaugeValue, name, help, v) }
func (s sink) counter(name, help string, v float64) { s.send(prometheus.CounterValue, name, help, v) }

func (s sink) send(typ prometheus.ValueType, name, help string, v float64) {
	if s.descs[name] == nil {
		s.descs[name] = prometheus.NewDesc(name, help, s.names, nil)
	}
	m, err := prometheus.NewConstMetric(s.descs[name], typ, v, s.values...)
	if err != nil {
		m = prometheus.NewInvalidMetric(s.descs[name], err)
	}
	s.out <- m
}

func oneIf(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// timestamp is 0 for the zero time.
func timestamp(t time.Time) float64 {
	if t.IsZero() {
		return 0
	}
	return float64(t.Unix())
}
