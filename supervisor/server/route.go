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

type handlerFunc = func(*Server, http.ResponseWriter, *http.Request) error

// Route is one endpoint of the API.
type Route struct {
	Method, Pattern string
	Access          Access
	// Leader is true if the leader handles the request. Other nodes forward it once, unless it is NodeOnly.
	Leader  bool
	Handler handlerFunc
	// Does describes the route for the manual. It is "" for routes between nodes.
	Does string
}

// Routes returns the whole API. The mux and the OpenAPI description (see routeShapes) are built from it.
func Routes() []Route {
	const ns = "/v1/namespaces/{ns}"
	routes := []Route{
		{"GET", "/healthz", Open, false, (*Server).healthz, "returns 200 while the daemon is running"},
		{"GET", "/readyz", Open, false, (*Server).readyz, "returns 200 if the node has a leader, has caught up and reports no fault"},
		{"GET", "/metrics", Open, false, (*Server).metrics, "returns the [metrics](metrics.md) that contain no object names"},
		{"GET", "/v1/metrics", Read, false, (*Server).namedMetrics, "returns all of this node's [metrics](metrics.md) in Prometheus format"},
		{
			"GET", "/v1/prometheus/targets", Read, false, (*Server).prometheusTargets,
			"lists the members to scrape, for `http_sd_configs`. Query parameter: `port` (default `metrics`)",
		},
		{"GET", "/v1/stats", Read, false, (*Server).stats, "returns the current CPU, memory and disk usage of nodes, members and volumes"},
		{"GET", ns + "/stats", Read, false, (*Server).stats, "returns the same usage data, limited to the members and volumes of one namespace"},
		{"GET", "/v1/version", Read, false, (*Server).version, "returns the daemon's version and node name"},
		{"GET", "/v1/goroutines", Admin, false, (*Server).goroutines, "returns the stacks of the daemon's goroutines, as text"},
		{"GET", "/v1/whoami", Read, false, (*Server).whoami, "returns the caller's identity and permissions"},
		{"GET", client.CAPath, Read, false, (*Server).caCertificate, "returns the cluster's CA certificate"},
		{"GET", openAPIPath, Read, false, (*Server).openAPI, "returns the [OpenAPI description](../guides/use-api.md#the-openapi-description) of this API"},
		{"GET", "/v1/cluster", Read, false, (*Server).cluster, "returns the cluster status: leader, voters, nodes and their faults"},
		{"GET", "/v1/cluster/addresses", Read, false, (*Server).nodeAddresses, "lists each node's API, Raft and gossip addresses"},
		{"GET", "/v1/cluster/snapshot", Admin, false, (*Server).saveSnapshot, "downloads a snapshot of the cluster state"},
		{"POST", "/v1/cluster/restore", Admin, true, (*Server).restoreSnapshot, "restores the desired state from a snapshot file"},
		{"PUT", "/v1/cluster/address-pool", Admin, true, (*Server).setAddressPool, "reserves address ranges for members. Body fields: `ipv4`, `ipv6`"},
		{"DELETE", "/v1/cluster/address-pool", Admin, true, (*Server).removeAddressPool, "removes an unused address pool"},
		{"PUT", "/v1/cluster/images", Admin, true, (*Server).setImageMode, `sets the [image mode](../guides/pull-images.md) of new sets, with body {"mode": "Pull"}`},
		{"POST", "/v1/cluster/freeze", Admin, true, (*Server).freeze, "freezes the cluster, so that no members are started, stopped or moved"},
		{"POST", "/v1/cluster/unfreeze", Admin, true, (*Server).unfreeze, "unfreezes the cluster"},
		{"POST", "/v1/cluster/transfer-leader", Admin, true, (*Server).transferLeader, `transfers leadership, with body {"node": "n2"}`},
		{"POST", "/v1/cluster/rotate-gossip-key", Admin, true, (*Server).rotateGossipKey, "rotates the gossip key"},
		{
			"GET", "/v1/cluster/ca", Admin, true, needRotator((*Server).caStatus),
			"returns the CA certificate, its fingerprint (pin) and the progress of any rotation",
		},
		{
			"POST", "/v1/cluster/rotate-ca", Admin, true, needRotator((*Server).rotateCA),
			`starts or resumes a CA rotation, with body {"from": "PIN"}. PIN is the current CA's pin. To set a new bootstrap secret, add the field "secret"`,
		},
		{"POST", "/v1/cluster/init", Admin, false, needMembership((*Server).initCluster), "forms a single-node cluster (Unix socket only)"},
		{"GET", "/v1/cluster/join-tokens", Admin, false, (*Server).listJoinTokens, "lists the join tokens, without their secrets"},
		{
			"POST", "/v1/cluster/join-tokens", Admin, true, needMembership((*Server).newJoinToken),
			`creates a join token, with body {"uses": 1, "expires": "1h", "worker": false}`,
		},
		{"DELETE", "/v1/cluster/join-tokens/{id}", Admin, true, (*Server).revokeJoinToken, "revokes a join token"},
		{"POST", "/v1/join", Open, true, needMembership((*Server).joinNode), "admits a new node that presents a join token"},

		{"GET", "/v1/problems", Read, false, (*Server).problems, "lists [failures and pending work](../guides/status.md#problems), one entry per cause"},
		{"GET", ns + "/problems", Read, false, (*Server).problems, "lists the problems that affect a namespace"},
		{
			"GET", ns + "/statefulsets/{name}/plan", Read, false, (*Server).planSetAction,
			"[previews an action](problems.md#plans) on a set. Query parameter: `action` (restart, undo, scale, pause or resume)",
		},
		{
			"GET", ns + "/members/{name}/plan", Read, false, (*Server).planMemberAction,
			"previews an action on a member. Query parameter: `action` (restart or delete)",
		},
		{
			"GET", "/v1/nodes/{name}/plan", Read, false, (*Server).planNodeAction,
			"previews an action on a node. Query parameter: `action` (drain, cordon or uncordon)",
		},
		{
			"GET", ns + "/members/{name}/starts", Read, false, (*Server).listStarts,
			"lists a member's runs, with the start time, node, revision and exit reason of each",
		},

		{"GET", "/v1/accounts", Admin, false, (*Server).listAccounts, "lists the accounts"},
		{"GET", "/v1/accounts/{name}", Admin, false, (*Server).getAccount, "returns one account"},
		{
			"PUT", "/v1/accounts/{name}", Admin, true, (*Server).createAccount,
			`creates an account, with body {"role": "viewer", "namespaces": ["web"], "expiresIn": "24h"}`,
		},
		{"DELETE", "/v1/accounts/{name}", Admin, true, (*Server).revokeAccount, "revokes an account"},

		{"PUT", "/v1/namespaces/{name}", Admin, true, (*Server).putNamespace, "creates or updates the rules of a namespace from the definition in the body"},
		{"DELETE", "/v1/namespaces/{name}", Admin, true, (*Server).deleteNamespace, "deletes the rules of a namespace that has no sets"},
		{
			"POST", "/v1/cluster/restrict", Admin, true, (*Server).restrict,
			"enforces the default rules for accounts that are limited to specific namespaces. A namespace's own rules take precedence",
		},
		{
			"POST", "/v1/cluster/unrestrict", Admin, true, (*Server).unrestrict,
			"stops enforcing the default rules, so any operator can run anything in a namespace that has no rules of its own",
		},

		{
			"POST", client.ApplyPath, Write, true, (*Server).apply,
			"creates or updates [multiple objects](#apply-many-objects). " +
				"Each object requires the same permissions as its own route",
		},
		{"PUT", ns + "/statefulsets/{name}", Write, true, (*Server).putSet, "creates or updates a set from the definition in the body"},
		{"DELETE", ns + "/statefulsets/{name}", Write, true, (*Server).deleteSet, "deletes a set"},
		{"GET", ns + "/deleted", Read, false, (*Server).listDeleted, "lists the deleted objects that can be restored"},
		{"POST", ns + "/undelete", Write, true, (*Server).undelete, `restores a deleted object, with body {"kind": "StatefulSet", "name": "web"}`},
		{"GET", ns + "/statefulsets/{name}/scale", Read, false, (*Server).getScale, "returns the current, ready and desired replica counts"},
		{"PUT", ns + "/statefulsets/{name}/scale", Write, true, (*Server).scaleSet, `scales a set, with body {"replicas": 3}`},
		{
			"POST", ns + "/statefulsets/{name}/restart", Write, true, (*Server).restartSet,
			`restarts members in order, with body {"ordinals": [2]}, or {} for all members`,
		},
		{
			"POST", ns + "/statefulsets/{name}/confirm-members", Write, true, (*Server).confirmMembers,
			"confirms that the program's own list of members matches the set, in place of leave hooks that have not succeeded",
		},
		{
			"POST", ns + "/statefulsets/{name}/reload", Write, true, (*Server).reloadSet,
			"runs the onReload hooks and loads the database's configuration, member by member",
		},
		{
			"POST", ns + "/statefulsets/{name}/stop", Write, true, (*Server).stopSet,
			"stops all members and keeps them stopped. Query parameter: `acceptUnhealthy`",
		},
		{"POST", ns + "/statefulsets/{name}/start", Write, true, (*Server).startSet, "starts a stopped set"},
		{
			"POST", ns + "/statefulsets/{name}/snapshot", Write, true, (*Server).snapshotVolumes,
			`takes a [snapshot](../guides/snapshots.md) of a stopped set's volumes, with body {"snapshot": "NAME", "copy": false}`,
		},
		{
			"POST", ns + "/statefulsets/{name}/restore", Write, true, (*Server).restoreVolumes,
			`restores a stopped set's volumes, with body {"snapshot": "NAME", "copy": false, "confirm": "SET"}`,
		},
		{"POST", ns + "/statefulsets/{name}/cancel-snapshot", Write, true, cancelSetCopy(spec.OperationSnapshot), "cancels the snapshot that is in progress"},
		{"POST", ns + "/statefulsets/{name}/cancel-restore", Write, true, cancelSetCopy(spec.OperationRestore), "cancels the restore that is in progress"},
		{"POST", ns + "/statefulsets/{name}/backup", Write, true, (*Server).requestBackup, `runs one of the set's backups now, with body {"name": "nightly"}`},
		{
			"POST", ns + "/statefulsets/{name}/upgrade-database", Write, true, (*Server).upgradeDatabase,
			"records the next phase of a [major upgrade](../guides/upgrade-database.md). `supctl upgrade-database` performs the work between the phases",
		},
		{
			"POST", ns + "/statefulsets/{name}/switchover", Write, true, (*Server).switchOver,
			`stops the primary cleanly and promotes a replica, optionally with body {"to": "db-1"}`,
		},
		{
			"POST", ns + "/statefulsets/{name}/failover", Write, true, (*Server).failOver,
			`replaces a failed primary. To force this, use body {"to": "db-1", "acceptDataLoss": true, "confirm": "db"}`,
		},
		{
			"POST", ns + "/statefulsets/{name}/labels", Write, true, (*Server).labelSet,
			`sets and removes labels, with body {"set": {"tier": "db"}, "remove": ["team"]}`,
		},
		{
			"POST", ns + "/statefulsets/{name}/plan", Write, true, (*Server).previewSet,
			`previews applying a definition, with body {"statefulSet": ..., "programs": [...]}`,
		},
		{"GET", ns + "/statefulsets/{name}/rollout", Read, false, (*Server).getRollout, "returns the rollout status and the set's revisions"},
		{"POST", ns + "/statefulsets/{name}/rollout/pause", Write, true, (*Server).pauseRollout, "pauses the rollout"},
		{"POST", ns + "/statefulsets/{name}/rollout/resume", Write, true, (*Server).resumeRollout, "resumes the rollout"},
		{
			"POST", ns + "/statefulsets/{name}/rollout/undo", Write, true, (*Server).undoRollout,
			`rolls back, with body {"toRevision": 3}, or {} for the previous revision`,
		},

		{"DELETE", ns + "/members/{name}", Write, true, (*Server).deleteMember, "stops a member, which is then recreated from the desired state"},
		{"POST", ns + "/members/{name}/stop", Write, true, (*Server).stopMember, "stops a member and keeps it stopped. Query parameter: `acceptUnhealthy`"},
		{"POST", ns + "/members/{name}/start", Write, true, (*Server).startMember, "starts a stopped member"},
		{"POST", ns + "/members/{name}/restart", Write, true, (*Server).restartMember, "restarts one member, respecting `maxUnavailable` and `mayStop`"},
		{
			"POST", ns + "/members/{name}/reload", Enter, false, (*Server).reloadMember,
			"runs the `onReload` hook of a member's main process. Send it to the member's node (used by `systemctl reload` after an import)",
		},
		{
			"POST", movePath, Write, true, (*Server).moveMember,
			`moves a member and its volumes, with body {"to": "n5", "bwLimit": 1048576, "maxDowntime": "10m"}. All fields are optional. Requires access to all namespaces`,
		},
		{
			"POST", ns + "/members/{name}/rebuild", Write, true, (*Server).rebuildMember,
			`restarts a member with empty volumes, with body {"confirm": "NAME"}. The optional field "to" selects the node, and requires access to all namespaces`,
		},
		{"POST", ns + "/members/{name}/cancel-move", Write, true, (*Server).cancelMove, "cancels a member's move or rebuild"},
		{
			"POST", moveVolumePath, Write, true, (*Server).moveVolume,
			"moves a member's retained volumes, with the same body as the move of a member. Requires access to all namespaces",
		},
		{"POST", cancelVolumeMovePath, Write, true, (*Server).cancelVolumeMove, "cancels a move of retained volumes. Requires access to all namespaces"},
		{
			"GET", ns + "/members/{name}/logs", Read, false, (*Server).logs,
			"returns a member's log. Query parameters: `process`, `previous`, `follow`, `tail`, `since`, `sinceTime`, `timestamps`, `redacted`",
		},
		{"POST", ns + "/members/{name}/exec", Enter, false, (*Server).exec, "runs a command in a member (used by `supctl exec`)"},

		{"POST", ns + "/volumes/{name}/release", Write, true, (*Server).releaseVolume, "moves a volume directory that no member uses to the trash"},
		{"POST", ns + "/volumes/{name}/undo-release", Write, true, (*Server).undoRelease, "restores a released volume directory from the trash"},
		{
			"POST", ns + "/volumes/{name}/release-snapshot", Write, true, (*Server).releaseSnapshot,
			"releases all volumes of the snapshot that this volume belongs to, or none",
		},
		{
			"POST", ns + "/volumes/{name}/undo-release-snapshot", Write, true, (*Server).undoSnapshotRelease,
			"restores all volumes of that snapshot from the trash, or none",
		},
		{
			"POST", ns + "/volumes/{name}/adopt", Write, true, (*Server).adoptVolume,
			"reattaches a Found, Abandoned or older Retained volume directory to its member",
		},
		{"POST", ns + "/volumes/{name}/abandon", Write, true, (*Server).abandonVolume, `abandons a volume, with body {"confirm": "NAME"}`},

		{"PUT", ns + "/services/{name}", Write, true, (*Server).putService, "creates or updates a service from the definition in the body"},
		{"DELETE", ns + "/services/{name}", Write, true, (*Server).deleteService, "deletes a service"},
		{"PUT", ns + "/programs/{name}", Write, true, (*Server).putProgram, "creates or updates a Program from the definition in the body"},
		{"DELETE", ns + "/programs/{name}", Write, true, (*Server).deleteProgram, "deletes a Program"},
		{
			"PUT", ns + "/secrets/{name}", Write, true, (*Server).putSecret,
			`creates a [secret](../guides/secrets.md) or replaces all its values, with body {"data": {"KEY": "BASE64"}}`,
		},
		{
			"POST", ns + "/secrets/{name}/keys", Write, true, (*Server).updateSecret,
			`sets and removes keys of a secret, with body {"set": {"KEY": "BASE64"}, "remove": ["OLD"]}`,
		},
		{"DELETE", ns + "/secrets/{name}", Write, true, (*Server).deleteSecret, "deletes a secret that no set or webhook uses"},
		{"PUT", webhookPath, Admin, true, (*Server).putWebhook, "creates or updates a [webhook](../guides/alerts.md). Requires access to all namespaces"},
		{"DELETE", webhookPath, Admin, true, (*Server).deleteWebhook, "deletes a webhook. Requires access to all namespaces"},
		{"POST", webhookPath + "/test", Admin, true, (*Server).testWebhook, "sends a test message and returns the answer. Requires access to all namespaces"},
		{"GET", "/v1/images", Read, false, (*Server).listImages, "lists the pulled and loaded images of all namespaces"},
		{"GET", ns + "/images", Read, false, (*Server).listImages, "lists the pulled and loaded images in a namespace"},
		{"POST", loadImagesPath, Write, true, (*Server).loadImages, "loads the OCI archive in the body, which has the type `application/x-tar`. Query parameter: `image`"},
		{"DELETE", ns + "/images", Write, true, (*Server).deleteImage, "deletes a loaded image that no set uses. Query parameter: `image`"},
		{"POST", ns + "/statefulsets/{name}/update-images", Write, true, (*Server).updateImages, "resolves a set's image names again, and rolls out any new digest"},
		{"GET", ns + "/tls/ca", Read, true, (*Server).namespaceCA, "returns the CA certificate that [verifies the namespace's members](../guides/tls.md)"},

		{"POST", "/v1/nodes/{name}/cordon", Write, true, (*Server).cordon, "prevents new members from being placed on the node"},
		{"POST", "/v1/nodes/{name}/uncordon", Write, true, (*Server).uncordon, "allows new members on the node again and ends any drain"},
		{"POST", "/v1/nodes/{name}/forget", Admin, true, (*Server).forgetNode, `removes a node whose host is permanently gone, with body {"confirm": "NAME"}`},
		{"POST", "/v1/nodes/{name}/unforget", Admin, true, (*Server).unforgetNode, "restores a forgotten node"},
		{
			"POST", "/v1/nodes/{name}/confirm-move", Admin, true, (*Server).confirmMove,
			`lets a node run its members at a new address, with body {"to": "ADDRESS"}`,
		},
		{
			"POST", "/v1/nodes/{name}/evict", Admin, true, needMembership((*Server).evictNode),
			`bans a node from the cluster immediately, with body {"confirm": "NAME"}`,
		},
		{"POST", "/v1/nodes/{name}/drain", Write, true, (*Server).drain, "stops the node's members, respecting each set's availability budget"},
		{
			"POST", "/v1/nodes/{name}/drain-move", Write, true, (*Server).drainMove,
			"drains the node and moves its members with their volumes. Optional body fields: `bwLimit`, `maxDowntime`",
		},
		{"POST", "/v1/nodes/{name}/labels", Write, true, (*Server).labelNode, `sets and removes labels, with body {"set": {"rack": "r1"}, "remove": ["disk"]}`},
		{"POST", "/v1/nodes/{name}/leave", Admin, true, needMembership((*Server).leave), "permanently removes the node from the cluster"},
		{"POST", "/v1/nodes/{name}/upgrade-keeper", Enter, false, (*Server).upgradeKeeper, "upgrades the node's keeper to the binary on disk"},

		{"POST", renewalPath, NodeOnly, false, (*Server).renew, ""},
		{"POST", "/v1/internal/heartbeat", NodeOnly, true, (*Server).heartbeat, ""},
		{"POST", "/v1/internal/report", NodeOnly, true, (*Server).report, ""},
		{"POST", "/v1/internal/register", NodeOnly, true, (*Server).register, ""},
		{"POST", "/v1/internal/stopping", Admin, true, (*Server).stopping, ""},
		{"GET", "/v1/internal/seed", NodeOnly, true, needMembership((*Server).seed), ""},
		{"GET", "/v1/internal/secret", NodeOnly, true, (*Server).nodeSecret, ""},
		{"POST", "/v1/internal/member-certificate", NodeOnly, true, (*Server).memberCertificate, ""},
		{"GET", "/v1/internal/gossip-keys", NodeOnly, false, needMembership((*Server).gossipKeys), ""},
		{"POST", "/v1/internal/rotation", NodeOnly, false, needRotator((*Server).rotationStep), ""},
		{"GET", "/v1/internal/admission", NodeOnly, false, needMembership((*Server).admission), ""},
		{"GET", "/v1/internal/leases", NodeOnly, true, (*Server).leases, ""},
		{"GET", "/v1/internal/logs", NodeOnly, false, (*Server).nodeLogs, ""},
		{"POST", "/v1/internal/exec", NodeOnly, false, (*Server).nodeExec, ""},
		{"GET", "/v1/internal/usage", NodeOnly, false, (*Server).nodeUsage, ""},
		{"GET", "/v1/internal/stats", NodeOnly, false, (*Server).nodeStats, ""},
		{"GET", "/v1/internal/probes", NodeOnly, false, (*Server).nodeProbes, ""},
		{"POST", "/v1/internal/may-stop", NodeOnly, false, (*Server).nodeMayStop, ""},
		{"POST", "/v1/internal/missing-files", NodeOnly, false, (*Server).nodeMissingFiles, ""},
		{"POST", copyPath, NodeOnly, false, needCopier((*Server).nodeCopy), ""},
		{"POST", "/v1/internal/copy-check", NodeOnly, false, needCopier((*Server).nodeCheckCopy), ""},
		{"GET", "/v1/internal/copy-progress", NodeOnly, false, needCopier((*Server).nodeCopyProgress), ""},
		{"GET", connectionsPath, NodeOnly, false, (*Server).nodeConnections, ""},
		{"GET", imageBlobPath, NodeOnly, false, (*Server).nodeImageBlob, ""},
		{"GET", "/v1/internal/trouble", NodeOnly, false, (*Server).nodeTrouble, ""},
		{"GET", "/v1/internal/keeper", NodeOnly, false, (*Server).nodeKeeper, ""},
		{"POST", "/v1/internal/upgrade-keeper", NodeOnly, false, (*Server).nodeUpgradeKeeper, ""},
	}
	for _, k := range kinds() {
		path := "/v1/" + string(k.resource)
		routes = append(routes, Route{"GET", path, Read, false, k.list, "lists all " + string(k.resource)})
		if k.resource.Namespaced() {
			path = ns + "/" + string(k.resource)
			routes = append(routes, Route{"GET", path, Read, false, k.list, "lists the " + string(k.resource) + " in a namespace"})
		}
		routes = append(routes, Route{"GET", path + "/{name}", Read, false, k.get, "returns one " + k.word})
		if k.explain != nil {
			routes = append(routes, Route{
				"GET", path + "/{name}/explain", Read, false,
				k.explainObject, "explains why the " + k.word + " is in its current state",
			})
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
		s.fail(w, r, withReason(spec.CodeNotFound, api.ReasonUnknownRoute, "unknown API route %s %s", r.Method, r.URL.Path))
	})
	return mux
}

