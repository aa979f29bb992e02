package definition

import (
	"reflect"
	"testing"
	"time"

	"supd/supervisor/spec"
)

const failoverHCL = `statefulset "db" {
  failover {
    after           = "20s"
    automatic       = false
    synchronous     = "Preferred"
    password_secret = "db/copy"
  }
  volume "data" {}
  process "db" {
    command = ["db"]
    port "sql" { port = 5432 }
    replication {
      rejoin         = ["ctl", "rejoin", "${volume.data}"]
      follow         = ["ctl", "follow"]
      detach         = ["ctl", "detach"]
      promote        = ["ctl", "promote"]
      status         = ["ctl", "status"]
      volatile       = true
      port           = "sql"
      timeout        = "2m"
      rejoin_timeout = "1h"
    }
  }
}
`

const failoverYAML = `apiVersion: supd/v1
kind: StatefulSet
metadata: {name: db}
spec:
  failover: {after: 20s, automatic: false, synchronous: Preferred, passwordSecret: db/copy}
  volumes: [{name: data}]
  processes:
  - name: db
    command: [db]
    ports: [{name: sql, port: 5432}]
    replication:
      rejoin: [ctl, rejoin, "${volume.data}"]
      follow: [ctl, follow]
      detach: [ctl, detach]
      promote: [ctl, promote]
      status: [ctl, status]
      volatile: true
      port: sql
      timeout: 2m
      rejoinTimeout: 1h
`

func decodeOnlySet(t *testing.T, name, text string) *spec.StatefulSet {
	t.Helper()
	objects, diags := Decode([]Source{{Name: name, Data: []byte(text)}})
	if HasErrors(diags) || len(objects) != 1 {
		t.Fatalf("%s: got %d objects and %v, want one object and no errors", name, len(objects), diags)
	}
	set, ok := objects[0].(*spec.StatefulSet)
	if !ok {
		t.Fatalf("%s: got a %T, want a StatefulSet", name, objects[0])
	}
	return set
}

func TestFailoverIsTheSameInBothFormats(t *testing.T) {
	t.Parallel()
	failover := &spec.FailoverSpec{After: new(spec.Duration(20 * time.Second)), Automatic: new(false), Synchronous: spec.SyncPreferred, PasswordSecret: "db/copy"}
	commands := &spec.Replication{
		Rejoin: []string{"ctl", "rejoin", "${volume.data}"}, Follow: []string{"ctl", "follow"}, Detach: []string{"ctl", "detach"},
		Promote: []string{"ctl", "promote"}, Status: []string{"ctl", "status"},
		Volatile: true, Port: "sql", Timeout: new(spec.Duration(2 * time.Minute)), RejoinTimeout: new(spec.Duration(time.Hour)),
	}
	for name, text := range map[string]string{"db.hcl": failoverHCL, "db.yaml": failoverYAML} {
		got := decodeOnlySet(t, name, text).Spec
		if !reflect.DeepEqual(got.Failover, failover) || !reflect.DeepEqual(got.Processes[0].Replication, commands) {
			t.Errorf("%s: got %+v and %+v, want %+v and %+v", name, got.Failover, got.Processes[0].Replication, failover, commands)
		}
	}
}

func TestAnEmptyFailoverBlockEnablesFailover(t *testing.T) {
	t.Parallel()
	for name, text := range map[string]string{
		"db.hcl":  "statefulset \"db\" {\nfailover {}\nvolume \"data\" {}\nprocess \"db\" { image = \"postgres\" }\n}\n",
		"db.yaml": "apiVersion: supd/v1\nkind: StatefulSet\nmetadata: {name: db}\nspec: {failover: {}, volumes: [{name: data}], processes: [{name: db, image: postgres}]}\n",
	} {
		if f := decodeOnlySet(t, name, text).Spec.Failover; f == nil || !f.IsAutomatic() || f.Wait() != 10*time.Second {
			t.Errorf("%s: got %+v, want failover with its defaults", name, f)
		}
	}
}
