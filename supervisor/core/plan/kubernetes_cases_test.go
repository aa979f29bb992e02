package plan_test

import (
	"strings"
	"testing"

	"supd/supervisor/spec"
)

// Each case is a statement of the Kubernetes documentation, with the sequence of starts and stops that it implies. The
// script also runs against the model, so the cases check the model too. Of the possible next events, that of the lowest
// ordinal happens first. In want, commas join the steps that begin together.
func TestKubernetesDocumentedExamples(t *testing.T) {
	t.Parallel()
	web := definition{replicas: 3, policy: spec.OrderedReady, strategy: spec.RollingUpdate, max: "1", template: "a"}
	for _, c := range []struct {
		name string
		with func(w *definition)
		do   []func(b *comparison)
		want string // the sequence that the last step causes
	}{
		{
			name: "web-1 will not be deployed before web-0 is Running and Ready",
			want: "start 0 of a; start 1 of a; start 2 of a",
		},
		{
			name: "Parallel: to launch all Pods in parallel",
			with: parallel,
			want: "start 0 of a, start 1 of a, start 2 of a",
		},
		{
			name: "with replicas=1 web-2 is terminated first, web-1 not until web-2 is deleted",
			do:   does(func(w *definition) { w.replicas = 1 }),
			want: "stop 2; stop 1",
		},
		{
			name: "scaling up continues from the highest ordinal",
			do:   does(func(w *definition) { w.replicas = 5 }),
			want: "start 3 of a; start 4 of a",
		},
		{
			name: "a set that was scaled to 0 starts in order again",
			do:   does(func(w *definition) { w.replicas = 0 }, func(w *definition) { w.replicas = 2 }),
			want: "start 0 of a; start 1 of a",
		},
		{
			name: "a rolling update goes from the largest ordinal to the smallest, one at a time",
			do:   does(template("b")),
			want: "stop 2; start 2 of b; stop 1; start 1 of b; stop 0; start 0 of b",
		},
		{
			name: "Parallel does not change the order of updates",
			with: parallel,
			do:   does(template("b")),
			want: "stop 2; start 2 of b; stop 1; start 1 of b; stop 0; start 0 of b",
		},
		{
			name: "only Pods at or above the partition are updated",
			do:   does(partition(2), template("b")),
			want: "stop 2; start 2 of b",
		},
		{
			name: "a partition above all replicas: updates are not propagated",
			do:   does(partition(4), template("b")),
		},
		{
			name: "below the partition even deleted Pods are recreated at the previous version",
			do:   append(does(partition(2), template("b")), deletes(0)),
			want: "start 0 of a",
		},
		{
			name: "above the partition deleted Pods are recreated at the new version",
			do:   append(does(partition(2), template("b")), deletes(2)),
			want: "start 2 of b",
		},
		{
			name: "lowering the partition continues a phased rollout",
			do:   does(partition(3), template("b"), partition(2), partition(0)),
			want: "stop 1; start 1 of b; stop 0; start 0 of b",
		},
		{
			name: "raising the partition does not revert updated Pods",
			do:   does(partition(1), template("b"), partition(3)),
		},
		{
			name: "a Pod below a raised partition is reverted when it is deleted",
			do:   append(does(partition(1), template("b"), partition(3)), deletes(2)),
			want: "start 2 of a",
		},
		{
			name: "a rollback is a rolling update as well",
			do:   does(template("b"), template("a")),
			want: "stop 2; start 2 of a; stop 1; start 1 of a; stop 0; start 0 of a",
		},
		{
			name: "OnDelete: the controller will not automatically update",
			do:   does(onDelete, template("b")),
		},
		{
			name: "OnDelete: a deleted Pod is recreated at the new version",
			do:   append(does(onDelete, template("b")), deletes(1)),
			want: "start 1 of b",
		},
		{
			name: "changing OnDelete to RollingUpdate updates the remaining Pods",
			do: append(does(onDelete, template("b")), deletes(1),
				puts(func(w *definition) { w.strategy, w.max = spec.RollingUpdate, "1" })),
			want: "stop 2; start 2 of b; stop 0; start 0 of b",
		},
		{
			name: "maxUnavailable 2 of 4: a free slot in the budget is used immediately (KEP-961, choice 2)",
			with: func(w *definition) { w.replicas, w.max = 4, "2"; parallel(w) },
			do:   does(template("b")),
			want: "stop 3, stop 2; start 2 of b; stop 1; start 1 of b; stop 0; start 0 of b; start 3 of b",
		},
		{
			name: "a percentage of maxUnavailable is rounded down",
			with: func(w *definition) { w.replicas, w.max = 5, "30%"; parallel(w) },
			do:   does(partition(3), template("b")),
			want: "stop 4; start 4 of b; stop 3; start 3 of b",
		},
		{
			name: "minReadySeconds: the next Pod is updated when the previous one is available",
			with: func(w *definition) { w.minReady = true },
			do:   does(template("b")),
			want: "stop 2; start 2 of b; stop 1; start 1 of b; stop 0; start 0 of b",
		},
		{
			name: "start ordinal 2 with 3 replicas: web-2, web-3 and web-4",
			with: func(w *definition) { w.start = 2 },
			want: "start 2 of a; start 3 of a; start 4 of a",
		},
		{
			name: "increasing the start ordinal",
			do:   does(func(w *definition) { w.start = 2 }),
			want: "start 3 of a; start 4 of a; stop 1; stop 0",
		},
		{
			name: "removing the start ordinal",
			with: func(w *definition) { w.start = 2 },
			do:   does(func(w *definition) { w.start = 0 }),
			want: "start 0 of a; start 1 of a; stop 4; stop 3",
		},
		{
			name: "scaling takes precedence over updates, upwards",
			do:   does(func(w *definition) { w.replicas, w.template = 5, "b" }),
			want: "start 3 of b; start 4 of b; stop 2; start 2 of b; stop 1; start 1 of b; stop 0; start 0 of b",
		},
		{
			name: "scaling takes precedence over updates, downwards",
			with: func(w *definition) { w.replicas = 4 },
			do:   does(func(w *definition) { w.replicas, w.template = 2, "b" }),
			want: "stop 3; stop 2; stop 1; start 1 of b; stop 0; start 0 of b",
		},
		// In the following cases supd differs from Kubernetes. The model marks these differences.
		{
			name: "scale-down: one at a time under Parallel too",
			with: parallel,
			do:   does(func(w *definition) { w.replicas = 0 }),
			want: "stop 2; stop 1; stop 0",
		},
		{
			name: "repair: a member restarts without waiting for lower ones",
			do:   []func(b *comparison){func(b *comparison) { b.pick = last }, deletes(0, 2)},
			want: "start 2 of a; start 0 of a",
		},
		{
			name: "one budget: a free slot is used immediately under OrderedReady too",
			with: func(w *definition) { w.replicas, w.max = 4, "2" },
			do:   does(template("b")),
			want: "stop 3, stop 2; start 2 of b; stop 1; start 1 of b; stop 0; start 0 of b; start 3 of b",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			w := web
			if c.with != nil {
				c.with(&w)
			}
			b := newComparison(t, w, func(int) int { return 0 })
			for _, do := range c.do {
				b.did = nil
				do(b)
			}
			if got := strings.Join(b.did, "; "); got != c.want {
				b.fail("supd did %q, want %q", got, c.want)
			}
		})
	}
}

func parallel(w *definition) { w.policy = spec.Parallel }

func onDelete(w *definition) { w.strategy, w.max = spec.OnDelete, "" }

func template(name string) func(*definition) { return func(w *definition) { w.template = name } }

func partition(p int) func(*definition) { return func(w *definition) { w.partition = p } }

// puts applies a changed definition.
func puts(change func(w *definition)) func(b *comparison) {
	return func(b *comparison) {
		w := b.k.want
		change(&w)
		b.put(w)
	}
}

func does(changes ...func(w *definition)) (out []func(b *comparison)) {
	for _, c := range changes {
		out = append(out, puts(c))
	}
	return out
}

func deletes(ordinals ...int) func(b *comparison) {
	return func(b *comparison) { b.delete(ordinals...) }
}

// last picks the event of the highest ordinal.
func last(n int) int { return n - 1 }
