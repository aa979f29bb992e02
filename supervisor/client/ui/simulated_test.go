package ui_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path"
	"strings"
	"testing"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/spec"
)

// simulated serves the API of a cluster with three members per set. The first member has the given name and is not ready.
// text appears in every field that a user can supply.
func simulated(nodes, sets int, name, text string) http.Handler {
	now := time.Now()
	meta := func(name string) spec.Meta { return spec.Meta{Namespace: spec.DefaultNS, Name: name} }
	status := spec.ClusterStatus{Leader: "n000", Voters: []string{"n000", "n001", "n002"}, CanLose: 1}
	for i := range nodes {
		status.Nodes = append(status.Nodes, spec.Node{
			Metadata: spec.Meta{Name: fmt.Sprintf("n%03d", i)}, Spec: spec.NodeSpec{Labels: map[string]string{text: text}},
			Status: spec.NodeStatus{State: spec.NodeReady, Voter: i < 3},
		})
	}
	var all spec.List[spec.StatefulSet]
	var members spec.List[spec.Member]
	var volumes spec.List[spec.Volume]
	for i := range sets {
		set := webVersion("1")
		set.Metadata, set.Spec.Replicas, set.Status = meta(fmt.Sprintf("set%03d", i)), new(3), &spec.StatefulSetStatus{ReadyReplicas: min(2+i, 3)}
		all.Items = append(all.Items, *set)
		for k, role := range []string{"primary", "standby", "standby"} {
			node, member := status.Nodes[(3*i+k)%nodes].Metadata.Name, spec.MemberName(set.Metadata.Name, k)
			members.Items = append(members.Items, spec.Member{
				Metadata: meta(member), Spec: spec.MemberSpec{Set: set.Metadata.Name, Ordinal: k, Node: node},
				Status: spec.MemberStatus{Phase: spec.MemberRunning, Healthy: true, Ready: true, Role: role, Processes: []spec.ProcessStatus{{Name: "main"}}},
			})
			volumes.Items = append(volumes.Items, spec.Volume{
				Metadata: meta("data-" + member), Spec: spec.VolumeObjectSpec{Set: set.Metadata.Name, Ordinal: k, Node: node},
				Status: spec.VolumeStatus{Phase: spec.VolumeBound},
			})
		}
	}
	ill := &members.Items[0]
	ill.Metadata.Name, ill.Status = name, spec.MemberStatus{Phase: spec.MemberRunning, Role: text, Probes: []spec.ProbeStatus{{Result: "fail", Output: text}}}
	answers := map[string][]byte{"logs": []byte(text + "\n" + strings.Repeat("long", 5000) + "\nlast")}
	for last, answer := range map[string]any{
		"whoami": client.Whoami{Who: "unix:ann", Role: spec.RoleAdmin, Node: "n000"}, "cluster": status, "n000": status.Nodes[0],
		"statefulsets": all, "members": members, "volumes": volumes, "member": ill, "starts": spec.List[client.Start]{}, "webhooks": spec.List[spec.Webhook]{},
		"stats": client.Stats{Nodes: []client.NodeStats{{Name: "n000", Disks: []client.DiskStats{{Path: "/srv", SizeBytes: 100 << 30, FreeBytes: 2 << 30}}}}},
		"services": spec.List[spec.Service]{Items: []spec.Service{{Metadata: meta("front"), Status: &spec.ServiceStatus{
			Address: "192.168.100.250", Node: "n001", Ports: []spec.Port{{Port: 5432, NodePort: 30432}},
			Sets: []string{"set000"}, Targets: []spec.ServiceTarget{{Member: "set000-1", Node: "n001"}},
		}}}},
		"rollout": client.Rollout{Revisions: []client.RolloutRevision{{Revision: 1, At: now, Who: text, Why: text, Members: []string{name}}}},
		"plan":    client.Preview{Steps: []client.Step{{Verb: "stop", Subject: name, Why: text}}, Notes: []string{text}},
		"events":  spec.List[spec.Event]{Items: []spec.Event{{Metadata: meta("1"), At: now, Object: "member/" + name, Who: "unix:" + text, Message: text}}},
		"problems": client.Problems{Items: []client.Problem{{
			Object: client.Ref{Kind: client.RefMember, Namespace: spec.DefaultNS, Name: name}, Severity: client.SeverityError,
			Title: name + " is not ready", Message: text, Remedies: []client.Remedy{{Command: "supctl logs " + name, Effect: text}},
		}}},
	} {
		answers[last] = must(json.Marshal(answer))
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Query().Has("watch"):
			<-r.Context().Done()
		case strings.HasSuffix(r.URL.Path, "/"+name):
			_, _ = w.Write(answers["member"])
		default:
			_, _ = w.Write(answers[path.Base(r.URL.Path)])
		}
	})
}

func large() http.Handler { return simulated(100, 1000, "set000-0", "no answer") }

// BenchmarkOverview measures the first page of a new supctl ui, which reads and renders 100 nodes and 1000 sets.
func BenchmarkOverview(b *testing.B) {
	api := large()
	for b.Loop() {
		b.ReportMetric(float64(len(serve(b, api, time.Now).enter().get(""))), "B/page")
	}
}
