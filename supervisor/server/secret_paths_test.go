package server_test

import (
	"testing"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// A manifest now resolves its Secrets to paths that include the namespace. A set from the first release keeps its old paths.
func TestASetKeepsItsSecretsWithoutANamespace(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(1)
	c, _ := serve(t, n)
	const old, now = "/etc/supd/secrets/db/key", "/etc/supd/secrets/default/db/key"
	for _, step := range []struct{ set, image, file, want, result string }{
		{"old", "db", old, old, client.Created},
		{"old", "db", now, old, client.Unchanged},
		{"new", "db", now, now, client.Created},
		{"native", "", old, old, client.Created},
		{"native", "", now, now, client.Configured},
	} {
		in := &spec.StatefulSet{Metadata: spec.Meta{Namespace: spec.DefaultNS, Name: step.set}, Spec: spec.StatefulSetSpec{Processes: []spec.Process{
			{Name: "db", Exec: spec.Exec{Image: step.image, Command: []string{"db"}, Env: spec.Env{{Name: "KEY", FromFile: step.file}}}},
		}}}
		set, wrote, err := c.PutStatefulSet(t.Context(), in, client.WriteOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if got := set.Spec.Processes[0].Env[0].FromFile; got != step.want || wrote.Result != step.result {
			t.Errorf("%+v: got the result %s and the path %s", step, wrote.Result, got)
		}
	}
}
