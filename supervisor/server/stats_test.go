package server_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/core/known"
	"supd/supervisor/server"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// twoTeams has a set web of three members, one on each node, in the namespaces default and blog.
func twoTeams() *servertest.Node {
	n := servertest.New("node-1")
	n.Form(3)
	n.Put(servertest.Web(3))
	blog := servertest.Web(3)
	blog.Metadata.Namespace = "blog"
	n.Put(blog)
	n.Settle()
	return n
}

// viewerGets sends a request as a viewer that is limited to the given namespaces, if there are any.
func viewerGets(t *testing.T, o server.Options, path string, namespaces ...string) string {
	t.Helper()
	w := httptest.NewRecorder()
	viewer := server.Caller{Who: "account:viewer", Role: spec.RoleViewer, Namespaces: namespaces}
	servertest.As(viewer, server.New(o).Handler()).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://localhost"+path, nil))
	if w.Code != http.StatusOK {
		t.Fatalf("GET %s = %d %s", path, w.Code, w.Body)
	}
	return w.Body.String()
}

// inMemory is a transport that calls a handler.
type inMemory http.HandlerFunc

func (h inMemory) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h(w, r)
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return w.Result(), nil
}

func TestStatsWithoutOneNode(t *testing.T) {
	t.Parallel()
	hang := func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }
	old := func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusNotFound)
		_, _ = w.Write(client.MarshalError(spec.Errorf(spec.CodeNotFound, "there is nothing")))
	}
	for _, c := range []struct {
		reason string
		third  inMemory
		doubts []client.Doubt
		takes  time.Duration
	}{
		{"is not responding:", hang, nil, 2 * time.Second},
		{"is not responding to the leader", hang, []client.Doubt{{Node: "node-3", Reason: spec.ReasonNodeSilent, Since: servertest.Epoch.Add(-time.Minute)}}, 0},
		{"too old", old, nil, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := twoTeams()
			n.SetKnown(known.Facts{Doubts: c.doubts})
			n.SetAPI("node-2", "localhost:2")
			n.SetAPI("node-3", "localhost:3")
			o := n.Options()
			others := map[string]inMemory{"node-2": servertest.Trusting(server.New(o).Handler()).ServeHTTP, "node-3": c.third}
			o.TransportTo = func(node string) http.RoundTripper { return others[node] }
			began := time.Now()
			var got client.Stats
			if err := json.Unmarshal([]byte(viewerGets(t, o, "/v1/stats")), &got); err != nil || len(got.Nodes) != 3 || len(got.Members) != 6 || len(got.Volumes) != 6 {
				t.Fatalf("%s: got %+v, %v, want 3 nodes, 6 members and 6 volumes", c.reason, got, err)
			}
			if time.Since(began) != c.takes || !strings.Contains(got.Nodes[2].Reason, c.reason) || len(got.Nodes[1].Disks) != 2 {
				t.Errorf("%s: after %s, got the nodes %+v, want the reason on node-3 and the disks of node-2", c.reason, time.Since(began), got.Nodes)
			}
			for _, m := range got.Members { // the other nodes also report node-3's members, which must be ignored
				if gone := m.Node == "node-3"; strings.Contains(m.Reason, c.reason) != gone || (m.MemoryBytes == 0) != gone || (m.DiskBytes == nil) != gone {
					t.Errorf("%s: got the member %+v, want the reason instead of measurements only on node-3", c.reason, m)
				}
			}
		})
	}
}

func TestStatsOfOneNamespace(t *testing.T) {
	t.Parallel()
	o := twoTeams().Options()
	if got := viewerGets(t, o, "/v1/stats", "blog"); strings.Contains(got, "default") || !strings.Contains(got, "blog") || !strings.Contains(got, `"nodes":[]`) {
		t.Errorf("an account limited to blog sees %s, want only blog and no nodes", got)
	}
	if got := viewerGets(t, o, "/v1/namespaces/blog/stats"); strings.Contains(got, "default") || !strings.Contains(got, "blog") || !strings.Contains(got, "freeBytes") {
		t.Errorf("the stats of blog are %s, want only blog, with the disks", got)
	}
}
