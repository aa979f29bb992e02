package server_test

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/server"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
	"supd/supervisor/test/waittest"
)

// listField matches a struct field that is a slice or a map, and captures its JSON name.
var listField = regexp.MustCompile(`(?m)^\s+\w+ +(?:\[\]|map\[)\S+ +.json:"(\w+)`)

// listNames returns the JSON names of all slices and maps in the packages that declare the API's types.
func listNames(t *testing.T) map[string]bool {
	t.Helper()
	names := map[string]bool{}
	for _, dir := range []string{".", "../api", "../client", "../spec"} {
		files, err := filepath.Glob(filepath.Join(dir, "*.go"))
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range listField.FindAllSubmatch(text, -1) {
				names[string(m[1])] = true
			}
		}
	}
	if !names["items"] || !names["notes"] {
		t.Fatalf("found only the lists %v", names)
	}
	return names
}

// nulls returns the paths of the lists that are null in a decoded answer. The probes of a member are the one exception:
// every release reports them as null when the member's node was not asked.
func nulls(lists map[string]bool, path string, v any) (found []string) {
	switch v := v.(type) {
	case nil:
		if path == "" || (lists[path[strings.LastIndex(path, ".")+1:]] && !strings.HasSuffix(path, ".status.probes")) {
			return []string{path}
		}
	case []any:
		for _, item := range v {
			found = append(found, nulls(lists, path+"[]", item)...)
		}
	case map[string]any:
		for key, item := range v {
			found = append(found, nulls(lists, path+"."+key, item)...)
		}
	}
	return found
}

// bareSet has no volumes, ports or probes, so that all its lists are empty.
func bareSet(name string, replicas int) *spec.StatefulSet {
	s := setOfImage(spec.Exec{Command: []string{"sleep", "1000"}})
	s.Metadata.Name, s.Spec.Replicas = name, &replicas
	return s
}

// bareCluster has objects whose lists are empty.
func bareCluster() *servertest.Node {
	bare := servertest.New("node-1")
	bare.Form(1)
	bare.Do(&state.PutNamespace{Name: "team", UID: "team"})
	bare.Do(&state.PutAccount{Name: "ci", UID: "ci", Role: spec.RoleViewer, Kind: spec.AccountToken, Token: "0123456789ab", Hash: strings.Repeat("0", 64)})
	bare.Do(&state.PutSecret{Namespace: spec.DefaultNS, Name: "db", UID: "db", Sealed: map[string]string{"password": "sealed"}})
	for _, s := range []*spec.StatefulSet{bareSet("web", 1), bareSet("db", 0), bareSet("gone", 1)} {
		bare.Put(s)
	}
	bare.Settle()
	bare.Do(&state.DeleteSet{Namespace: spec.DefaultNS, Name: "gone", Retention: state.Retention{Keep: spec.Duration(state.DefinitionKeep)}})
	bare.Settle()
	bare.Put(bareSet("new", 1)) // has no members yet
	return bare
}

// TestNoListIsNull requests every route for every object of several clusters. Changes are dry runs.
func TestNoListIsNull(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	lists := listNames(t)
	empty := servertest.New("node-1")
	empty.Form(1)
	for cluster, n := range map[string]*servertest.Node{"unformed": servertest.New("node-1"), "empty": empty, "bare": bareCluster(), "story": servertest.Story()} {
		t.Run(cluster, func(t *testing.T) {
			t.Parallel()
			_, hs := serve(t, n)
			answers := 0
			for _, rt := range server.Routes() {
				for _, call := range callsOf(t, rt) {
					resp, b := request(t, rt.Method, hs.URL+call.path, nil, call.body)
					if resp.Header.Get("Content-Type") != "application/json" {
						continue
					}
					var answer any
					if err := json.Unmarshal(b, &answer); err != nil {
						t.Fatalf("%s %s: %v", rt.Method, call.path, err)
					}
					if found := nulls(lists, "", answer); len(found) > 0 {
						t.Errorf("%s %s has null at %q", rt.Method, call.path, found)
					}
					if resp.StatusCode < http.StatusMultipleChoices {
						answers++
					}
				}
			}
			if answers < 20 {
				t.Errorf("only %d requests succeeded, want at least 20", answers)
			}
		})
	}
}

type apiCall struct{ path, body string }

// callsOf fills a route's pattern with the names that the clusters have, and adds the bodies and queries that it takes.
func callsOf(t *testing.T, rt server.Route) (calls []apiCall) {
	t.Helper()
	if rt.Access == server.NodeOnly || rt.Access == server.Enter || (rt.Method != http.MethodGet && !rt.Leader) {
		return nil
	}
	names := []string{"web"}
	if before, _, ok := strings.Cut(rt.Pattern, "/{name}"); ok {
		names = map[string][]string{
			"statefulsets": {"web", "db", "new", "absent"}, "members": {"web-0", "web-1"}, "volumes": {"data-web-0", "data-web-2"},
			"nodes": {"node-1", "node-3"}, "programs": {"mysql:5.7"}, "namespaces": {"default", "team"}, "accounts": {"ci", "absent"},
		}[before[strings.LastIndex(before, "/")+1:]]
	}
	if names == nil {
		names = []string{"web", "db"}
	}
	for _, name := range names {
		path, set := strings.NewReplacer("{ns}", spec.DefaultNS, "{name}", name, "{id}", name).Replace(rt.Pattern), bareSet(name, 1)
		switch {
		case rt.Method == http.MethodGet && strings.HasSuffix(path, "/plan"):
			for action := range strings.FieldsSeq("restart undo scale pause resume delete drain cordon uncordon") {
				calls = append(calls, apiCall{path: path + "?replicas=1&action=" + action})
			}
		case rt.Method == http.MethodGet:
			calls = append(calls, apiCall{path: path})
		case strings.Contains(path, "/secrets/"):
			data := map[string][]byte{"password": []byte("new")}
			for _, body := range []any{spec.Secret{Data: data}, client.SecretChange{Set: data}} {
				calls = append(calls, apiCall{path + "?dryRun=1", jsonText(t, body)})
			}
		default:
			for _, body := range []any{
				struct{}{},
				set,
				client.PreviewRequest{StatefulSet: set},
				client.ApplyRequest{Items: []client.ApplyItem{{StatefulSet: set}}, Plan: true},
				client.ScaleRequest{Replicas: new(0)},
				client.AccountRequest{Role: spec.RoleViewer},
				client.ConfirmRequest{Confirm: name},
			} {
				calls = append(calls, apiCall{path + "?dryRun=1", jsonText(t, body)})
			}
		}
	}
	return calls
}
