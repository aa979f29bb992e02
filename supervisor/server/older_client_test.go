package server_test

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/sys/build"
	"supd/supervisor/test/servertest"
	"supd/supervisor/test/waittest"
)

// releasedClient is how the supctl of a release stores a definition.
type releasedClient struct {
	commit, agent string
	usesPut       bool
}

var releasedClients = func() (all []releasedClient) {
	for i, r := range build.Releases() {
		all = append(all, releasedClient{commit: r.Commit, agent: cmp.Or(r.UserAgent, "Go-http-client/1.1"), usesPut: i == 0})
	}
	return all
}()

var saveRelease = flag.String("save-release", "", "add the new fields of definitions to "+releasedFields+", as those of this `commit`")

// releasedFields lists each kind and path in the spec types, with the first release that has it.
const releasedFields = "testdata/released_fields.txt"

var definitionKinds = []string{spec.KindNamespace, spec.KindProgram, spec.KindService, spec.KindStatefulSet}

// send stores a definition, and returns the response with its warnings.
func (c releasedClient) send(t *testing.T, url, query string, item client.ApplyItem) (status int, response string) {
	t.Helper()
	method, path, body := "POST", client.ApplyPath, any(client.ApplyRequest{Items: []client.ApplyItem{item}})
	if object, resource, m := item.Object(); c.usesPut {
		method, path, body = "PUT", resource.ObjectPath(m.Namespace, m.Name), object
	}
	resp, b := request(t, method, url+path+query, map[string]string{"User-Agent": c.agent}, jsonText(t, body))
	return resp.StatusCode, string(b) + strings.Join(resp.Header.Values(client.HeaderWarning), "\n")
}

// knownFields returns the kinds and paths in the spec types of a release.
func knownFields(t *testing.T, release int) map[string]bool {
	t.Helper()
	text, err := os.ReadFile(releasedFields)
	if err != nil {
		t.Fatal(err)
	}

	known := map[string]bool{}
	for line := range strings.Lines(string(text)) {
		words := strings.Fields(line)
		if slices.ContainsFunc(releasedClients[:release+1], func(c releasedClient) bool { return c.commit == words[2] }) {
			known[words[0]+" "+words[1]] = true
		}
	}
	return known
}

// newFields returns the outermost paths below a type that are not known. A map's keys are not fields.
func newFields(t reflect.Type, prefix string, known map[string]bool) (paths []string) {
	switch {
	case reflect.PointerTo(t).Implements(reflect.TypeFor[json.Marshaler]()):
	case t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice:
		return newFields(t.Elem(), prefix, known)
	case t.Kind() == reflect.Map:
		return newFields(t.Elem(), prefix+".*", known)
	case t.Kind() == reflect.Struct:
		for _, f := range reflect.VisibleFields(t) {
			if path := prefix + "." + jsonName(f); known[path] {
				paths = append(paths, newFields(f.Type, path, known)...)
			} else if !f.Anonymous {
				paths = append(paths, path)
			}
		}
	}
	return paths
}

func newFieldsOfKind(kind string, known map[string]bool) []string {
	_, sample := plainObject(kind, "sample")
	return newFields(reflect.ValueOf(sample).Elem().FieldByName("Spec").Type(), kind+" spec", known)
}

// TestReleasedFields checks that the server can distinguish this client from the last release's, if that lacks a field.
func TestReleasedFields(t *testing.T) {
	t.Parallel()
	known := knownFields(t, len(releasedClients)-1)
	var added []string
	for _, kind := range definitionKinds {
		for fields := newFieldsOfKind(kind, known); len(fields) > 0; fields = newFieldsOfKind(kind, known) {
			for _, field := range fields {
				known[field] = true
			}
			added = append(added, fields...)
		}
	}

	if *saveRelease != "" {
		saveFields(t, added, *saveRelease)
	} else if len(added) > 0 && client.UserAgent == build.LastRelease().UserAgent {
		t.Errorf("the fields %q are new, so client.UserAgent needs a new number", added)
	}
}

