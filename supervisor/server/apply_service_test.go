package server_test

import (
	"errors"
	"fmt"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/configs/definition"
	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/server"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// frontManifest returns service front and set app, whose port http has the number 80.
func frontManifest(annotations, service string) string {
	return `apiVersion: v1
kind: Service
metadata: {name: front, annotations: {` + annotations + `}}
spec: {selector: {app: app}, ` + service + `}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: app}
spec:
  selector: {matchLabels: {app: app}}
  template:
    metadata: {labels: {app: app}}
    spec: {containers: [{name: main, image: app, command: [app], ports: [{name: http, containerPort: 80}]}]}
`
}

const (
	loadBalancer = "type: LoadBalancer, ports: [{port: 81, targetPort: http, nodePort: 30080}]"
	openNow      = spec.AnnotationOpen + `: "true"`
)

// closedFront is what release c4f07b1 stores for loadBalancer.
func closedFront() spec.ServiceSpec {
	return spec.ServiceSpec{Selector: map[string]string{spec.SelectSet: "app"}, Ports: []spec.Port{{Name: "p80", Port: 80, Protocol: "TCP"}}}
}

// nativeService returns a service in HCL that selects set app, with more fields of the service and of its port.
func nativeService(name, service, port string) string {
	return fmt.Sprintf("service %q {\nselector = {\"supd/set\" = \"app\"}\n%s\nport \"http\" {\nport = 80\n%s\n}\n}\n", name, service, port)
}

// applyTogether applies definitions in namespace shop in one request. It returns the result, the notes and the warnings
// of the first one as text.
func (g *teams) applyTogether(c *client.Client, text string) (string, error) {
	g.Helper()
	name := "test.hcl"
	if strings.HasPrefix(text, "apiVersion") {
		name = "test.yaml"
	}
	objects, diags := definition.Decode([]definition.Source{{Name: name, Data: []byte(text)}})
	if definition.HasErrors(diags) {
		g.Fatalf("%s: %v", text, diags)
	}

	var req client.ApplyRequest
	for _, o := range objects {
		var it client.ApplyItem
		it.Service, _ = o.(*spec.Service)
		it.StatefulSet, _ = o.(*spec.StatefulSet)
		_, _, m := it.Object()
		m.Namespace = "shop"
		req.Items = append(req.Items, it)
	}
	out, err := c.Apply(g.Context(), req, client.WriteOptions{})
	if err != nil {
		return "", err
	}
	return strings.Join(slices.Concat([]string{out[0].Result}, out[0].Notes, out[0].Warnings), "\n"), nil
}

// reports applies definitions, and checks that the outcome of the first one contains each of the texts.
func (g *teams) reports(c *client.Client, text string, want ...string) string {
	g.Helper()
	got, err := g.applyTogether(c, text)
	g.taken(err)
	for _, part := range want {
		if !strings.Contains(got, part) {
			g.Errorf("got %q, want %q", got, part)
		}
	}
	return got
}

func (g *teams) refuses(c *client.Client, text, want string) {
	g.Helper()
	_, err := g.applyTogether(c, text)
	g.refused(err, want)
}

func (g *teams) changeNodes(change func(*state.Node)) {
	for n := range g.n.View().Nodes() {
		changed := *n
		change(&changed)
		g.n.Do(&state.RegisterNode{Node: changed})
	}
}

// listenOn makes g.admin a client of node-1 that asks node-2 about its ports. node-3 does not respond.
func (g *teams) listenOn(busy uint16) {
	serveNode := func(name string) string {
		o := g.n.Options()
		o.Node = name
		o.PortInUse = func(port uint16) (bool, error) { return name == "node-2" && port == busy, nil }
		hs := httptest.NewServer(servertest.Trusting(server.New(o).Handler()))
		g.Cleanup(hs.Close)
		g.n.SetAPI(name, hs.Listener.Addr().String())
		return hs.URL
	}
	serveNode("node-2")
	c, err := client.New(serveNode("node-1"), client.Options{RequestTimeout: time.Minute})
	g.taken(err)
	g.Cleanup(func() { c.Close() })
	g.admin = c
}

func TestAManifestThatCannotBeOpenedIsStoredClosed(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		prepare func(*teams)
		service string
		why     string
	}{
		"no node has root": {
			func(g *teams) { g.changeNodes(func(n *state.Node) { n.Root = false }) }, loadBalancer, "requires supd to run as root",
		},
		"the nodes run in containers": {
			func(g *teams) { g.changeNodes(func(n *state.Node) { n.NoMounts = true }) }, loadBalancer, "unprivileged container",
		},
		"a node is too old": {
			func(g *teams) {
				g.n.Do(&state.RegisterNode{Node: state.Node{
					Name: "old", ID: "old.00000009", Run: "r", Machine: "m", HostIP: "127.0.0.1", Level: state.LevelWithout(state.ServiceForwarding),
				}})
			},
			loadBalancer, "a node runs a version of supd that cannot forward",
		},
		"the pool is exhausted": {
			func(g *teams) {
				g.smallPool()
				for i := range 14 {
					g.reports(g.admin, nativeService(fmt.Sprint("s", i), `address = "auto"`, ""))
				}
			},
			loadBalancer, "all addresses of pool",
		},
		"the quota has no address": {
			func(g *teams) { g.addPool(); g.taken(g.apply(g.admin, shop("quota { addresses = 1 }"))) }, loadBalancer, "quota.addresses is 1",
		},
		"the rules forbid the node port": {
			func(g *teams) { g.taken(g.apply(g.admin, shop(""))) }, strings.Replace(loadBalancer, "30080", "22", 1), "from 30000 to 32767",
		},
		"a service of the namespace has the node port": {
			func(g *teams) { g.reports(g.admin, nativeService("a", "", "node_port = 30080")) }, loadBalancer, "in use by service a",
		},
		"another namespace has the node port": {
			func(g *teams) {
				g.n.Do(&state.PutService{Namespace: "staging", Name: "front", UID: "uid", Spec: spec.ServiceSpec{Ports: []spec.Port{{Port: 80, NodePort: 30080}}}})
			},
			loadBalancer, "in use by service front of namespace staging",
		},
		"a program listens on the node port": {
			func(g *teams) { g.listenOn(30080) }, loadBalancer, "a program listens on that port on node-2",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := newTeams(t)
			c.prepare(g)

			g.reports(g.admin, frontManifest("", c.service), client.Created, "only a DNS name", c.why, openNow)
			if got := g.n.View().Service("shop", "front"); !reflect.DeepEqual(got.Spec, closedFront()) || got.MayOpen || got.Open != nil {
				t.Errorf("got %+v, want a closed service with %+v", got, closedFront())
			}
			g.reports(g.admin, frontManifest("", c.service), client.Unchanged, "only a DNS name")
		})
	}
}

