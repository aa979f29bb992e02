package server_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

func TestOnlyAClusterAdminDecidesWhereAlertsGo(t *testing.T) {
	t.Parallel()
	g := newFixture(t, nil)
	g.account("local-admin", state.PutAccount{Role: spec.RoleAdmin, Namespaces: []string{spec.DefaultNS}})

	const ns, webhook = "/v1/namespaces/default", `{"metadata": {"name": "team"}, "spec": {"secret": "alerts"}}`
	for _, c := range []struct{ method, path, body string }{
		{http.MethodPost, "/v1/apply", `{"items": [{"webhook": ` + webhook + `}]}`},
		{http.MethodPut, ns + "/webhooks/team", webhook},
		{http.MethodPut, ns + "/secrets/alerts", `{"data": {"url": "eA=="}}`},
		{http.MethodPost, ns + "/secrets/alerts/keys", `{"set": {"url": "eQ=="}}`},
		{http.MethodDelete, ns + "/webhooks/team", ""},
	} {
		for _, account := range []string{"operator", "local-admin", "admin"} {
			resp := g.ask(identity{bearer: g.tokens[account]}, c.method, c.path, c.body)
			body, _ := io.ReadAll(resp.Body)
			if succeeded := resp.StatusCode/100 == 2; succeeded != (account == "admin") || (!succeeded && !strings.Contains(string(body), spec.ReasonForbidden)) {
				t.Errorf("%s %s as %s: got %d %s, want a success only for the cluster's admin", c.method, c.path, account, resp.StatusCode, body)
			}
		}
	}
}
