package definition

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"supd/supervisor/core/template"
	"supd/supervisor/spec"
)

func TestSubPathExpr(t *testing.T) {
	t.Parallel()
	const env = "env: [{name: ID, valueFrom: {fieldRef: {fieldPath: metadata.uid}}}, {name: S, valueFrom: {secretKeyRef: {name: x, key: y}}}]"
	for fields, want := range map[string]string{
		"subPathExpr: 'logs/$(ID)'":          "${member.uid} logs/${env.ID}",
		"subPathExpr: '$(NONE)'":             "$(NONE) is not one of the container's environment variables",
		"subPathExpr: '$(S)'":                "$(S) refers to a secret",
		"subPathExpr: '../$(ID)'":            "must be a relative path",
		"subPathExpr: '$(ID)', subPath: one": "mutually exclusive",
	} {
		text := inContainer(env+", volumeMounts: [@]", "name: scratch; mountPath: /y")(fields)
		objs, diags := Decode([]Source{{Name: "x.yaml", Data: []byte(text)}})
		got := fmt.Sprint(diags)
		if !HasErrors(diags) {
			p := objs[0].(*spec.StatefulSet).Spec.Processes[0]
			got = p.Env[0].Value + " " + p.Mounts[0].SubPathExpr
			roundTrip(t, objs[0])
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", fields, got, want)
		}
	}
}

func TestHostPortWithoutHostNetworkIsAWarning(t *testing.T) {
	t.Parallel()
	for hostNetwork, warns := range map[string]bool{"true": false, "false": true} {
		text := strings.Replace(kubePlaces["ContainerPort"]("hostPort: 81"), "containers:", "hostNetwork: "+hostNetwork+", containers:", 1)
		_, diags := Decode([]Source{{Name: "x.yaml", Data: []byte(text)}})
		if HasErrors(diags) || strings.Contains(fmt.Sprint(diags), "not reachable at its node's address") != warns {
			t.Errorf("hostNetwork %s: got %v, want no error, and a warning: %t", hostNetwork, diags, warns)
		}
	}
}

// TestExpansionAllocatesNoMoreThanItsBudget is not parallel, because it counts the allocations of the whole process.
func TestExpansionAllocatesNoMoreThanItsBudget(t *testing.T) {
	const size = 1 << 20
	known := vars{"K": {kind: literalVar, text: strings.Repeat("x", 400_000)}}
	value := &node{text: strings.Repeat("$(K)", 100_000), work: template.BudgetFor(size)}

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	if value.work.Run(func() { expandVars(value, known) }) {
		t.Fatal("the budget covered an expansion to 40 GB")
	}
	runtime.ReadMemStats(&after)

	allocated := int(after.TotalAlloc - before.TotalAlloc)
	if budget := template.BudgetFor(size); !budget.Run(func() { budget.Spend(template.Bytes(allocated)) }) {
		t.Errorf("the expansion allocated %d MiB, which its budget does not cover", allocated>>20)
	}
}
