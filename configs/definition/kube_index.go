package definition

import (
	"cmp"

	"supd/supervisor/core/template"
	"supd/supervisor/spec"
)

// setIndex finds the sets that a service or a selector refers to, without comparing it with every set.
type setIndex struct {
	// isIncomplete means that a set is missing because of an error that was reported already.
	isIncomplete bool

	options   Options
	work      *template.Budget
	byName    map[docName]*Definition
	byService map[docName][]*Definition
	// byLabel has the sets of manifests under each label of their templates, and under the empty label.
	byLabel map[podLabel][]*Definition
}

type podLabel struct{ namespace, key, value string }

func (o Options) indexSets(defs []Definition, work *template.Budget) *setIndex {
	x := &setIndex{options: o, work: work, byName: map[docName]*Definition{}, byService: map[docName][]*Definition{}, byLabel: map[podLabel][]*Definition{}}
	for i := range defs {
		d := &defs[i]
		set, ok := d.Object.(*spec.StatefulSet)
		if !ok {
			continue
		}
		ns := o.namespace(set.Metadata.Namespace)
		x.byName[docName{ns, set.Metadata.Name}] = d
		service := docName{ns, cmp.Or(set.Spec.ServiceName, set.Metadata.Name)}
		x.byService[service] = append(x.byService[service], d)

		if d.podLabels == nil {
			continue
		}
		x.byLabel[podLabel{namespace: ns}] = append(x.byLabel[podLabel{namespace: ns}], d)
		for k, v := range d.podLabels {
			if l := (podLabel{ns, k, v}); k != "" {
				x.byLabel[l] = append(x.byLabel[l], d)
			}
		}
	}
	return x
}

// selected returns the sets of a namespace whose templates match a label selector, in the order of the files.
func (x *setIndex) selected(namespace string, selector *node) (out []*Definition) {
	namespace = x.options.namespace(namespace)
	fewest := x.byLabel[podLabel{namespace: namespace}]
	for _, e := range keysOf(selector.get("matchLabels")) {
		if with := x.byLabel[podLabel{namespace, e.key, e.val.text}]; e.key != "" && len(with) < len(fewest) {
			fewest = with
		}
	}
	for _, d := range fewest {
		x.work.Spend(lookupWork)
		if selects(selector, d.podLabels) {
			out = append(out, d)
		}
	}
	return out
}

// set returns the object of a definition that the index has.
func (d *Definition) set() *spec.StatefulSet { return d.Object.(*spec.StatefulSet) }