// serve wraps a route's handler with its access checks and forwarding.
func (s *Server) serve(rt Route) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r, end, err := s.admit(r, rt)
		if err != nil {
			if err.Code == spec.CodeNoLeader {
				w.Header().Set("Connection", "close") // the next connection may present a certificate from the new CA
			}
			s.fail(w, r, err)
			return
		}
		defer end()
		defer trailAccessEnded(w, r)
		if shown := peerCert(r); shown != nil && pki.Due(shown, shown.Subject.CommonName, s.opts.HostNow()) {
			w.Header().Set("Connection", "close") // the next connection will present the renewed certificate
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
			s.fail(w, r, spec.Errorf(spec.CodeInvalid, "%s %s does not support a dry run. Nothing was changed", rt.Method, rt.Pattern))
			return
		}

		consistent := flag(r, "consistent") && rt.Method == http.MethodGet && (rt.Access == Read || rt.Access == Admin)
		// After a restart this node's View may be as old as its last shutdown, so the leader responds instead.
		behind := rt.readsView() && r.Header.Get(api.HeaderForwarded) == "" && s.behind()
		if rt.Leader || consistent || behind {
			if rs := s.opts.Cluster.Lead(); !rs.Leading {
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
	case "/v1/version", "/v1/whoami", "/v1/cluster", "/v1/metrics", client.CAPath, openAPIPath:
		return false
	}
	return rt.Method == http.MethodGet && rt.Access == Read && !strings.HasSuffix(rt.Pattern, "/logs")
}

// behind reports whether this node has not caught up since it started, and has a leader to forward to.
func (s *Server) behind() bool {
	rs := s.opts.Cluster.Lead()
	return rs.Behind && rs.Leader != "" && rs.LeaderAPI != ""
}

// readBarrier confirms that this node is the leader and has applied every entry committed before the request arrived.
func (s *Server) readBarrier(r *http.Request) error {
	if err := s.opts.Store.Barrier(r.Context()); err != nil {
		return err
	}
	return s.opts.Store.Verify(r.Context())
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
		if r.Body = newTimedBody(w, r.Body, isImageUpload(r)); !isImageUpload(r) {
			r.Body = http.MaxBytesReader(w, r.Body, most)
		}
		h.ServeHTTP(w, r)
	})
}

// flag reads a boolean query parameter.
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