func TestAStoredServiceStaysClosedUntilItIsAnnotated(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	g.addPool()
	g.n.Do(&state.PutService{Namespace: "shop", Name: "front", UID: "uid", Spec: closedFront()})

	g.reports(g.admin, frontManifest("", loadBalancer), client.Unchanged, "To open it, add the annotation "+openNow)
	g.reports(g.admin, frontManifest(openNow, loadBalancer), client.Configured,
		"opens 198.18.0.254:81 to nodes, members and clients in 10.0.0.0/8, 172.16.0.0/12 and 192.168.0.0/16", "opens port 30080 on every node")
	if got := g.reports(g.admin, frontManifest("", loadBalancer)); got != client.Configured {
		t.Errorf("got %q without the annotation, want only %q", got, client.Configured)
	}
}

func TestAServiceFromAnEarlierClientStaysClosed(t *testing.T) {
	t.Parallel()
	n := servertest.Story()
	_, hs := serve(t, n)
	for agent, want := range map[string]bool{"supd-client": false, "Go-http-client/1.1": false, client.UserAgent: true} {
		name := fmt.Sprint("s", len(agent))
		request(t, "PUT", hs.URL+"/v1/namespaces/default/services/"+name, map[string]string{"User-Agent": agent}, "{}")
		if got := n.View().Service("default", name).MayOpen; got != want {
			t.Errorf("%s: got MayOpen %t, want %t", agent, got, want)
		}
	}
}

func TestAnOpenServiceIsNeverClosedAsAFallback(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	g.listenOn(30081)
	g.reports(g.admin, frontManifest("", loadBalancer), "opens port 30080", "the cluster has no address pool", "node ports on node-3")

	g.changeNodes(func(n *state.Node) { n.NoMounts = true })
	g.reports(g.admin, frontManifest("", loadBalancer), client.Unchanged)
	g.refuses(g.admin, frontManifest("", strings.Replace(loadBalancer, "30080", "30081", 1)), "a program listens on that port on node-2")
	if g.n.View().ServiceOnNodePort(30080) == nil {
		t.Error("the service lost its node port, want it to stay open")
	}
}

func TestALoadBalancerGetsAnotherAddressIfItsOwnIsUnusable(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	g.addPool()
	g.reports(g.admin, frontManifest("", loadBalancer+", loadBalancerIP: 203.0.113.9"), "opens 198.18.0.254:81", "203.0.113.9 is not a free address")
	g.reports(g.admin, frontManifest("", loadBalancer+", loadBalancerIP: 198.18.0.99"), "opens 198.18.0.99:81", "closes 198.18.0.254:81")
}

