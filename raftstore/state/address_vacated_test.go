package state

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestVacatedPorts(t *testing.T) {
	t.Parallel()
	start := time.Unix(1e9, 0).UTC()
	vacate := func(v *View, port int, after time.Duration) *View {
		next := &tx{View: *v, now: start.Add(after)}
		next.vacate(&Member{Namespace: "default", Set: "web", IP: "10.0.0.1", Epoch: 1, Ports: map[string]int{"main": port}})
		return &next.View
	}
	expect := func(c Cluster, want ...int) {
		t.Helper()
		var got []int
		for v := range c.Vacated.All() {
			got = append(got, v.Ports...)
		}
		if !slices.Equal(got, want) {
			t.Errorf("vacated ports %v, want %v", got, want)
		}
	}
	two := vacate(vacate(New(), 1, 0), 2, time.Second)
	soon, later := vacate(two, 3, 2*time.Second), vacate(two, 4, AddressRest)
	expect(two.Cluster, 1, 2)
	expect(soon.Cluster, 1, 2, 3)
	expect(later.Cluster, 2, 4)
	expect(vacate(soon, 5, time.Hour).Cluster, 5)

	raw, err := json.Marshal(later.Cluster)
	if want := `"vacated":[{"namespace":"default","set":"web","ip":"10.0.0.1","ports":[2],"at":"2001-09-09T01:46:41Z"},{`; err != nil || !strings.Contains(string(raw), want) {
		t.Fatalf("stored as %s, %v; want it to contain %s", raw, err, want)
	}
	back := New()
	if err := strict(raw, &back.Cluster); err != nil {
		t.Fatal(err)
	}
	expect(vacate(back, 6, AddressRest).Cluster, 2, 4, 6)
	if err := strict([]byte(`{"vacated":[{"newer":1}]}`), new(Cluster)); err == nil {
		t.Error("a record with an unknown field was accepted")
	}
}
