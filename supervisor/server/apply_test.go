package server_test

import (
	"net/http"
	"strings"
	"testing"

	"supd/supervisor/client"
	"supd/supervisor/core/explain"
	"supd/supervisor/test/servertest"
)

func TestApplyChecksAccessToEachObject(t *testing.T) {
	t.Parallel()
	g := newFixture(t, nil)
	for _, c := range []struct {
		account, item string
		status        int
	}{
		{"here", `{"service": {"metadata": {"name": "b", "namespace": "other"}}}`, 403},
		{"here", `{"namespace": {"metadata": {"name": "default", "namespace": "default"}}}`, 403},
		{"operator", `{"namespace": {"metadata": {"name": "team"}}}`, 403},
		{"elsewhere", `{"service": {"metadata": {"name": "b", "namespace": "other"}}}`, 403},
		{"admin", `{"service": {"metadata": {"name": "b", "namespace": "a/b"}}}`, 400},
		{"admin", `{"service": {}}`, 400},
		{"admin", `{"service": {}, "program": {}}`, 400},
		{"admin", `null`, 400},
		{"here", `{"service": {"metadata": {"name": "b"}}}`, 200},
	} {
		resp := g.ask(identity{bearer: g.tokens[c.account]}, "POST", client.ApplyPath, `{"items": [{"service": {"metadata": {"name": "a"}}}, `+c.item+`]}`)
		if made := g.n.View().Service("default", "a") != nil; resp.StatusCode != c.status || made != (c.status == 200) {
			t.Errorf("%s applies %s = %d, want %d; the first item was stored: %v", c.account, c.item, resp.StatusCode, c.status, made)
		}
	}
}

func TestCreateOnly(t *testing.T) {
	t.Parallel()
	_, leader := serve(t, servertest.Story())
	n := servertest.Story()
	n.SetStatus(func(st *explain.NodeReport) { st.Leading, st.LeaderAPI = false, leader.Listener.Addr().String() })
	_, follower := serve(t, n)
	header := map[string]string{"If-None-Match": "*", "Content-Type": "application/json"}
	for path, body := range map[string]string{
		"team": "{}", "default/services/a": "{}", "default/programs/a": "{}",
		"default/statefulsets/b": `{"spec": {"processes": [{"name": "main", "command": ["true"]}]}}`,
	} {
		first, b := request(t, "PUT", leader.URL+"/v1/namespaces/"+path, header, body)
		second, why := request(t, "PUT", follower.URL+"/v1/namespaces/"+path, header, body)
		if first.StatusCode != http.StatusCreated || second.StatusCode != http.StatusConflict || errorOf(t, why).Reason != "VersionConflict" {
			t.Errorf("PUT %s twice: got %d %s, then %d %s, want 201, then a version conflict", path, first.StatusCode, b, second.StatusCode, why)
		}
	}
}

func TestUnknownQuery(t *testing.T) {
	t.Parallel()
	_, hs := serve(t, servertest.Story())
	for _, query := range []string{"selector=a", "fieldSelector=a", "dryrun=1", "dry-run=1", "dryRun=All", "dryRun", "dryRun=1;a"} {
		if resp, b := request(t, "DELETE", hs.URL+"/v1/namespaces/default/statefulsets/web?"+query, nil, ""); resp.StatusCode != http.StatusBadRequest {
			t.Errorf("?%s: got %d %s, want 400", query, resp.StatusCode, b)
		}
	}
	if resp, _ := httpGet(t, hs.URL+"/v1/members?limit=1"); resp.StatusCode != http.StatusOK || !strings.Contains(resp.Header.Get(client.HeaderWarning), "limit") {
		t.Errorf("?limit: got %d with the headers %v, want 200 with a warning", resp.StatusCode, resp.Header)
	}
}