func saveFields(t *testing.T, fields []string, commit string) {
	t.Helper()
	text, err := os.ReadFile(releasedFields)
	if err != nil {
		t.Fatal(err)
	}

	lines := slices.Collect(strings.Lines(string(text)))
	for _, field := range fields {
		lines = append(lines, field+" "+commit+"\n")
	}
	slices.Sort(lines)
	if err := os.WriteFile(releasedFields, []byte(strings.Join(lines, "")), 0o644); err != nil {
		t.Fatal(err)
	}
}

func jsonName(f reflect.StructField) string {
	name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
	return name
}

// setField gives the field at a path below v a value, in the first item of each list.
func setField(v reflect.Value, path []string) {
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		setField(v.Elem(), path)
	case reflect.Slice:
		if v.Len() == 0 {
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		}
		setField(v.Index(0), path)
	case reflect.Struct:
		for _, f := range reflect.VisibleFields(v.Type()) {
			if len(path) > 0 && jsonName(f) == path[0] {
				setField(v.FieldByIndex(f.Index), path[1:])
			}
		}
	case reflect.Map:
		v.Set(reflect.ValueOf(map[string]string{"1": "1"}))
	case reflect.String:
		v.SetString("1")
	case reflect.Bool:
		v.SetBool(true)
	default:
		v.SetInt(1)
	}
}

// plainObject returns a definition with only the fields of the first release, and a command that stores a copy of it.
func plainObject(kind, name string) (client.ApplyItem, state.Command) {
	m := spec.Meta{Namespace: spec.DefaultNS, Name: name}
	switch kind {
	case spec.KindNamespace:
		return client.ApplyItem{Namespace: &spec.Namespace{Metadata: spec.Meta{Name: name}}}, &state.PutNamespace{Name: name, UID: name}
	case spec.KindService:
		return client.ApplyItem{Service: &spec.Service{Metadata: m}}, &state.PutService{Namespace: m.Namespace, Name: name, UID: name}
	case spec.KindProgram:
		program := spec.ProgramSpec{Command: []string{"app"}}
		return client.ApplyItem{Program: &spec.Program{Metadata: m, Spec: program}}, &state.PutProgram{Namespace: m.Namespace, Name: name, UID: name, Spec: program}
	}

	set := setOfImage(spec.Exec{Command: []string{"app"}})
	set.Metadata, set.Spec.Network.Mode = m, spec.NetworkMember
	spec.Default(set)
	template := spec.Template{Processes: set.Spec.Clone().Processes}
	return client.ApplyItem{StatefulSet: set}, &state.PutSet{Namespace: m.Namespace, Name: name, UID: name, Spec: set.Spec.Clone(), Template: template}
}

// refusedBy040 matches the fields that 51a01025 did not let a client with Go's default User-Agent remove.
var refusedBy040 = regexp.MustCompile(`^StatefulSet spec\.(archive|restore|processes\.backups|failover|tls|imagePullSecrets)$`)

