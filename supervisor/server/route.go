package server

import (
	"net/http"
	"strconv"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/client"
	"supd/supervisor/pki"
	"supd/supervisor/spec"
)

// Route is one line of the API.
type Route struct {
	Method, Pattern string
	Access          Access
	// Leader is true if the leader answers. Other nodes forward the request once, unless it is NodeOnly.
	Leader  bool
	Handler func(*Server, http.ResponseWriter, *http.Request) error
	// Does describes the route for the manual. It is "" for routes between nodes.
	Does string
}

// Routes is the whole API: the mux is made from it and a test walks it.
func Routes() []Route {
	const ns = "/v1/namespaces/{ns}"
	routes := []Route{
		{"GET", "/healthz", Open, false, (*Server).healthz, "200 while the daemon works"},
		{"GET", "/readyz", Open, false, (*Server).readyz, "200 while the node knows a leader, has caught up and has no trouble"},
		{"GET", "/metrics", Open, false, (*Server).metrics, "the [metrics](metrics.md) that name nothing"},
		{"GET", "/v1/metrics", Read, false, (*Server).namedMetrics, "all [metrics](metrics.md) of this node, for Prometheus"},
		{"GET", "/v1/prometheus/targets", Read, false, (*Server).prometheusTargets, "members to scrape, for `http_sd_configs`; query `port`, by default `metrics`"},
		{"GET", "/v1/stats", Read, false, (*Server).stats, "processor, memory and disk of nodes, members and volumes, measured now"},
		{"GET", ns + "/stats", Read, false, (*Server).stats, "the same, with the members and volumes of one namespace"},
		{"GET", "/v1/version", Read, false, (*Server).version, "the versions of the daemon and its node's name"},
		{"GET", "/v1/whoami", Read, false, (*Server).whoami, "whom the daemon takes the caller for, and what it may"},
		{"GET", "/v1/cluster", Read, false, (*Server).cluster, "leader, voters, nodes and what troubles them"},
		{"GET", "/v1/cluster/addresses", Read, false, (*Server).nodeAddresses, "where each node listens for the API, Raft and gossip"},
		{"GET", "/v1/cluster/snapshot", Admin, false, (*Server).saveSnapshot, "what the cluster knows, as a file"},
		{"POST", "/v1/cluster/restore", Admin, true, (*Server).restoreSnapshot, "wants again what such a file has"},
		{"PUT", "/v1/cluster/address-pool", Admin, true, (*Server).setAddressPool, "sets addresses aside for members: ipv4, ipv6"},
		{"DELETE", "/v1/cluster/address-pool", Admin, true, (*Server).removeAddressPool, "removes an unused address pool"},
		{"POST", "/v1/cluster/freeze", Admin, true, (*Server).freeze, "nothing is started, stopped or moved from now on"},
		{"POST", "/v1/cluster/unfreeze", Admin, true, (*Server).unfreeze, "all goes on"},
		{"POST", "/v1/cluster/transfer-leader", Admin, true, (*Server).transferLeader, `hands leadership over; body {"node": "n2"}`},
		{"POST", "/v1/cluster/rotate-gossip-key", Admin, true, (*Server).rotateGossipKey, "changes the key of gossip"},
		{"GET", "/v1/cluster/ca", Admin, true, (*Server).caStatus, "the CA's certificate and pin, and how far its change is"},
		{"POST", "/v1/cluster/rotate-ca", Admin, true, (*Server).rotateCA, `begins or resumes a change of the CA; body {"from": "PIN"}, with "secret" for a new bootstrap secret`},
		{"POST", "/v1/cluster/init", Admin, false, (*Server).initCluster, "forms a cluster of this node alone; by the unix socket only"},
		{"GET", "/v1/cluster/join-tokens", Admin, false, (*Server).listJoinTokens, "the join tokens, without their secrets"},
		{"POST", "/v1/cluster/join-tokens", Admin, true, (*Server).newJoinToken, `makes one; body {"uses": 1, "expires": "1h", "worker": false}`},
		{"DELETE", "/v1/cluster/join-tokens/{id}", Admin, true, (*Server).revokeJoinToken, "takes one back"},
		{"POST", "/v1/join", Open, true, (*Server).joinNode, "lets a new node in, by its join token"},

		{"GET", "/v1/problems", Read, false, (*Server).problems, "all that is [wrong or waits](../guides/status.md#problems), one entry for each cause"},
		{"GET", ns + "/problems", Read, false, (*Server).problems, "the problems that affect a namespace"},
		{"GET", ns + "/statefulsets/{name}/plan", Read, false, (*Server).planSetAction, "[what an action would do](../guides/status.md#plans); query `action`: restart, undo, scale, pause, resume"},
		{"GET", ns + "/members/{name}/plan", Read, false, (*Server).planMemberAction, "the same for a member: restart, delete"},
		{"GET", "/v1/nodes/{name}/plan", Read, false, (*Server).planNodeAction, "the same for a node: drain, cordon, uncordon"},
		{"GET", ns + "/members/{name}/starts", Read, false, (*Server).listStarts, "its starts: when, where, which revision, why each ended"},

		{"GET", "/v1/accounts", Admin, false, (*Server).listAccounts, "the accounts"},
		{"GET", "/v1/accounts/{name}", Admin, false, (*Server).getAccount, "one account"},
		{"PUT", "/v1/accounts/{name}", Admin, true, (*Server).createAccount, `makes an account; body {"role": "viewer", "namespaces": ["web"], "expiresIn": "24h"}`},
		{"DELETE", "/v1/accounts/{name}", Admin, true, (*Server).revokeAccount, "forgets an account"},

		{"PUT", "/v1/namespaces/{name}", Admin, true, (*Server).putNamespace, "creates or changes the rules of a namespace; body: the definition"},
		{"DELETE", "/v1/namespaces/{name}", Admin, true, (*Server).deleteNamespace, "deletes the rules of a namespace that has no sets"},
		{"POST", "/v1/cluster/restrict", Admin, true, (*Server).restrict, "limited accounts get the default rules where a namespace has none"},
		{"POST", "/v1/cluster/unrestrict", Admin, true, (*Server).unrestrict, "they may run anything there"},

		{"POST", client.ApplyPath, Write, true, (*Server).apply, "creates or changes [many objects](../guides/scripts.md#many-objects-in-one-request), with the rights that each takes alone"},
		{"PUT", ns + "/statefulsets/{name}", Write, true, (*Server).putSet, "creates or changes a set; body: the definition"},
		{"DELETE", ns + "/statefulsets/{name}", Write, true, (*Server).deleteSet, "deletes a set"},
		{"GET", ns + "/deleted", Read, false, (*Server).listDeleted, "what was deleted and can be brought back"},
		{"POST", ns + "/undelete", Write, true, (*Server).undelete, `brings a deleted object back; body {"kind": "StatefulSet", "name": "web"}`},
		{"GET", ns + "/statefulsets/{name}/scale", Read, false, (*Server).getScale, "how many members there are, and are wanted"},
		{"PUT", ns + "/statefulsets/{name}/scale", Write, true, (*Server).scaleSet, `changes the number; body {"replicas": 3}`},
		{"POST", ns + "/statefulsets/{name}/restart", Write, true, (*Server).restartSet, `restarts members in order; body {"ordinals": [2]}, or {} for all`},
		{"POST", ns + "/statefulsets/{name}/stop", Write, true, (*Server).stopSet, "stops all members and keeps them stopped; query `acceptUnhealthy`"},
		{"POST", ns + "/statefulsets/{name}/start", Write, true, (*Server).startSet, "ends that stop"},
		{"POST", ns + "/statefulsets/{name}/labels", Write, true, (*Server).labelSet, `sets and removes labels; body {"set": {"tier": "db"}, "remove": ["team"]}`},
		{"POST", ns + "/statefulsets/{name}/plan", Write, true, (*Server).previewSet, `what applying would do; body {"statefulSet": ..., "programs": [...]}`},
		{"GET", ns + "/statefulsets/{name}/rollout", Read, false, (*Server).getRollout, "how far the rollout is, and the revisions"},
		{"POST", ns + "/statefulsets/{name}/rollout/pause", Write, true, (*Server).pauseRollout, "holds the rollout"},
		{"POST", ns + "/statefulsets/{name}/rollout/resume", Write, true, (*Server).resumeRollout, "lets it go on"},
		{"POST", ns + "/statefulsets/{name}/rollout/undo", Write, true, (*Server).undoRollout, `goes back; body {"toRevision": 3}, or {} for the one before`},

		{"DELETE", ns + "/members/{name}", Write, true, (*Server).deleteMember, "stops a member, which starts again as it is wanted"},
		{"POST", ns + "/members/{name}/stop", Write, true, (*Server).stopMember, "stops a member and keeps it stopped; query `acceptUnhealthy`"},
		{"POST", ns + "/members/{name}/start", Write, true, (*Server).startMember, "ends that stop"},
		{"POST", ns + "/members/{name}/restart", Write, true, (*Server).restartMember, "restarts one member in its turn"},
		{"GET", ns + "/members/{name}/logs", Read, false, (*Server).logs, "its output; query `process`, `previous`, `follow`, `tail`, `since`, `sinceTime`, `timestamps`"},
		{"POST", ns + "/members/{name}/exec", Enter, false, (*Server).exec, "runs a command in it; for `supctl exec`"},

		{"POST", ns + "/volumes/{name}/release", Write, true, (*Server).releaseVolume, "moves a retained directory to the trash"},
		{"POST", ns + "/volumes/{name}/undo-release", Write, true, (*Server).undoRelease, "brings it back"},
		{"POST", ns + "/volumes/{name}/adopt", Write, true, (*Server).adoptVolume, "has a member use a directory that was found or given up"},
		{"POST", ns + "/volumes/{name}/abandon", Write, true, (*Server).abandonVolume, `gives a directory up; body {"confirm": "NAME"}`},

		{"PUT", ns + "/services/{name}", Write, true, (*Server).putService, "creates or changes a service; body: the definition"},
		{"DELETE", ns + "/services/{name}", Write, true, (*Server).deleteService, "deletes a service"},
		{"PUT", ns + "/programs/{name}", Write, true, (*Server).putProgram, "creates or changes a Program; body: the definition"},
		{"DELETE", ns + "/programs/{name}", Write, true, (*Server).deleteProgram, "deletes a Program"},

		{"POST", "/v1/nodes/{name}/cordon", Write, true, (*Server).cordon, "no new members are placed there"},
		{"POST", "/v1/nodes/{name}/uncordon", Write, true, (*Server).uncordon, "members are placed there again; ends a drain"},
		{"POST", "/v1/nodes/{name}/forget", Admin, true, (*Server).forgetNode, `gives a machine up; body {"confirm": "NAME"}`},
		{"POST", "/v1/nodes/{name}/unforget", Admin, true, (*Server).unforgetNode, "takes it back"},
		{"POST", "/v1/nodes/{name}/confirm-move", Admin, true, (*Server).confirmMove, `lets a node run its members at a new address; body {"to": "ADDRESS"}`},
		{"POST", "/v1/nodes/{name}/evict", Admin, true, (*Server).evictNode, `bars a node at once; body {"confirm": "NAME"}`},
		{"POST", "/v1/nodes/{name}/drain", Write, true, (*Server).drain, "stops its members, within each set's budget"},
		{"POST", "/v1/nodes/{name}/labels", Write, true, (*Server).labelNode, `sets and removes labels; body {"set": {"rack": "r1"}, "remove": ["disk"]}`},
		{"POST", "/v1/nodes/{name}/leave", Admin, true, (*Server).leave, "takes the node out of the cluster for good"},
		{"POST", "/v1/nodes/{name}/upgrade-keeper", Enter, false, (*Server).upgradeKeeper, "has its keeper become the binary on disk"},

		{"POST", renewalPath, NodeOnly, false, (*Server).renew, ""},
		{"POST", "/v1/internal/heartbeat", NodeOnly, true, (*Server).heartbeat, ""},
		{"POST", "/v1/internal/report", NodeOnly, true, (*Server).report, ""},
		{"POST", "/v1/internal/register", NodeOnly, true, (*Server).register, ""},
		{"POST", "/v1/internal/stopping", Admin, true, (*Server).stopping, ""},
		{"GET", "/v1/internal/seed", NodeOnly, true, (*Server).seed, ""},
		{"GET", "/v1/internal/gossip-keys", NodeOnly, false, (*Server).gossipKeys, ""},
		{"POST", "/v1/internal/rotation", NodeOnly, false, (*Server).rotationStep, ""},
		{"GET", "/v1/internal/admission", NodeOnly, false, (*Server).admission, ""},
		{"GET", "/v1/internal/leases", NodeOnly, true, (*Server).leases, ""},
		{"GET", "/v1/internal/logs", NodeOnly, false, (*Server).nodeLogs, ""},
		{"POST", "/v1/internal/exec", NodeOnly, false, (*Server).nodeExec, ""},
		{"GET", "/v1/internal/usage", NodeOnly, false, (*Server).nodeUsage, ""},
		{"GET", "/v1/internal/stats", NodeOnly, false, (*Server).nodeStats, ""},
		{"GET", "/v1/internal/probes", NodeOnly, false, (*Server).nodeProbes, ""},
		{"POST", "/v1/internal/may-stop", NodeOnly, false, (*Server).nodeMayStop, ""},
		{"POST", "/v1/internal/missing-files", NodeOnly, false, (*Server).nodeMissingFiles, ""},
		{"GET", "/v1/internal/trouble", NodeOnly, false, (*Server).nodeTrouble, ""},
		{"GET", "/v1/internal/keeper", NodeOnly, false, (*Server).nodeKeeper, ""},
		{"POST", "/v1/internal/upgrade-keeper", NodeOnly, false, (*Server).nodeUpgradeKeeper, ""},
	}
	for _, k := range kinds() {
		path, place := "/v1/"+string(k.resource), ""
		routes = append(routes, Route{"GET", path, Read, false, k.list, "all " + string(k.resource) + place})
		if k.resource.Namespaced() {
			path, place = ns+"/"+string(k.resource), " of a namespace"
			routes = append(routes, Route{"GET", path, Read, false, k.list, "all " + string(k.resource) + place})
		}
		routes = append(routes, Route{"GET", path + "/{name}", Read, false, k.get, "one " + k.word})
		if k.explain != nil {
			routes = append(routes, Route{"GET", path + "/{name}/explain", Read, false, k.explainObject, "why the " + k.word + " is as it is"})
		}
	}
	return routes
}

