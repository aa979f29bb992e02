package state

import "cmp"

// Traits describes a command to the code that handles all commands alike. Kind, WhenFrozen and Scope are required.
type Traits struct {
	// Kind names the command in the log, so it never changes.
	Kind       string
	WhenFrozen FrozenRule
	Scope      Scope

	// Redefines means that a user changes the definition or the size of a set, so the rules and the quota of its
	// namespace apply. Set is the name in every command that can do so.
	Redefines bool
	Set       string
	// HidesData means that the new definition cuts the set's members off from data, which a user has confirmed.
	HidesData bool
	// Object names what the command adds to its namespace, such as "service web". A redefined set needs none.
	Object string
	// AffectsRollout means that the command begins, pauses or reverses the restarts of a set's members.
	AffectsRollout bool

	// Ordinal is the member that a planned command acts on, or nil. Slots are the reservations that it makes.
	Ordinal *int
	Slots   []Slot
	// Step describes what a planned command will do once the cluster is unfrozen, such as "will be started".
	Step string
}

// FrozenRule says how a frozen cluster answers a command.
type FrozenRule int

// The rules for a frozen cluster.
const (
	Accepted FrozenRule = iota + 1 // the command only records a request or a fact
	Refused                        // the command is planned, or takes effect without the planner
)

// Scope says how much of the View a reader must examine after a command.
type Scope int

// The scopes. ClusterWide is always safe.
const (
	WithinSets  Scope = iota + 1 // View.Since reports all that the command changes
	ClusterWide                  // readers must examine everything again
)

// TraitsOf returns the traits of a command.
func TraitsOf(c Command) Traits { return c.traits() }

// Kind names a command ("PutSet").
func Kind(c Command) string { return c.traits().Kind }

// administrative returns the traits of a command that changes nodes, credentials or the settings of the cluster.
func administrative(kind string) Traits {
	return Traits{Kind: kind, WhenFrozen: Accepted, Scope: ClusterWide}
}

func refusedIf(refused bool) FrozenRule {
	if refused {
		return Refused
	}
	return Accepted
}

// subject names the object of the command in a quota refusal.
func (t Traits) subject() string {
	if t.Redefines {
		return "statefulset " + t.Set
	}
	return cmp.Or(t.Object, "the change")
}
