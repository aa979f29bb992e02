package server_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/core/known"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// healthyCluster returns a cluster of three nodes with one member each. All have been healthy for a minute.
func healthyCluster() *servertest.Node {
	n := servertest.New("node-1")
	n.Form(3)
	n.Put(servertest.Web(3))
	n.Settle()
	n.Advance(time.Minute)
	return n
}

func ago(n *servertest.Node, d time.Duration) time.Time { return n.Now().Add(-d) }

// When the log's information about members, nodes and sets may be outdated, no read reports them as healthy. Member web-I
// runs on node-(I+1), and the requests go to node-1.
func TestUnconfirmedIsNotHealthy(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		about   string
		known   func(n *servertest.Node) known.Facts
		members string // phase and health of each, with the reason
		nodes   string
		ready   int
		word    string // the status of condition Available
		rule    string // the start of the rule in the explanation of web-2
		warns   bool
	}{
		{
			"the leader and all nodes respond", func(n *servertest.Node) known.Facts { return known.Facts{Confirmed: ago(n, time.Second)} },
			"Running/true/ Running/true/ Running/true/", "Ready Ready Ready", 3, "True", "the actual state matches the desired state", false,
		},
		{
			"the leader changes, and a keeper restarts", func(n *servertest.Node) known.Facts {
				return known.Facts{Confirmed: ago(n, 3*time.Second), Doubts: []client.Doubt{{Node: "node-3", Reason: spec.ReasonKeeperDown, Since: ago(n, 2*time.Second)}}}
			},
			"Running/true/ Running/true/ Running/true/", "Ready Ready Ready", 3, "True", "the actual state matches the desired state", false,
		},
		{
			"the keeper of node-3 is down", func(n *servertest.Node) known.Facts {
				return known.Facts{Doubts: []client.Doubt{{Node: "node-3", Reason: spec.ReasonKeeperDown, Since: ago(n, time.Minute)}}}
			},
			"Running/true/ Running/true/ Unknown/false/KeeperDown", "Ready Ready Ready", 2, "Unknown", "KeeperDown: supd-keeper starts", false,
		},
		{
			"supd on node-3 is back, and has not reported its members", func(n *servertest.Node) known.Facts {
				return known.Facts{Doubts: []client.Doubt{{Node: "node-3", Reason: spec.ReasonNotReported, Since: ago(n, 10*time.Second)}}}
			},
			"Running/true/ Running/true/ Unknown/false/NotReported", "Ready Ready Ready", 2, "Unknown", "after supd starts on a node", false,
		},
		{
			"node-3 left for a restart and is not back", func(n *servertest.Node) known.Facts {
				return known.Facts{Doubts: []client.Doubt{{Node: "node-3", Reason: spec.ReasonNodeSilent, Since: ago(n, 8*time.Second)}}}
			},
			"Running/true/ Running/true/ Unknown/false/NodeSilent", "Ready Ready Unknown", 2, "Unknown", "the member's node is not responding, so the member's status is unknown", false,
		},
		{
			"no quorum, and the fence has stopped the local member", func(n *servertest.Node) known.Facts {
				m := n.View().Member("default", "web", 0)
				return known.Facts{Confirmed: ago(n, time.Minute), Own: map[string]state.Observation{
					"default/web-0": {Epoch: m.Epoch, Phase: spec.MemberStopped, Reason: "LeaseEnded", Message: "the node's lease was not renewed in time"},
				}}
			},
			"Stopped/false/LeaseEnded Unknown/false/NoLeader Unknown/false/NoLeader", "Unknown Unknown Unknown", 0, "Unknown", "without a leader, the state of other nodes is unknown", true,
		},
		{
			"no quorum, and the local keeper is down", func(n *servertest.Node) known.Facts { return known.Facts{Confirmed: ago(n, time.Minute)} },
			"Unknown/false/NoLeader Unknown/false/NoLeader Unknown/false/NoLeader", "Unknown Unknown Unknown", 0, "Unknown", "without a leader, the state of other nodes is unknown", true,
		},
	} {
		t.Run(c.about, func(t *testing.T) {
			t.Parallel()
			n := healthyCluster()
			n.SetKnown(c.known(n))
			api, hs := serve(t, n)
			members, _, err := client.List[spec.Member](t.Context(), api, client.Members, client.ReadOptions{})
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, m := range members {
				st := m.Status
				got = append(got, fmt.Sprintf("%s/%t/%s", st.Phase, st.Healthy, st.Reason))
				if unknown := st.Phase == spec.MemberUnknown; unknown != (st.Unconfirmed != nil) || (unknown && (st.Ready || st.Available || st.Processes[0].Ready)) {
					t.Errorf("%s has the status %+v, want it unconfirmed and not ready exactly if its phase is Unknown", m.Metadata.Name, st)
				}
			}
			if strings.Join(got, " ") != c.members {
				t.Errorf("members are %s, want %s", got, c.members)
			}
			nodes, _, err := client.List[spec.Node](t.Context(), api, client.Nodes, client.ReadOptions{})
			if err != nil {
				t.Fatal(err)
			}
			got = nil
			for _, n := range nodes {
				got = append(got, n.Status.State)
			}
			if strings.Join(got, " ") != c.nodes {
				t.Errorf("nodes are %s, want %s", got, c.nodes)
			}
			set, _, err := client.Get[spec.StatefulSet](t.Context(), api, client.StatefulSets, "default", "web", client.ReadOptions{})
			if err != nil {
				t.Fatal(err)
			}
			if st := set.Status; st.ReadyReplicas != c.ready || st.AvailableReplicas != c.ready || st.Conditions[0].Status != c.word {
				t.Errorf("the set has %d ready, %d available, %+v; want %d and %s", st.ReadyReplicas, st.AvailableReplicas, st.Conditions[0], c.ready, c.word)
			}
			for _, of := range []struct {
				kind client.Resource
				name string
			}{{client.Members, "web-2"}, {client.StatefulSets, "web"}} {
				x, err := api.Explain(t.Context(), of.kind, "default", of.name)
				if err != nil || !strings.HasPrefix(x.Rule, c.rule) || (c.word != "True" && x.Command == "") {
					t.Errorf("explain %s: %+v, %v; want the rule %q and a command", of.name, x, err, c.rule)
				}
				if recover := strings.Contains(strings.Join(x.Details, " "), "supd recover"); recover != c.warns {
					t.Errorf("explain %s mentions supd recover: got %t, want %t", of.name, recover, c.warns)
				}
			}
			resp, _ := httpGet(t, hs.URL+"/v1/members")
			if warning := resp.Header.Get(client.HeaderWarning); (warning != "") != c.warns {
				t.Errorf("got the warning %q, want a warning: %t", warning, c.warns)
			}
			_, metrics := httpGet(t, hs.URL+"/metrics")
			unknown := strings.Count(c.members, "Unknown/")
			if want := fmt.Sprintf("supd_members{phase=\"Unknown\"} %d\n", unknown); !strings.Contains(string(metrics), want) {
				t.Errorf("metrics lack %q", want)
			}
		})
	}
}

