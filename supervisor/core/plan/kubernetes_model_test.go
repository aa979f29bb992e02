package plan_test

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"supd/supervisor/spec"
)

// kube models what the Kubernetes documentation says about a StatefulSet's pods while nothing fails. It decides which pods
// start and stop, given which are down, starting or available. It is written from "StatefulSets" (Deployment and Scaling
// Guarantees, Pod Management Policies, Update Strategies, Partitions, Maximum unavailable Pods, Start ordinal, Minimum
// ready seconds) and KEP-961, and uses none of supd's logic.
//
// supd deliberately differs in four places, which are marked below:
//   - scale-down: Members are removed one at a time, highest first, under Parallel too. Each waits until the previous one
//     is gone and the others are healthy, because removing data is never urgent.
//   - repair: A member that has run restarts without waiting for others. With OrderedReady, Kubernetes holds such a pod
//     back while a lower one is down, so one unhealthy pod blocks the return of another.
//   - one budget: maxUnavailable bounds rollouts and scaling together, and a free slot is used immediately with any
//     policy. Kubernetes does that under Parallel. With OrderedReady it waits for a whole batch, and for the end of all
//     scaling. Each pod that has never started lowers the budget, down to 1. There is no difference if maxUnavailable is 1.
//   - trial: Beside pods with another template, at most maxUnavailable pods try a template that all pods have never run.
//     Further new pods wait, under Parallel too.
//
// A fifth difference does not show here, because the tests always set minReady. Without it, a rollout waits for 10 s
// after each member.
type kube struct {
	want    definition
	current string // the last template that all pods ran
	pods    map[int]*pod
	proven  []string // all templates that all pods have run
}

// definition is the desired state of a set. Besides events, it is the model's only input.
type definition struct {
	start, replicas int
	policy          string
	strategy        string
	partition       int
	max             string // maxUnavailable, a number or a percentage
	minReady        bool
	template        string
}

func (w definition) String() string {
	s := fmt.Sprintf("%s: %d from %d, %s, %s", w.template, w.replicas, w.start, w.policy, w.strategy)
	if w.strategy == spec.RollingUpdate {
		s += fmt.Sprintf(", partition %d, maxUnavailable %s", w.partition, w.max)
	}
	if w.minReady {
		s += ", minReady"
	}
	return s
}

// wants reports whether an ordinal is one of the set's.
func (w definition) wants(o int) bool { return o >= w.start && o < w.start+w.replicas }

// unavailable follows the controller (getStatefulSetMaxUnavailable), which rounds a percentage down, to at least 1. The
// documentation says that it rounds up.
func (w definition) unavailable() int {
	if percent, ok := strings.CutSuffix(w.max, "%"); ok {
		return max(1, int(math.Floor(atof(percent)*float64(w.replicas)/100)))
	}
	return int(atof(cmp.Or(w.max, "1")))
}

func atof(text string) float64 {
	f, err := strconv.ParseFloat(text, 64)
	if err != nil {
		panic(err)
	}
	return f
}

type pod struct {
	template string
	phase    phase
}

type phase int

const (
	down phase = iota // the pod has run, and must start again
	starting
	ready // but not yet for minReady
	available
	stopping
)

func newKube(w definition) *kube { return &kube{want: w, current: w.template, pods: map[int]*pod{}} }

// delete is "kubectl delete pod".
func (k *kube) delete(o int) { k.pods[o].phase = stopping }

// happens applies a pod's next event: it becomes ready, or it exits.
func (k *kube) happens(o int) {
	switch p := k.pods[o]; {
	case p.phase == starting && k.want.minReady:
		p.phase = ready
	case p.phase == starting:
		p.phase = available
	case k.want.wants(o):
		p.phase = down
	default:
		delete(k.pods, o)
	}
}

// passes lets the minReady period elapse.
func (k *kube) passes() {
	for _, p := range k.pods {
		if p.phase == ready {
			p.phase = available
		}
	}
}

// pending returns the pods that are starting or stopping.
func (k *kube) pending() (out []int) {
	for o, p := range k.pods {
		if p.phase == starting || p.phase == stopping {
			out = append(out, o)
		}
	}
	slices.Sort(out)
	return out
}

