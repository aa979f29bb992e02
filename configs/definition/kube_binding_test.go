package definition

import (
	"fmt"
	"strings"
	"testing"
)

func TestAClaimThatAsksForExistingStorageIsAnError(t *testing.T) {
	t.Parallel()
	const set = `apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  volumeClaimTemplates: [{metadata: {name: data}, spec: {%s}}]
  template:
    metadata: {labels: {app: db}}
    spec:
      containers: [{name: db, image: db, volumeMounts: [{name: data, mountPath: /data}, {name: files, mountPath: /files}]}]
      volumes: [{name: files, persistentVolumeClaim: {claimName: uploads}}]
`
	const (
		claim  = "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: %s}, spec: {volumeName: old}}"
		volume = "{apiVersion: v1, kind: PersistentVolume, metadata: {name: old}, spec: {claimRef: {%s}}}"
	)

	for name, c := range map[string]struct{ template, other, empty, field string }{
		"a template with volumeName":       {template: "volumeName: old", empty: "data", field: "volumeName"},
		"a template with a selector":       {template: "selector: {matchLabels: {a: b}}", empty: "data", field: "selector"},
		"a template that is only read":     {template: "accessModes: [ReadOnlyMany]", empty: "data", field: "accessModes"},
		"a bound claim that the pod names": {other: fmt.Sprintf(claim, "uploads"), empty: "uploads", field: "volumeName"},
		"a bound claim of one member":      {other: fmt.Sprintf(claim, "data-db-0"), empty: "data", field: "volumeName"},
		"a volume reserved for a member":   {other: fmt.Sprintf(volume, "name: data-db-0, namespace: default"), empty: "data", field: "claimRef"},
		"an empty volumeName":              {template: `volumeName: "", selector: {}`},
		"a template that is also written":  {template: "accessModes: [ReadOnlyMany, ReadWriteOnce]"},
		"a bound claim of another set":     {other: fmt.Sprintf(claim, "data-db-old-0")},
		"a bound claim of a similar name":  {other: fmt.Sprintf(claim, "uploads2")},
		"a volume for another namespace":   {other: fmt.Sprintf(volume, "name: data-db-0, namespace: shop")},
	} {
		files := []Source{{Name: "set.yaml", Data: fmt.Appendf(nil, set, c.template)}}
		if c.other != "" {
			files = append(files, Source{Name: "other.yaml", Data: []byte(c.other)})
		}

		for _, onlySets := range []bool{false, true} {
			_, diags := Options{OnlySets: onlySets}.Parse(files)
			got := fmt.Sprint(diags)
			namesBothWays := strings.Contains(got, "--member db-0 --volume "+c.empty+")") && strings.Contains(got, "remove "+c.field)
			if want := c.empty != ""; HasErrors(diags) != want || namesBothWays != want {
				t.Errorf("%s, with OnlySets %t: got %s, want an error that names the import and the field: %t", name, onlySets, got, want)
			}
		}
	}
}