func (s *Server) mux() *http.ServeMux {
	mux := http.NewServeMux()
	for _, rt := range Routes() {
		mux.Handle(rt.Method+" "+rt.Pattern, s.serve(rt))
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		s.fail(w, r, spec.Errorf(spec.CodeNotFound, "there is nothing at %s %s", r.Method, r.URL.Path))
	})
	return mux
}

// serve puts the rules of a route before its handler.
func (s *Server) serve(rt Route) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r, end, err := s.admit(r, rt)
		if err != nil {
			if err.Code == spec.CodeNoLeader {
				w.Header().Set("Connection", "close") // the next one may show a certificate of the new CA
			}
			s.fail(w, r, err)
			return
		}
		defer end()
		defer trailAccessEnded(w, r)
		if shown := peerCert(r); shown != nil && pki.Due(shown, shown.Subject.CommonName, s.o.Now()) {
			w.Header().Set("Connection", "close") // the next one will show the certificate that is renewed
		}
		if err := checkBody(r); err != nil {
			s.fail(w, r, err)
			return
		}
		if rt.Access != NodeOnly && rt.Access != Open {
			if err := checkQuery(w, r); err != nil {
				s.fail(w, r, err)
				return
			}
		}
		if rt.Method != http.MethodGet && !rt.Leader && flag(r, "dryRun") { // it acts on this node, not through the log
			s.fail(w, r, spec.Errorf(spec.CodeInvalid, "%s %s has no dry run; nothing was done", rt.Method, rt.Pattern))
			return
		}
		consistent := flag(r, "consistent") && rt.Method == http.MethodGet && (rt.Access == Read || rt.Access == Admin)
		// After a restart this node's View may be as old as its last shutdown, so the leader answers.
		behind := rt.readsView() && r.Header.Get(api.HeaderForwarded) == "" && s.behind()
		if rt.Leader || consistent || behind {
			if rs := s.o.Cluster.Lead(); !rs.Leading {
				if rt.Access == NodeOnly {
					s.fail(w, r, s.notLeaderError(r, rs))
					return
				}
				if err := s.forward(w, r, rs); err != nil {
					s.fail(w, r, err)
				}
				return
			}
		}
		if consistent {
			if err := s.readBarrier(r); err != nil {
				s.fail(w, r, err)
				return
			}
		}
		if err := rt.Handler(s, w, r); err != nil {
			s.fail(w, r, err)
		}
	})
}

