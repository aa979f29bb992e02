package main

import (
	"bytes"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/spec"
)

// definitionFile writes a definition to a file whose name has the given extension.
func (s scripted) definitionFile(extension, text string) string {
	s.Helper()
	path := filepath.Join(s.TempDir(), "service."+extension)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		s.Fatal(err)
	}
	return path
}

func TestAnExportedServiceIsUnchanged(t *testing.T) {
	t.Parallel()
	s := script(t, nil)
	s.n.Do(&state.SetAddressPool{Pool: spec.AddressPool{IPv4: "198.18.0.0/24"}})
	file := s.definitionFile("hcl", `service "db-rw" {
  selector = { "supd/set" = "db", "supd/role" = "primary" }
  address  = "auto"
  allow    = ["10.0.0.0/16"]
  port "postgres" {
    port      = 5432
    node_port = 30432
  }
}
`)

	const clients = " to nodes, members and clients in 10.0.0.0/16"
	if out := s.do("plan -f "+file, "", exitOK, "would be created"); !strings.Contains(out, "service db-rw opens 198.18.0.254:5432"+clients) {
		t.Errorf("plan printed %q, want the address that it opens", out)
	}
	s.do("apply -f "+file, "", exitOK, "service db-rw opens port 30432 on every node"+clients)

	for _, format := range []string{"hcl", "yaml", "json"} {
		exported := s.do("get service db-rw -o "+format, "", exitOK, "30432")
		s.do("apply -f "+s.definitionFile(format, exported), "", exitOK, "service/db-rw unchanged")
	}

	s.do("delete service db-rw", "", exitOK, "deleted")
	s.do("undelete service/db-rw", "", exitOK, "service db-rw opens port 30432 on every node"+clients)
}

const memberService = `{apiVersion: v1, kind: Service, metadata: {name: outside},
  spec: {type: NodePort, selector: {statefulset.kubernetes.io/pod-name: web-0}, ports: [{port: 81, targetPort: 80}]}}`

func TestAManifestIsAppliedClosedToAnEarlierDaemon(t *testing.T) {
	t.Parallel()
	s := script(t, func(server http.Handler, w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			t.Error(err)
		}
		if bytes.Contains(body, []byte(`"targetPort"`)) {
			w.WriteHeader(http.StatusBadRequest)
			if _, err := w.Write(client.MarshalError(spec.Errorf(spec.CodeInvalid, `invalid request body: json: unknown field "targetPort"`))); err != nil {
				t.Error(err)
			}
			return
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		server.ServeHTTP(w, r)
	})

	s.do("apply -f -", memberService, exitOK, "the NodePort service outside is only a DNS name")
	if got := s.n.View().Service(spec.DefaultNS, "outside"); got.Open != nil || got.Spec.Ports[0].Port != 80 {
		t.Errorf("got %+v, want a closed service with port 80", got)
	}
	s.do("apply -f -", strings.Replace(memberService, "NodePort", "ClusterIP", 1), exitUsage, "Upgrade supd on all nodes first")
}

func TestAClusterIPThatForwardsIsInvalidWithoutAPool(t *testing.T) {
	t.Parallel()
	s := script(t, nil)
	manifest := strings.Replace(memberService, "NodePort", "ClusterIP", 1)
	s.do("apply -f -", manifest, exitUsage, "supd does not forward port 81 to 80 without an address pool")

	s.n.Do(&state.SetAddressPool{Pool: spec.AddressPool{IPv4: "198.18.0.0/24"}})
	s.do("apply -f -", manifest, exitOK, "service outside opens 198.18.0.254:81 to nodes and members only")
}
