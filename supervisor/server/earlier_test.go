package server_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/core/explain"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/server"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// The tests in this file cover requests and definitions that worked with the first release, 58a1537.

func TestQueriesOfTheFirstRelease(t *testing.T) {
	t.Parallel()
	_, hs := serve(t, servertest.Story())
	for _, path := range []string{
		"/v1/namespaces/default/members/web-0/logs?follow=False", "/v1/members?watch=no", "/v1/members?watch=OFF&consistent=True",
		"/v1/volumes?usage=None", "/v1/members?fieldSelector=", "/v1/members?reason=100%",
	} {
		if resp, b := httpGet(t, hs.URL+path); resp.StatusCode != http.StatusOK {
			t.Errorf("GET %s = %d %s, want 200", path, resp.StatusCode, b)
		}
	}
}

// An older leader reads only 1 and true, and would take any other spelling of a dry run for a real change.
func TestBooleansAreForwardedAsDigits(t *testing.T) {
	t.Parallel()
	lead, queries := servertest.Story(), make(chan string, 1)
	_, leader := serveBehind(t, lead, func(h http.Handler) http.Handler {
		return servertest.Trusting(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			queries <- r.URL.RawQuery
			h.ServeHTTP(w, r)
		}))
	})
	before := lead.View().Index
	resp, b := request(t, "DELETE", followerOf(t, leader.Listener.Addr().String())+"/v1/namespaces/default/statefulsets/web?dryRun=True", nil, "")
	if resp.StatusCode != http.StatusOK {
		t.Fatalf("got %d %s, want 200", resp.StatusCode, b)
	}
	if got := <-queries; got != "dryRun=1" || lead.View().Index != before {
		t.Errorf("the leader got ?%s and wrote %d entries, want ?dryRun=1 and no entries", got, lead.View().Index-before)
	}
}

func followerOf(t *testing.T, leader string) (url string) {
	t.Helper()
	n := servertest.Story()
	n.SetStatus(func(st *explain.NodeReport) { st.Leading, st.LeaderAPI = false, leader })
	_, hs := serve(t, n)
	return hs.URL
}

func TestOutdatedExportOfAnEarlierClient(t *testing.T) {
	t.Parallel()
	for path, change := range map[string][2]string{"statefulsets/web": {"1000", "2000"}, "programs/mysql:5.7": {`"command":["`, `"command":["/usr`}} {
		_, leader := serve(t, servertest.Story())
		path = "/v1/namespaces/default/" + path
		_, export := httpGet(t, leader.URL+path)
		if resp, b := request(t, "PUT", leader.URL+path, nil, strings.Replace(string(export), change[0], change[1], 1)); resp.Header.Get(client.HeaderResult) != client.Configured {
			t.Fatalf("changing %s = %d %s", path, resp.StatusCode, b)
		}
		url := followerOf(t, leader.Listener.Addr().String()) + path
		for _, agent := range []string{client.UserAgent, "curl/8.0", ""} {
			if resp, b := request(t, "PUT", url, map[string]string{"User-Agent": agent}, string(export)); resp.StatusCode != http.StatusConflict {
				t.Errorf("%q puts %s = %d %s, want a conflict", agent, path, resp.StatusCode, b)
			}
		}
		if resp, b := request(t, "PUT", url, map[string]string{"If-Match": "1"}, string(export)); resp.StatusCode != http.StatusConflict {
			t.Errorf("PUT %s with If-Match = %d %s, want a conflict", path, resp.StatusCode, b)
		}
		resp, b := request(t, "PUT", url, nil, string(export))
		if warnings := strings.Join(resp.Header.Values(client.HeaderWarning), "\n"); resp.StatusCode != http.StatusOK || !strings.Contains(warnings, "overwrites") {
			t.Errorf("an earlier client puts %s = %d %s, with the warnings %q", path, resp.StatusCode, b, warnings)
		}
	}
}

func TestEarlierClientPlansAnOutdatedExport(t *testing.T) {
	t.Parallel()
	_, hs := serve(t, servertest.Story())
	url := hs.URL + "/v1/namespaces/default/statefulsets/web"
	_, export := httpGet(t, url)
	if resp, b := request(t, "PUT", url, nil, strings.Replace(string(export), "1000", "2000", 1)); resp.StatusCode != http.StatusOK {
		t.Fatalf("got %d %s, want 200", resp.StatusCode, b)
	}
	if resp, b := request(t, "POST", url+"/plan", nil, `{"statefulSet": `+string(export)+`}`); resp.StatusCode != http.StatusOK || !strings.Contains(string(b), "overwrites") {
		t.Errorf("got %d %s, want a plan with a warning", resp.StatusCode, b)
	}
}

