package state_test

import (
	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// namespaceStory has rules, a quota and a set of a limited account.
func namespaceStory() []state.Command {
	set := unnumbered("a")
	set.Namespace, set.Limited = "shop", true
	return []state.Command{
		&state.SetRestricted{Restricted: true},
		&state.PutNamespace{Name: "shop", UID: "ns1", Spec: spec.NamespaceSpec{Users: []string{"www-data"}, Quota: spec.Quota{Members: new(2)}}},
		set,
		&state.ScaleSet{Namespace: "shop", Name: "many", Replicas: 3}, // refused: the quota allows two members
		&state.DeleteNamespace{Name: "shop"},                          // refused: the namespace has a set
		&state.PutNamespace{Name: "blog", UID: "ns2"},
		&state.DeleteNamespace{Name: "blog"},
	}
}
