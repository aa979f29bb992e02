package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"supd/supervisor/client"
	"supd/supervisor/node/hostcheck"
	"supd/supervisor/spec"
)

// checkJSON runs supd check, and returns its outcomes by check. The exit status must agree with them.
func checkJSON(t *testing.T, args ...string) map[hostcheck.Check][]hostcheck.Finding {
	t.Helper()
	var stdout, stderr bytes.Buffer
	status := run(append([]string{"check", "-o", "json", "--name", "h1", "--data-dir", t.TempDir()}, args...), &stdout, &stderr)
	var report hostcheck.Report
	if err := json.Unmarshal(stdout.Bytes(), &report); err != nil || report.Failed() != (status == exitFailed) {
		t.Fatalf("status %d, %v: %s%s", status, err, &stdout, &stderr)
	}
	out := map[hostcheck.Check][]hostcheck.Finding{}
	for _, f := range slices.Concat(report.Findings, report.Skipped, report.Passed) {
		out[f.Check] = append(out[f.Check], f)
	}
	return out
}

func TestCheckBeforeInstallation(t *testing.T) {
	t.Parallel()
	got := checkJSON(t, "--socket", filepath.Join(t.TempDir(), "s"))
	if len(got) != 13 {
		t.Errorf("got outcomes of %d checks, want 13: %v", len(got), got)
	}
	for _, c := range []hostcheck.Check{hostcheck.Nodes, hostcheck.Members} {
		if f := got[c]; len(f) != 1 || f[0].Severity != hostcheck.Skipped || !strings.Contains(f[0].Message, "is not responding") {
			t.Errorf("%s without a daemon: got %v, want it skipped", c, f)
		}
	}
}

func TestCheckProbesWhatTheDaemonNames(t *testing.T) {
	t.Parallel()
	up := httptest.NewTLSServer(http.NotFoundHandler())
	defer up.Close()
	const down = "127.0.0.1:0" // always refused
	member := func(name, node string, ready bool) spec.Member {
		return spec.Member{
			Metadata: spec.Meta{Namespace: "default", Name: name}, Status: spec.MemberStatus{Ready: ready},
			Spec: spec.MemberSpec{Node: node, IP: "127.0.0.1", Ports: map[string]int{"p": 0}},
		}
	}
	answers := map[string]any{
		"/v1/cluster": spec.ClusterStatus{ClusterID: "c"},
		"/v1/version": client.Version{Node: "h1"},
		"/v1/cluster/addresses": client.ClusterAddresses{Items: []client.NodeAddresses{
			{Node: "h1", API: down}, {Node: "h2", API: up.Listener.Addr().String()}, {Node: "h3", API: down},
		}},
		"/v1/services": spec.List[spec.Service]{Items: []spec.Service{
			{Metadata: spec.Meta{Namespace: "default", Name: "closed"}},
			{Metadata: spec.Meta{Namespace: "default", Name: "open"}, Status: &spec.ServiceStatus{
				Address: "192.0.2.250", Node: "h1", Ports: []spec.Port{{Port: 80, NodePort: 30080}},
				Targets: []spec.ServiceTarget{{Member: "web-0", Node: "h1"}},
			}},
		}},
		"/v1/members": spec.List[spec.Member]{Items: []spec.Member{member("web-0", "h1", true), member("web-1", "h2", true), member("web-2", "h3", false)}},
	}
	socket := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	daemon := &httptest.Server{Listener: l, Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(answers[r.URL.Path]); err != nil {
			t.Error(err)
		}
	})}}
	daemon.Start()
	defer daemon.Close()

	got := checkJSON(t, "--socket", socket)
	for c, want := range map[hostcheck.Check]string{hostcheck.Nodes: "error on h3", hostcheck.Members: "warning on h2"} {
		if f := got[c]; len(f) != 1 || fmt.Sprint(f[0].Severity, " on ", f[0].FixOn) != want {
			t.Errorf("%s: got %v, want one %s", c, f, want)
		}
	}

	const routed = "Service default/open at 192.0.2.250:80 and node port 30080 is routed to web-0 on h1."
	if shown := fmt.Sprint(got[hostcheck.Services]); !strings.Contains(shown, routed) || strings.Contains(shown, "default/closed") {
		t.Errorf("services: got %s, want only %q", shown, routed)
	}
}
