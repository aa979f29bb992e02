package server_test

import (
	"bytes"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"testing"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

func annotatedSecret(annotations map[string]string) client.ApplyRequest {
	meta := spec.Meta{Namespace: "shop", Name: "db", Annotations: annotations}
	return client.ApplyRequest{Items: []client.ApplyItem{{Secret: &spec.Secret{Metadata: meta, Data: map[string][]byte{"password": []byte("mandrake")}}}}}
}

func TestASecretKeepsOnlyAnnotationsThatRevealNothing(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	for _, owner := range []string{"team-a", "team-b"} {
		out, err := g.admin.Apply(t.Context(), annotatedSecret(map[string]string{
			"owner": owner, "plain": "it is mandrake", "encoded": "bWFuZHJha2U=", "manifest": `{"stringData":{"password":"earlier"}}`, "not a key": "",
		}), client.WriteOptions{})
		g.taken(err)
		if len(out[0].Warnings) != 4 {
			t.Errorf("got the warnings %q, want one for each of four annotations", out[0].Warnings)
		}
	}

	_, _, err := g.admin.UpdateSecret(t.Context(), "shop", "db", client.SecretChange{Set: map[string][]byte{"user": []byte("app")}}, client.WriteOptions{})
	g.taken(err)
	got, _, err := client.Get[spec.Secret](t.Context(), g.admin, client.Secrets, "shop", "db", client.ReadOptions{})
	g.taken(err)
	if want := map[string]string{"owner": "team-b"}; !maps.Equal(got.Metadata.Annotations, want) {
		t.Errorf("got the annotations %v, want %v", got.Metadata.Annotations, want)
	}
}

func TestAnOlderDaemonGetsASecretWithoutItsAnnotations(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	older, _ := serveBehind(t, g.n, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, err := io.ReadAll(r.Body)
			if err == nil && !bytes.Contains(body, []byte("annotations")) {
				r.Body = io.NopCloser(bytes.NewReader(body))
				servertest.Trusting(next).ServeHTTP(w, r)
				return
			}

			refusal := spec.Errorf(spec.CodeInvalid, "invalid definition of secret db: metadata: a secret cannot have labels or annotations")
			w.WriteHeader(http.StatusBadRequest)
			if err := json.NewEncoder(w).Encode(client.ApplyAnswer{Items: []client.Applied{{Error: refusal}}, Error: refusal}); err != nil {
				t.Error(err)
			}
		})
	})

	_, err := older.Apply(t.Context(), annotatedSecret(map[string]string{"owner": "team-a"}), client.WriteOptions{})
	if err != nil || g.n.View().Secret("shop", "db") == nil {
		t.Errorf("got %v, want the secret stored", err)
	}
}
