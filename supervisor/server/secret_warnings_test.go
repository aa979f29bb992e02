package server_test

import (
	"strings"
	"testing"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

func TestAChangedSecretSuggestsNoRestartThatSupdMakesItself(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(1)
	c, _ := serve(t, n)
	if _, err := c.Apply(t.Context(), annotatedSecret(nil), client.WriteOptions{}); err != nil {
		t.Fatal(err)
	}

	for name, annotations := range map[string]map[string]string{"manual": nil, "automatic": {spec.AnnotationRestartOnChange: "secrets"}} {
		set := &spec.StatefulSet{Metadata: spec.Meta{Namespace: "shop", Name: name, Annotations: annotations}}
		set.Spec.Processes = []spec.Process{{Name: "app", Exec: spec.Exec{Command: []string{"app"}, Env: spec.Env{{Name: "KEY", FromSecret: "db/password"}}}}}
		if _, _, err := c.PutStatefulSet(t.Context(), set, client.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
	}

	change := client.SecretChange{Set: map[string][]byte{"password": []byte("changed")}}
	_, wrote, err := c.UpdateSecret(t.Context(), "shop", "db", change, client.WriteOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(wrote.Warnings, "\n"); !strings.Contains(got, "supctl restart manual") || strings.Contains(got, "automatic") {
		t.Errorf("got the warnings %q, want a restart of only the set manual", got)
	}
}