// readsView reports whether a route shows replicated state, as opposed to facts that only this node has.
func (rt Route) readsView() bool {
	switch rt.Pattern {
	case "/v1/version", "/v1/whoami", "/v1/cluster", "/v1/metrics":
		return false
	}
	return rt.Method == http.MethodGet && rt.Access == Read && !strings.HasSuffix(rt.Pattern, "/logs")
}

// behind reports whether this node has not caught up since its start and knows a leader to ask instead.
func (s *Server) behind() bool {
	rs := s.o.Cluster.Lead()
	return rs.Behind && rs.Leader != "" && rs.LeaderAPI != ""
}

// readBarrier makes sure that this node leads and has applied all that was
// committed when the request came in.
func (s *Server) readBarrier(r *http.Request) error {
	if err := s.o.Store.Barrier(r.Context()); err != nil {
		return err
	}
	return s.o.Store.Verify(r.Context())
}

// wrap counts requests, and bounds paths and bodies.
func (s *Server) wrap(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.counts.requests.Add(1)
		if err := checkPath(r.URL.Path); err != nil { // before the mux, which would redirect to another form of it
			s.fail(w, r, err)
			return
		}
		most := int64(maxBody)
		switch r.URL.Path {
		case "/v1/cluster/restore":
			most = maxRestoreBody
		case client.ApplyPath:
			most = client.MaxApplyBytes
		}
		r.Body = http.MaxBytesReader(w, newTimedBody(w, r.Body), most)
		h.ServeHTTP(w, r)
	})
}

// flag reads a boolean of the query.
func flag(r *http.Request, name string) bool {
	if r.URL.RawQuery == "" {
		return false
	}
	value := r.URL.Query().Get(name)
	return value == "1" || value == "true"
}

func setIndex(w http.ResponseWriter, v *state.View) {
	w.Header().Set(api.HeaderIndex, strconv.FormatUint(v.Index, 10))
}
