package server_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// An upgrade restarts nothing, so a server that an earlier release started on a directory that supd empties still runs.
func TestStatusNamesDataThatARestartWouldLose(t *testing.T) {
	t.Parallel()
	released := builtin.For("redis").Spec()
	for i, name := range []string{"common.sh", "redis.sh"} {
		text, err := os.ReadFile("../programs/builtin/testdata/released/9afc05b/" + name)
		if err != nil {
			t.Fatal(err)
		}
		released.Scripts[i].Content = spec.EscapeTemplate(string(text))
	}
	for dir, atRisk := range map[string]bool{"/data": false, "/var/lib/redis": true} {
		n := servertest.New("node-1")
		n.Form(1)
		api, _ := serve(t, n)
		set := setOfImage(spec.Exec{Image: "redis:7", Args: []string{"--dir", dir}})
		set.Spec.Volumes = []spec.VolumeSpec{{Name: "data", MountPath: "/data"}}
		spec.Default(set)
		set.Spec.Network.Mode = set.Spec.NetworkMode(n.View().Cluster.Plan)
		tpl, _ := spec.Resolve(set.Spec, func(string) *spec.ProgramSpec { return released })
		n.Do(&state.PutSet{Namespace: spec.DefaultNS, Name: "db", UID: "a", Spec: set.Spec.Clone(), Template: tpl, Rules: state.RulesNow})
		n.Settle()
		problems, err := api.Problems(t.Context(), "")
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(problems); strings.Contains(got, "stores its data in "+dir) != atRisk {
			t.Errorf("with dir %s: got the problems %s, want a warning only for data outside the volume", dir, got)
		}
	}
}