// A scale-down is refused while a member is unconfirmed. The refusal names the member, the cause, the time and the override.
func TestNoScaleDownWhileUnconfirmed(t *testing.T) {
	t.Parallel()
	n := healthyCluster()
	n.SetKnown(known.Facts{Doubts: []client.Doubt{{Node: "node-2", Reason: spec.ReasonKeeperDown, Since: ago(n, time.Second)}}})
	api, _ := serve(t, n)
	two := 2
	_, _, err := api.Scale(t.Context(), "default", "web", client.ScaleRequest{Replicas: &two}, client.WriteOptions{})
	e := asSpec(t, err)
	for _, want := range []string{"web-1: the keeper on node node-2 has not responded since 03:05:04", "supctl scale web --replicas 2 --accept-unhealthy web-1"} {
		if e.Code != spec.CodeRefused || !strings.Contains(e.Message, want) {
			t.Errorf("scale = %v, want it refused with %q", e, want)
		}
	}
	if _, _, err := api.PutStatefulSet(t.Context(), servertest.Web(2), client.WriteOptions{}); asSpec(t, err).Code != spec.CodeRefused {
		t.Errorf("apply with fewer replicas = %v, want a refusal", err)
	}
	if _, _, err := api.Scale(t.Context(), "default", "web", client.ScaleRequest{Replicas: &two, AcceptUnhealthy: []string{"web-1"}}, client.WriteOptions{}); err != nil {
		t.Errorf("with the member accepted: got %v, want no error", err)
	}
}

// The bookmarks of a watch report when its data may be outdated, and when it is confirmed again.
func TestWatchReportsUnconfirmedData(t *testing.T) {
	t.Parallel()
	n := healthyCluster()
	api, _ := serve(t, n)
	w, err := api.Watch(t.Context(), client.Members, "", 0, client.ReadOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	bookmark := func(old bool) {
		t.Helper()
		for {
			ev, err := w.Next()
			if err != nil {
				t.Fatal(err)
			}
			if ev.Type == client.WatchBookmark {
				if (ev.Unconfirmed != nil) != old {
					t.Errorf("the bookmark has %+v, want unconfirmed: %t", ev.Unconfirmed, old)
				}
				return
			}
		}
	}
	bookmark(false)
	n.SetKnown(known.Facts{Confirmed: ago(n, time.Minute)})
	bookmark(true)
	n.SetKnown(known.Facts{})
	bookmark(false)
}
