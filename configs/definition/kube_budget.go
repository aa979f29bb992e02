package definition

import (
	"cmp"
	"slices"
	"strings"

	"supd/supervisor/core/template"
	"supd/supervisor/spec"
)

const kindBudget = "PodDisruptionBudget"

// budget is a PodDisruptionBudget. It creates no object. Each set has its own budget for all voluntary downtime, which
// must be at least as strict.
type budget struct {
	diag      func(format string, args ...any) Diagnostic
	namespace string
	selector  *node
	// least is minAvailable and most is maxUnavailable. Exactly one is set.
	least, most spec.IntOrString
}

func (k *kube) budget(n *node) {
	f := k.in(n, kindBudget)
	f.take("apiVersion")
	f.take("kind")
	meta := k.meta(n, f.take("metadata"))
	s := k.in(f.take("spec"), "PodDisruptionBudgetSpec")
	f.end()
	least := s.take("minAvailable")
	most := s.take("maxUnavailable")
	selector := s.take("selector")
	s.end()

	if (least == nil) == (most == nil) {
		k.errorf(n, "exactly one of spec.minAvailable and spec.maxUnavailable is required")
		return
	}
	at := cmp.Or(least, most)
	if _, err := spec.IntOrString(at.text).Of(1); err != nil {
		k.errorf(at, "%v", err)
		return
	}

	k.budgets = append(k.budgets, budget{
		diag:      func(format string, args ...any) Diagnostic { return k.at(at, format, args...) },
		namespace: meta.get("namespace").word(),
		selector:  selector,
		least:     spec.IntOrString(least.word()),
		most:      spec.IntOrString(most.word()),
	})
}

// selects reports whether a label selector matches. An empty selector matches everything.
func selects(n *node, have map[string]string) bool {
	if n.missing() {
		return false
	}
	for _, e := range keysOf(n.get("matchLabels")) {
		n.spend(lookupWork)
		if v, ok := have[e.key]; !ok || v != e.val.text {
			return false
		}
	}
	x := n.get("matchExpressions")
	return x.missing() || !slices.ContainsFunc(x.items, func(m *node) bool {
		match, ok := expressionMatches(m, have)
		return !ok || !match
	})
}

// checkBudgets compares every budget with the sets that it selects. Like duplicates, it only warns if a budget and a set
// share a namespace solely because of Options.Namespace.
func (x *setIndex) checkBudgets(budgets []budget) []Diagnostic {
	var out []Diagnostic
	for _, b := range budgets {
		selected := x.selected(b.namespace, b.selector)
		var sets []budgeted
		for _, d := range selected {
			x.work.Spend(template.Work(len(d.positions)) * lookupWork) // budgetOf copies the set
			sets = append(sets, budgetOf(d.set()))
		}
		out = append(out, b.checkAll(sets)...)
		if len(selected) == 0 {
			out = append(out, warning(b.diag("this PodDisruptionBudget has no effect because it does not select any StatefulSet in these files")))
		}
	}
	return out
}

func namespaceOf(ns string) string { return cmp.Or(ns, spec.DefaultNS) }

// budgeted is a set with its own budget, which rollouts, restarts and drains respect.
type budgeted struct {
	spec.Meta
	// sized is false if the files do not specify the set's replica count.
	sized bool
	// down is how many of its replicas may be down at the same time.
	replicas, down int
}

func budgetOf(set *spec.StatefulSet) budgeted {
	c := *set
	c.Spec = set.Spec.Clone()
	spec.Default(&c)
	out := budgeted{Meta: set.Metadata, down: 1}
	if set.Spec.Replicas == nil {
		return out
	}
	out.sized, out.replicas = true, *set.Spec.Replicas
	if o := c.Spec.UpdateStrategy.RollingUpdate; o != nil && o.MaxUnavailable != "" {
		if n, err := o.MaxUnavailable.OfRoundedDown(out.replicas); err == nil {
			out.down = n
		}
	}
	return out
}

// checkAll compares the budget with the sets that it selects. It counts their members together, as Kubernetes does.
func (b budget) checkAll(sets []budgeted) (out []Diagnostic) {
	var replicas, down int
	var names []string
	for _, s := range sets {
		if s.replicas > 0 {
			replicas += s.replicas
			down += min(s.down, s.replicas)
			names = append(names, s.Name)
		}
	}

	allowed, refused := b.allowed(replicas), false
	for _, s := range sets {
		diag := b.check(s, allowed)
		diag.Warning = diag.Warning || namespaceOf(s.Namespace) != namespaceOf(b.namespace)
		out = append(out, diag)
		refused = refused || !diag.Warning
	}

	if len(names) > 1 && down > allowed && !refused {
		return []Diagnostic{warning(b.diag("this PodDisruptionBudget is not enforced. It limits unavailable members to %d, "+
			"but the sets %s each have their own budget, so up to %d can be down at the same time",
			max(allowed, 0), strings.Join(names, ", "), down))}
	}
	return out
}

// check reports a set whose own budget is less strict than this one. allowed is how many members this one lets be down.
func (b budget) check(s budgeted, allowed int) Diagnostic {
	switch {
	case !s.sized:
		return warning(b.diag("cannot check this PodDisruptionBudget against updateStrategy.rollingUpdate.maxUnavailable of %s, "+
			"because these files do not specify that set's replica count", s.Name))
	case s.down <= allowed || s.replicas == 0:
		return warning(b.diag("this PodDisruptionBudget has no effect because %s already limits unavailable members to %d "+
			"(updateStrategy.rollingUpdate.maxUnavailable)", s.Name, s.down))
	case allowed < 1:
		return warning(b.diag("this PodDisruptionBudget is not enforced. It allows no disruption, "+
			"but drains and rollouts still stop members of %s, up to %d at a time", s.Name, s.down))
	}
	diag := b.diag("this PodDisruptionBudget limits unavailable members to %d, but %s allows %d. "+
		"Lower the set's updateStrategy.rollingUpdate.maxUnavailable", allowed, s.Name, s.down)
	diag.Warning = s.down <= b.allowed(s.replicas) || b.allowed(s.replicas) < 1 // released versions count each set alone, and accept these
	return diag
}

// allowed returns how many of replicas members may be down. Percentages are rounded up, as in Kubernetes.
func (b budget) allowed(replicas int) int {
	if b.most != "" {
		n, err := b.most.Of(replicas)
		if err != nil || b.most == "0%" {
			return 0
		}
		return n
	}
	n, err := b.least.Of(replicas)
	if err != nil {
		return 0
	}
	if b.least == "0%" {
		n = 0
	}
	return replicas - n
}