// act returns the pods that are started and stopped now.
func (k *kube) act() (did []string) {
	did = append(did, k.create()...)
	did = append(did, k.remove()...)
	return append(did, k.update()...)
}

// create starts pods: "Pods are created sequentially, in order from {0..N-1}", each when all its predecessors are available.
// Under Parallel they all start together.
func (k *kube) create() (did []string) {
	anyOutdated := false
	for o, p := range k.pods {
		anyOutdated = anyOutdated || (k.want.wants(o) && p.template != k.want.template)
	}

	for o := k.want.start; k.want.wants(o); o++ {
		p := k.pods[o]
		if p != nil && p.phase != down {
			continue
		}
		ranBefore := p != nil
		if k.want.policy != spec.Parallel && !ranBefore /* repair */ && !k.allAvailable(o) {
			continue
		}
		if !ranBefore && anyOutdated && k.trialIsFull(k.next(o)) { // trial
			continue
		}
		k.pods[o] = &pod{template: k.next(o), phase: starting}
		did = append(did, fmt.Sprintf("start %d of %s", o, k.next(o)))
	}
	return did
}

func (k *kube) trialIsFull(template string) bool {
	trying := 0
	for o, p := range k.pods {
		isNext := p.phase == stopping || p.phase == down
		if k.want.wants(o) && (isNext || (p.template == template && p.phase != available)) {
			trying++
		}
	}
	return template != k.current && !slices.Contains(k.proven, template) && trying >= k.want.unavailable()
}

// next returns the template of a pod's next start. Pods below the partition are "recreated at the previous version".
func (k *kube) next(o int) string {
	if k.want.strategy == spec.RollingUpdate && o < k.want.partition {
		return k.current
	}
	return k.want.template
}

// allAvailable reports whether the desired pods below an ordinal are available.
func (k *kube) allAvailable(below int) bool {
	for o := k.want.start; k.want.wants(o) && o < below; o++ {
		if p := k.pods[o]; p == nil || p.phase != available {
			return false
		}
	}
	return true
}

// remove stops surplus pods. They are "terminated in reverse order, from {N-1..0}", each when "all of its successors are
// completely shutdown" and its predecessors are available.
func (k *kube) remove() (did []string) {
	highest := -1
	for o, p := range k.pods {
		if k.want.wants(o) {
			continue
		}
		if p.phase != available { // scale-down
			return nil
		}
		highest = max(highest, o)
	}
	if highest < 0 || !k.allAvailable(k.want.start+k.want.replicas) { // scale-down
		return nil
	}
	k.pods[highest].phase = stopping
	return []string{fmt.Sprintf("stop %d", highest)}
}

// update stops outdated pods "from the largest ordinal to the smallest", down to the partition, while fewer than
// maxUnavailable are unavailable.
func (k *kube) update() (did []string) {
	if k.want.strategy != spec.RollingUpdate {
		return nil
	}
	unavailable := 0
	for o, p := range k.pods {
		if (k.want.wants(o) && p.phase != available) || p.phase == stopping { // one budget
			unavailable++
		}
	}
	budget := k.want.unavailable()
	for o := k.want.start; k.want.wants(o); o++ {
		if k.pods[o] == nil { // one budget
			budget = max(budget-1, 1)
		}
	}

	for o := k.want.start + k.want.replicas - 1; o >= max(k.want.start, k.want.partition) && unavailable < budget; o-- {
		if p := k.pods[o]; p != nil && p.phase == available && p.template != k.want.template {
			p.phase = stopping
			unavailable++
			did = append(did, fmt.Sprintf("stop %d", o))
		}
	}
	return did
}

// settled records the desired template as current once all pods run it.
func (k *kube) settled() {
	for o := k.want.start; k.want.wants(o); o++ {
		if k.pods[o].template != k.want.template {
			return
		}
	}
	if k.want.replicas > 0 {
		k.current = k.want.template
		k.proven = append(k.proven, k.current)
	}
}
