package server

import (
	"cmp"
	"net/http"

	"supd/supervisor/server/metrics"
)

func (s *Server) metrics(w http.ResponseWriter, r *http.Request) error {
	metrics.Open(s.reading(), s.counts.load()).ServeHTTP(w, r)
	return nil
}

func (s *Server) namedMetrics(w http.ResponseWriter, r *http.Request) error {
	measured := s.opts.Meter.Measure(r.Context())
	metrics.Named(metrics.Node{
		Reading: s.reading(), Name: s.opts.Node, Version: s.opts.Version, Commit: s.opts.Commit,
		Measured: measured, API: s.counts.load(), Recorder: s.opts.Recorder,
	}, callerOf(r).Namespaces).ServeHTTP(w, r)
	return nil
}

func (s *Server) prometheusTargets(w http.ResponseWriter, r *http.Request) error {
	rd := s.reading()
	setReadHeaders(w, rd)
	return writeJSON(w, http.StatusOK, metrics.Targets(rd.View, cmp.Or(r.URL.Query().Get("port"), "metrics"), callerOf(r).Namespaces))
}

func (c *counters) load() metrics.API {
	return metrics.API{
		Requests: c.requests.Load(), Errors: c.errors.Load(), Forwarded: c.forwarded.Load(), RefusedOrigin: c.refusedHosts.Load(),
		Proposals: c.proposals.Load(), Refusals: c.refusals.Load(), Streams: c.streams.Load(),
		Refused: map[string]int64{
			"connections": c.refusedConns.Load(), "forbidden": c.refusedForbidden.Load(), "rate": c.refusedRate.Load(),
			"streams": c.refusedStreams.Load(), "unauthenticated": c.refusedUnknown.Load(),
		},
	}
}
