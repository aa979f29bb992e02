package manager

import (
	"regexp"
	"slices"
	"strings"

	"supd/supervisor/sys/xslices"
)

// Each replica connects with an identity of its own, which is a name or an account, so that the primary can refuse the
// acknowledgements of one. Replicas of earlier releases use a shared identity. An excluded member might too, so the primary
// refuses that identity during any exclusion.

// excludedFile has the excluded ordinals, and exists only while there are some. The entry point reads it at a restart in place.
const excludedFile = "excluded"

// Admission decides whose acknowledgements a primary accepts.
type Admission struct {
	// Members are the ordinals that the set has had since this member's start. A command from a daemon that is still replaying
	// its log therefore locks no replica out.
	Members  []string
	Excluded []string
}

// AdmitsShared reports whether the shared identity counts.
func (a Admission) AdmitsShared() bool { return len(a.Excluded) == 0 }

// Own returns the admitted identities other than the shared one.
func (a Admission) Own(shared string) []string {
	admitted := xslices.Filter(a.Members, func(ordinal string) bool { return !slices.Contains(a.Excluded, ordinal) })
	return xslices.Map(admitted, func(ordinal string) string { return OwnIdentity(shared, ordinal) })
}

// All returns all admitted identities.
func (a Admission) All(shared string) []string {
	if a.AdmitsShared() {
		return append([]string{shared}, a.Own(shared)...)
	}
	return a.Own(shared)
}

// OwnIdentity returns the identity of the member with an ordinal.
func OwnIdentity(shared, ordinal string) string { return shared + "_" + ordinal }

// OwnAccountPattern matches the result of OwnIdentity for Account, in Go and in SQL.
const OwnAccountPattern = "^" + Account + "_[0-9]+$"

var ownAccount = regexp.MustCompile(OwnAccountPattern)

// IsOwnAccount reports whether a database account belongs to one member.
func IsOwnAccount(name string) bool { return ownAccount.MatchString(name) }

// parseOrdinals skips words that are not numbers, because they become parts of statements.
func parseOrdinals(list string) []string {
	return xslices.Filter(strings.Fields(list), func(word string) bool { return strings.Trim(word, "0123456789") == "" })
}

// addMembers returns known, followed by the new ordinals in a list.
func addMembers(known []string, list string) []string {
	added := xslices.Filter(parseOrdinals(list), func(ordinal string) bool { return !slices.Contains(known, ordinal) })
	return slices.Concat(known, added)
}

// Identity returns the name or account with which this member connects to the primary.
func (c *Call) Identity(shared string) string {
	if c.Env.Get("SUP_OWN_IDENTITY") == "true" {
		return OwnIdentity(shared, c.Env.Get("SUP_ORDINAL"))
	}
	return shared
}

func (c *Call) loadAdmission() error {
	excluded, err := ReadText(c.Path(excludedFile))
	c.Admission = Admission{Members: c.shared.Members, Excluded: parseOrdinals(excluded)}
	return err
}

// AdmitOnlyShared is for a server whose configuration rules out other identities. Its report then offers no exclusions.
func (c *Call) AdmitOnlyShared() { c.Admission, c.cannotExclude = Admission{}, true }

// SaveExclusions must begin the promote command. No other command changes them, because only an order is known to be current.
func (c *Call) SaveExclusions() error {
	if c.cannotExclude {
		return nil
	}
	c.Admission.Excluded = parseOrdinals(c.Env.Get("SUP_EXCLUDED"))
	if c.Admission.AdmitsShared() {
		return Remove(c.Path(excludedFile))
	}
	return c.Store(excludedFile, strings.Join(c.Admission.Excluded, " "))
}