func TestRecreatedContainerKeepsItsUser(t *testing.T) {
	t.Parallel()
	own := []string{"sh", "-c", "exec sleep 1000"}
	for _, c := range []struct {
		name, image            string
		command                []string
		builtIn, kept, volumes bool // properties of the deleted set
		want                   string
	}{
		{"deleted after the upgrade", "redis:7", own, false, true, true, ""},
		{"deleted by the first release", "postgres:15", own, false, false, true, ""},
		{"without volumes", "nginx", own, false, true, false, ""},
		{"the deleted set had the built-in Program", "redis:7", own, true, true, true, "redis"},
		{"the deleted set left nothing behind", "redis:7", own, false, false, false, "redis"},
		{"no command", "redis:7", nil, true, false, true, "redis"},
		{"the image's entry point", "postgres:15", []string{"docker-entrypoint.sh", "postgres"}, true, false, true, "postgres"},
	} {
		n := servertest.New("node-1")
		n.Form(1)
		definition := func() *spec.StatefulSet {
			s := setOfImage(spec.Exec{Image: c.image, Command: c.command})
			if c.volumes {
				s.Spec.Volumes = []spec.VolumeSpec{{Name: "data"}}
			}
			return s
		}
		old := definition()
		spec.Default(old)
		old.Spec.Network.Mode = spec.NetworkMember
		tpl, _ := spec.Resolve(old.Spec, func(image string) *spec.ProgramSpec {
			if c.builtIn {
				return builtin.For(image).Spec()
			}
			return nil
		})
		n.Do(&state.PutSet{Namespace: spec.DefaultNS, Name: "db", UID: "a", Spec: old.Spec, Template: tpl, Rules: state.RulesNow})
		n.Settle()
		deletion := &state.DeleteSet{Namespace: spec.DefaultNS, Name: "db"}
		if c.kept {
			deletion.Keep = spec.Duration(time.Hour)
		}
		n.Do(deletion)
		n.Settle()
		api, _ := serve(t, n)
		for _, want := range []string{client.Created, client.Unchanged} {
			if _, w, err := api.PutStatefulSet(t.Context(), definition(), client.WriteOptions{}); err != nil || w.Result != want {
				t.Fatalf("%s: got %+v, %v; want %s", c.name, w, err, want)
			}
		}
		v := n.View()
		if got := v.Revision(spec.DefaultNS, "db", v.Set(spec.DefaultNS, "db").Revision).Template.Processes[0].User; got != c.want {
			t.Errorf("%s: the user is %q, want %q", c.name, got, c.want)
		}
	}
}

func TestSetThatNeedsLoopbackAddresses(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(1)
	n.Do(&state.SetAddressPool{Pool: spec.AddressPool{IPv4: "198.18.0.0/20"}})
	const mysql = "grant root@'127.%'; mariadbd --bind-address=${member.ip}"
	for _, c := range []struct{ script, mode, want string }{
		{mysql, "", spec.NetworkMember},
		{"echo host all all 127.0.0.0/8 trust; postgres -c listen_addresses=${member.ip}", "", spec.NetworkMember},
		{mysql, spec.NetworkPool, spec.NetworkPool},
		{"mariadbd --bind-address=${member.ip}", "", spec.NetworkPool},
		{"grant root@'127.%'; mariadbd --report-host=${member.ip}", "", spec.NetworkPool},
		{mysql + ",127.0.0.1", "", spec.NetworkPool},
	} {
		set := setOfImage(spec.Exec{Command: []string{"sh", "-c", c.script}})
		set.Spec.Network.Mode = c.mode
		tpl, problems := server.PrepareSet(n.View(), set, func(string) *spec.ProgramSpec { return nil })
		if got := set.Spec.Network.Mode; got != c.want || tpl.Pool != (got == spec.NetworkPool) || len(spec.Errors(problems)) > 0 {
			t.Errorf("%+v: got mode %s and %v", c, got, problems)
		}
	}
}

func jsonText(t *testing.T, v any) string {
	t.Helper()
	b, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}
