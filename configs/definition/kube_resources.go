package definition

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"supd/supervisor/spec"
)

// resources translates limits. Requests only affect scheduling, and are ignored.
func (w *workload) resources(n, out *node) {
	f := w.in(n, "ResourceRequirements")
	if l := f.take("limits"); l != nil {
		limits := l.derive(object)
		for _, e := range l.keys {
			switch {
			case e.val.text == "0": // no limit
			case e.key == "cpu" || e.key == "memory":
				limits.set(e.key, e.val)
			case e.key == "ephemeral-storage":
				w.ignored = append(w.ignored, e.val.path)
			case !isFalse(e.val):
				w.errorf(e.val, "a limit on %s is %s", e.key, notYet)
			}
		}
		if w.want(l, object) && len(limits.keys) > 0 {
			out.set("limits", limits)
		}
	}
	f.end()
}

// resourceField returns the template for a resourceFieldRef, or nil after an error. As in Kubernetes, the value is rounded
// up, a missing request defaults to the limit or 0, and a missing limit defaults to the node's capacity.
func (w *workload) resourceField(n *node) *node {
	f := w.in(n, "ResourceFieldSelector")
	name := f.take("containerName").word()
	resource := f.take("resource").word()
	divisor := f.take("divisor").word()
	f.end()

	container := w.current
	if name != "" {
		container = cmp.Or(itemNamed(w.podSpec.get("containers"), name), itemNamed(w.podSpec.get("initContainers"), name))
	}
	bound, what, _ := strings.Cut(resource, ".")
	switch {
	case container == nil:
		w.errorf(n, "containerName must be the name of a container in the pod")
		return nil
	case (bound != "limits" && bound != "requests") || (what != "cpu" && what != "memory"):
		w.errorf(n, "unsupported resource %q (supported resources: limits.cpu, limits.memory, requests.cpu, requests.memory)", resource)
		return nil
	}

	if divisor == "" || divisor == "0" {
		divisor = "1"
	}
	all := container.get("resources")
	amount, err := amountOf(what, cmp.Or(all.get(bound).get(what).word(), all.get("limits").get(what).word(), "0"))
	unit, unitErr := amountOf(what, divisor)
	switch {
	case err != nil:
		w.errorf(n, "%s: %v", resource, err)
		return nil
	case unitErr != nil || unit <= 0:
		w.errorf(n, "%q is not a valid divisor for %s", divisor, what)
		return nil
	case amount > 0:
		return n.str(strconv.FormatInt((amount-1)/unit+1, 10))
	case bound == "requests":
		return n.str("0")
	case what == "cpu":
		return n.str(fmt.Sprintf("${ceil(node.cpus * 1000 / %d)}", unit))
	}
	return n.str(fmt.Sprintf("${ceil(node.memory / %d)}", unit))
}

// amountOf reads a quantity of cpu in thousandths, or of memory in bytes.
func amountOf(resource, text string) (int64, error) {
	switch {
	case text == "0":
		return 0, nil
	case resource == "cpu":
		return spec.CPUMilli(text)
	}
	return spec.Quantity(text).Bytes()
}
