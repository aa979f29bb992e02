package server_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/core/explain"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
	"supd/supervisor/test/waittest"
)

// putFront stores the service front, which has a node port.
func putFront(n *servertest.Node, port spec.Port, selector map[string]string) {
	port.NodePort = 30001
	n.PutService("front", spec.ServiceSpec{Selector: selector, Ports: []spec.Port{port}})
}

func TestWatchReportsTheNewTargetsOfAService(t *testing.T) {
	t.Parallel()
	n := servertest.Protected()
	putFront(n, spec.Port{Name: "http", Port: 80}, map[string]string{spec.SelectSet: "web"})
	c, _ := serve(t, n)
	w, err := c.Watch(waittest.Context(t), client.Services, "front", 0, client.ReadOptions{Namespace: spec.DefaultNS})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	readUntil(t, w, ofType(client.WatchBookmark))

	n.Sicken(spec.DefaultNS, "web-1", "no answer")
	events := readUntil(t, w, ofType(client.WatchModified))
	var s spec.Service
	if err := json.Unmarshal(events[len(events)-1].Object, &s); err != nil {
		t.Fatal(err)
	}
	if got, want := fmt.Sprint(explain.Targets(s.Status)), "[web-0 on node-1 web-2 on node-3]"; got != want {
		t.Errorf("got the targets %s, want %s", got, want)
	}
}

func TestProblemsOfServices(t *testing.T) {
	t.Parallel()
	http, all := spec.Port{Name: "http", Port: 80}, map[string]string{spec.SelectSet: "web"}
	withRole := func(role string) map[string]string {
		return map[string]string{spec.SelectSet: "web", spec.SelectRole: role}
	}
	changeNode := func(n *servertest.Node, change func(*state.Node)) {
		node := *n.View().Node("node-1")
		change(&node)
		n.Do(&state.RegisterNode{Node: node})
	}

	for name, c := range map[string]struct {
		do   func(*servertest.Node)
		want string
	}{
		"a working service": {func(*servertest.Node) {}, ""},
		"a missing set": {
			func(n *servertest.Node) { putFront(n, http, map[string]string{spec.SelectSet: "gone"}) },
			"NothingSelected: the service selects no existing statefulset",
		},
		"a role that no member has": {
			func(n *servertest.Node) { putFront(n, http, withRole("master")) },
			"NothingSelected: no ready member has the role master",
		},
		"a member that is not ready": {
			func(n *servertest.Node) {
				putFront(n, http, map[string]string{spec.SelectMember: "web-1"})
				n.Sicken(spec.DefaultNS, "web-1", "no answer")
			},
			"",
		},
		"a set without a primary": {
			func(n *servertest.Node) {
				set := servertest.Replicated()
				set.Metadata.Name = "new"
				n.Put(set)
				putFront(n, http, map[string]string{spec.SelectSet: "new", spec.SelectRole: spec.RolePrimary})
			},
			"",
		},
		"a port that members on their node's address do not declare": {
			func(n *servertest.Node) {
				set := servertest.Web(1)
				set.Metadata.Name, set.Spec.Network.Mode = "plain", spec.NetworkNode
				n.Put(set)
				n.Settle()
				putFront(n, spec.Port{Name: "ssh", Port: 22}, map[string]string{spec.SelectSet: "plain"})
			},
			"NoTargetPort: port ssh cannot be forwarded, because member plain-0 declares no port with that name or with the number 22",
		},
		"a holder without root": {
			func(n *servertest.Node) { changeNode(n, func(node *state.Node) { node.Root = false }) },
			"CannotForward: forwarding connections requires root, but supd on node node-1 runs as another user",
		},
		"a holder with an IPv6 address": {
			func(n *servertest.Node) { changeNode(n, func(node *state.Node) { node.HostIP = "2001:db8::1" }) },
			"CannotForward: node node-1 has the host_ip 2001:db8::1, but services support only IPv4",
		},
		"an undeleted service whose node port was taken": {
			func(n *servertest.Node) {
				putFront(n, http, all)
				n.Do(&state.DeleteService{Namespace: spec.DefaultNS, Name: "front", Retention: state.Retention{Keep: spec.Duration(time.Hour)}})
				n.PutService("other", spec.ServiceSpec{Selector: all, Ports: []spec.Port{{Name: "http", Port: 80, NodePort: 30001}}})
				n.Do(&state.Undelete{Kind: spec.KindService, Namespace: spec.DefaultNS, Name: "front"})
			},
			"NotOpened: its address or node ports were unavailable when it was restored",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := servertest.Forwarded()
			c.do(n)

			var got []string
			rd := explain.Reading{View: n.View(), Now: n.Now(), Report: n.Status(), Known: n.Known(nil, n.Now())}
			for _, p := range explain.Problems(rd, explain.Scope{}, nil).Items {
				if p.Object.Kind == client.RefService {
					got = append(got, p.Reason+": "+p.Message)
				}
			}
			if strings.Join(got, "\n") != c.want {
				t.Errorf("got the problems %q, want %q", got, c.want)
			}
			if others := explain.Problems(rd, explain.Scope{Namespaces: []string{"shop"}, Limited: true}, nil).Items; len(others) > 0 {
				t.Errorf("another namespace sees %v, want no problems", others)
			}
		})
	}
}
