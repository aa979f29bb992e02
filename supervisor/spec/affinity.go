package spec

import (
	"fmt"
	"slices"
	"strconv"
)

// Labels that every node has, under the keys that Kubernetes manifests use.
const (
	LabelOS       = "kubernetes.io/os"
	LabelArch     = "kubernetes.io/arch"
	LabelHostname = "kubernetes.io/hostname"
)

// NodeTerm describes nodes by their labels.
type NodeTerm struct {
	// The rules that a node must satisfy. All of them must match, and at least one is required.
	Match []LabelRule `json:"match"`
}

// LabelRule is a condition on one label.
type LabelRule struct {
	// The key of the node label.
	Key string `json:"key"`
	// In, NotIn, Exists, DoesNotExist, Gt or Lt. Gt and Lt compare integers. NotIn also matches nodes without the label.
	Operator string `json:"operator"`
	// The values to compare the label with. In and NotIn require at least one value. Gt and Lt require exactly one.
	Values []string `json:"values,omitempty"`
}

// Holds reports whether labels meet the rule. An invalid rule never holds.
func (r LabelRule) Holds(labels map[string]string) bool {
	value, has := labels[r.Key]
	switch r.Operator {
	case "In", "NotIn":
		return (has && slices.Contains(r.Values, value)) == (r.Operator == "In")
	case "Exists", "DoesNotExist":
		return has == (r.Operator == "Exists")
	}

	bound, ok := r.bound()
	n, err := strconv.Atoi(value)
	if !ok || err != nil {
		return false
	}
	return (r.Operator == "Gt" && n > bound) || (r.Operator == "Lt" && n < bound)
}

// bound is the number that Gt and Lt compare with.
func (r LabelRule) bound() (n int, ok bool) {
	if len(r.Values) != 1 {
		return 0, false
	}
	n, err := strconv.Atoi(r.Values[0])
	return n, err == nil
}

// AffinityAllows reports whether NodeAffinity allows a node with these labels.
func (p Placement) AffinityAllows(labels map[string]string) bool {
	return len(p.NodeAffinity) == 0 || slices.ContainsFunc(p.NodeAffinity, func(t NodeTerm) bool {
		return !slices.ContainsFunc(t.Match, func(r LabelRule) bool { return !r.Holds(labels) })
	})
}

func (v *validator) affinity(at string, p Placement) {
	if p.OnePer != "" {
		v.err(at+".onePer", CheckKeyValue(p.OnePer, ""))
	}
	for i, t := range p.NodeAffinity {
		at := fmt.Sprintf("%s.nodeAffinity[%d]", at, i)
		if len(t.Match) == 0 {
			v.bad(at, "a term requires at least one rule")
		}
		for j, r := range t.Match {
			v.labelRule(fmt.Sprintf("%s.match[%d]", at, j), r)
		}
	}
}

func (v *validator) labelRule(at string, r LabelRule) {
	v.err(at+".key", CheckKeyValue(r.Key, ""))
	v.oneOf(at+".operator", r.Operator, labelOperators...)
	switch _, number := r.bound(); {
	case (r.Operator == "In" || r.Operator == "NotIn") && len(r.Values) == 0:
		v.bad(at+".values", "operator %s requires at least one value", r.Operator)
	case (r.Operator == "Exists" || r.Operator == "DoesNotExist") && len(r.Values) > 0:
		v.bad(at+".values", "operator %s does not accept values", r.Operator)
	case (r.Operator == "Gt" || r.Operator == "Lt") && !number:
		v.bad(at+".values", "operator %s requires exactly one integer value", r.Operator)
	}
}

func cloneTerms(terms []NodeTerm) []NodeTerm {
	terms = slices.Clone(terms)
	for i := range terms {
		terms[i].Match = slices.Clone(terms[i].Match)
		for j, r := range terms[i].Match {
			terms[i].Match[j].Values = slices.Clone(r.Values)
		}
	}
	return terms
}
