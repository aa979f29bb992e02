package preview

import (
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/api"
)

// Every risk follows from a difference between two Views, and not from the command that caused it. An apply, a rollback and an
// undelete are therefore judged alike, and a command that changes nothing has no risk.

// SamePassphrase reports whether two secrets of a namespace have the same passphrase.
type SamePassphrase func(v *state.View, ns, first, second string) (bool, error)

// Risks returns the ways in which a change of a definition or a secret would lose data or give a wrong result.
func Risks(before, after *state.View, cmd state.Command, isSame SamePassphrase) ([]api.Risk, error) {
	switch c := cmd.(type) {
	case *state.PutSecret:
		return secretRisks(before, after, c.Namespace, c.Name), nil
	case *state.DeleteSecret:
		return secretRisks(before, after, c.Namespace, c.Name), nil
	}

	traits := state.TraitsOf(cmd)
	set := after.Set(state.NamespaceOf(cmd), traits.Set)
	if !traits.Redefines || set == nil || set.Deleting {
		return nil, nil
	}
	ofArchive, err := archiveRisks(before, after, set, isSame)
	return slices.Concat(dataRisks(before, after, set), ofArchive), err
}
