package reconcile

import (
	"cmp"
	"strings"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// Key names a member.
type Key struct {
	Namespace, Set string
	Ordinal        int
}

// Name is "web-0".
func (k Key) Name() string { return spec.MemberName(k.Set, k.Ordinal) }

// String returns the name that the keeper uses for the member, such as "default/web-0".
func (k Key) String() string { return k.Namespace + "/" + k.Name() }

// KeyOf parses a member name in the keeper's format.
func KeyOf(member string) (Key, bool) {
	namespace, name, _ := strings.Cut(member, "/")
	set, ordinal, ok := spec.SplitMember(name)
	return Key{namespace, set, ordinal}, ok && namespace != ""
}

// ParseKey checks a member's name from an API request.
func ParseKey(namespace, member string) (Key, error) {
	set, ordinal, ok := spec.SplitMember(member)
	if !ok || spec.CheckLabel(namespace) != nil || spec.CheckLabel(member) != nil {
		return Key{}, spec.Errorf(spec.CodeInvalid, "invalid member name %q in namespace %q: expected a name such as web-0", member, namespace)
	}
	return Key{namespace, set, ordinal}, nil
}

// KeyOfMember returns the key of m.
func KeyOfMember(m *state.Member) Key { return Key{m.Namespace, m.Set, m.Ordinal} }

// CompareKeys orders keys by namespace, set and ordinal.
func CompareKeys(a, b Key) int {
	return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Set, b.Set), cmp.Compare(a.Ordinal, b.Ordinal))
}

// ExecID names one exec of a process.
type ExecID struct {
	Epoch uint64    `json:"epoch"`
	PID   int       `json:"pid"`
	Since time.Time `json:"since"`
}

// ExecOf returns the exec that a record shows.
func ExecOf(s keeper.Status) ExecID { return ExecID{s.Epoch, s.PID, s.StartedAt.UTC().Round(0)} }

// Equal reports whether both identify the same exec, even if one was read from a file.
func (e ExecID) Equal(o ExecID) bool {
	return e.Epoch == o.Epoch && e.PID == o.PID && e.PID != 0 && e.Since.Equal(o.Since)
}