func TestTakenPortsAndInvalidAddressesAreRefused(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	g.listenOn(30022)
	g.reports(g.admin, nativeService("a", "", "node_port = 30080"), "opens port 30080")

	g.refuses(g.admin, nativeService("b", "", "node_port = 30080"), "in use by service a")
	g.refuses(g.admin, nativeService("b", "", "node_port = 30022"), "a program listens on that port on node-2")
	g.refuses(g.admin, app(`network { mode = "Node" }`, `port "http" { port = 30080 }`), "it is a node port of service a")
	g.refuses(g.admin, nativeService("b", `address = "auto"`, ""), "no address pool")
	g.addPool()
	g.refuses(g.admin, nativeService("b", `address = "203.0.113.9"`, ""), "outside the address pool")
}

func TestAManifestsServiceYieldsItsNodePortToItsSet(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	text := frontManifest("", "type: NodePort, ports: [{port: 80, nodePort: 80}]")
	g.reports(g.admin, strings.Replace(text, "spec: {containers", "spec: {hostNetwork: true, containers", 1), "only a DNS name", "cannot use port 80")
}

func TestOnlyNewClientsAndPortsAreNamed(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	for _, step := range []struct{ allow, want string }{
		{"10.0.0.0/16", "service a opens port 30080 on every node to nodes, members and clients in 10.0.0.0/16"},
		{"10.0.1.0/24", ""},
		{"0.0.0.0/0", "service a opens port 30080 on every node to all clients"},
	} {
		got := g.reports(g.admin, nativeService("a", fmt.Sprintf("allow = [%q]", step.allow), "node_port = 30080"), step.want)
		if step.want == "" && strings.Contains(got, "opens") {
			t.Errorf("got %q for a narrower range, want no note", got)
		}
	}
	g.reports(g.admin, nativeService("a", "", ""), "service a closes port 30080 on every node")
}

func TestAServiceThatLeadsNowhereGetsAWarning(t *testing.T) {
	t.Parallel()
	service := nativeService("a", "", "node_port = 30080")
	primary := strings.Replace(service, `"app"}`, `"app", "supd/role" = "primary"}`, 1)
	for text, want := range map[string]string{
		service + app("", `port "http" { port = 0 }`):    "",
		service + app("", `port "other" { port = 80 }`):  "",
		service + app("", `port "other" { port = 81 }`):  "leads to no port of statefulset app",
		primary + app("", `port "http" { port = 8080 }`): "neither failover nor a role probe",
		service: "selects no existing statefulset",
	} {
		g := newTeams(t)
		got := g.reports(g.admin, text, want)
		if want == "" && strings.Count(got, "\n") != 1 {
			t.Errorf("got %q, want only the result and one note", got)
		}
	}
}

func TestARoleSelectorGetsAWarningWhileNodesIgnoreIt(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	g.addOldNode()
	g.reports(g.admin, `service "a" { selector = {"supd/set" = "app", "supd/role" = "primary"} }`, "ignore supd/role")
}

func TestTeamsAreLimitedToTheNodePortRange(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	low := nativeService("a", "", "node_port = 5432")
	g.refuses(g.team, low, "limited to the node ports from 30000 to 32767")

	g.reports(g.admin, low, "opens port 5432")
	g.reports(g.team, low, client.Unchanged)
	g.refuses(g.team, nativeService("a", `allow = ["0.0.0.0/0"]`, "node_port = 5432"), "cannot use node port 5432")

	_, err := g.team.Delete(g.Context(), client.Services, "shop", "a", client.WriteOptions{})
	g.taken(err)
	_, err = g.team.Undelete(g.Context(), "shop", client.UndeleteRequest{Kind: spec.KindService, Name: "a"}, client.WriteOptions{})
	g.refused(err, "cannot use node port 5432")
}

func TestQuotasCountAddressesAndNodePorts(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	g.addPool()
	g.taken(g.apply(g.admin, shop("quota {\naddresses = 1\nports = 1\n}")))
	g.reports(g.team, nativeService("a", `address = "auto"`, "node_port = 30080"), client.Created)

	g.refuses(g.team, nativeService("b", `address = "auto"`, ""), "quota.addresses is 1")
	g.refuses(g.team, nativeService("b", "", "node_port = 30081"), "quota.ports is 1")
}

func TestTheClosedPortsCannotOpenAService(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	_, err := g.applyTogether(g.team, frontManifest(`supd/ports-if-closed: '[{"port": 80, "nodePort": 22}]'`, loadBalancer))
	if e, ok := errors.AsType[*spec.Error](err); !ok || e.Code != spec.CodeInvalid {
		t.Errorf("got %v, want an invalid definition", err)
	}
}