func TestNoReleasedClientSilentlyRemovesAFieldThatItDoesNotKnow(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	// The server keeps the image mode and the digests, and only the ports of a service can have the other two fields.
	cannotBeLost := func(kind, path string) bool {
		isServicePort := strings.HasSuffix(path, ".nodePort") || strings.HasSuffix(path, ".targetPort")
		return path == "spec.images" || strings.HasSuffix(path, ".imageDigest") || (isServicePort && kind != spec.KindService)
	}
	n := servertest.New("node-1")
	n.Form(1)
	n.Do(&state.SetAddressPool{Pool: spec.AddressPool{IPv4: "198.18.0.0/24"}})
	_, hs := serve(t, n)
	current, stored := releasedClient{agent: client.UserAgent}, 0

	for release, old := range releasedClients {
		known := knownFields(t, release)
		for _, kind := range definitionKinds {
			if kind == spec.KindNamespace && release == 0 {
				continue // it has no such kind
			}
			for _, field := range newFieldsOfKind(kind, known) {
				_, path, _ := strings.Cut(field, " ")
				if cannotBeLost(kind, path) {
					continue
				}

				stored++
				item, cmd := plainObject(kind, fmt.Sprint("o", stored))
				setField(reflect.ValueOf(cmd).Elem(), strings.Split(path, "."))
				if service, ok := cmd.(*state.PutService); ok && service.Spec.Address != "" {
					service.Spec.Address = spec.AddressAuto
				} else if ok && service.Spec.Forwards() {
					service.Spec.Ports[0].NodePort = spec.FirstNodePort + stored
				}
				n.Do(cmd)
				if set, ok := cmd.(*state.PutSet); ok && set.Spec.Restore != nil { // no client can remove an unfinished restore
					n.Do(&state.MarkFormed{Namespace: set.Namespace, Name: set.Name, IfGeneration: 1})
				}

				want := "ClientTooOld"
				if strings.HasPrefix(old.agent, "Go-http-client/") && !refusedBy040.MatchString(field) {
					want = "this definition removes"
				}
				if _, got := old.send(t, hs.URL, "?dryRun=1", item); !strings.Contains(got, want) || !strings.Contains(got, path) {
					t.Errorf("%s removes %s: got %s, want %q and the field's name", old.commit, field, got, want)
				}
				if _, got := current.send(t, hs.URL, "?dryRun=1", item); strings.Contains(got, "ClientTooOld") {
					t.Errorf("this version removes %s: got %s. A client with new fields needs a new client.UserAgent", field, got)
				}
			}
		}
	}
}

func TestAnOlderClientRemovesTheFieldsThatItKnows(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(1)
	_, hs := serve(t, n)

	for name, c := range map[string]struct {
		client releasedClient
		keep   func(*spec.StatefulSetSpec)
	}{
		"supctl":     {client: releasedClients[1], keep: func(*spec.StatefulSetSpec) {}},
		"go-program": {client: releasedClients[0], keep: func(s *spec.StatefulSetSpec) { s.Isolation = spec.IsolationHost }},
	} {
		item, cmd := plainObject(spec.KindStatefulSet, name)
		cmd.(*state.PutSet).Spec.Placement.OnePer = "zone"
		n.Do(cmd)

		c.keep(&item.StatefulSet.Spec)
		if status, got := c.client.send(t, hs.URL, "", item); status != http.StatusOK || n.View().Set(spec.DefaultNS, name).Spec.Placement.OnePer != "" {
			t.Errorf("%s: got %d %s, want placement.onePer removed", name, status, got)
		}
	}
}

func TestAnOlderClientLeavesTheServiceOfAManifestOpen(t *testing.T) {
	t.Parallel()
	for _, old := range releasedClients[:3] {
		g := newTeams(t)
		g.addPool()
		g.reports(g.admin, frontManifest("", loadBalancer), "opens port 30080")
		_, hs := serve(t, g.n)
		open := g.n.View().Service("shop", "front")

		service := &spec.Service{Metadata: spec.Meta{Namespace: "shop", Name: "front"}, Spec: closedFront()}
		if strings.HasPrefix(old.agent, "Go-http-client/") { // any Go program may mean to close it
			if status, got := old.send(t, hs.URL, "", client.ApplyItem{Service: service}); status != http.StatusOK || !strings.Contains(got, "this definition removes") {
				t.Errorf("%s closes the service: got %d %s, want a success with a warning", old.commit, status, got)
			}
			continue
		}
		if status, got := old.send(t, hs.URL, "", client.ApplyItem{Service: service}); status != http.StatusOK || !strings.Contains(got, "keeps its address") {
			t.Errorf("%s applies the same manifest: got %d %s, want a warning", old.commit, status, got)
		}
		service.Spec.Ports[0].Port++
		if _, got := old.send(t, hs.URL, "", client.ApplyItem{Service: service}); !strings.Contains(got, "ClientTooOld") {
			t.Errorf("%s changes a port: got %s, want a refusal", old.commit, got)
		}
		if got := g.n.View().Service("shop", "front"); got != open {
			t.Errorf("%s: got the service %+v, want it unchanged", old.commit, got)
		}
	}
}
