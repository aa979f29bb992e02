package redis

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	redigo "github.com/gomodule/redigo/redis"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/xslices"
)

// A replica is known by its user. Every connected replica counts for WAIT and min-replicas-to-write, so an excluded member must not
// replicate at all. Deleting a user also ends its connections.

// ownRules returns the ACL rules of a member's own user. They omit SYNC, as those of the shared user do.
func ownRules(password string) []string {
	return []string{"on", fmt.Sprintf("#%x", sha256.Sum256([]byte(password))), "+psync", "+replconf", "+ping"}
}

// sharedRules returns the rules that decide whether the shared user may replicate. Without REPLCONF, an existing connection can no
// longer acknowledge anything.
func sharedRules(admission manager.Admission) []string {
	if admission.AdmitsShared() {
		return []string{"+psync", "+replconf"}
	}
	return []string{"-psync", "-replconf"}
}

// savePrimaryRole includes the users, so that a restart in place admits the same replicas.
func (m *member) savePrimaryRole(required int64) error {
	password, err := m.Password()
	if err != nil {
		return err
	}

	directives := []string{fmt.Sprint(minReplicas, " ", required)}
	for _, user := range m.Admission.Own(manager.Account) {
		directives = append(directives, "user "+user+" "+strings.Join(ownRules(password), " "))
	}
	return m.saveRole(manager.Primary, directives...)
}

// ownUsers returns the names of the members' own users, and a digest of their rules.
func (m *member) ownUsers(ctx context.Context) (names []string, digest string, err error) {
	lines, err := redigo.Strings(m.run(ctx, "ACL", "LIST"))
	hash := sha256.New()
	for _, line := range lines {
		if words := strings.Fields(line); len(words) > 1 && manager.IsOwnAccount(words[1]) {
			names = append(names, words[1])
			hash.Write([]byte(line))
		}
	}
	return names, fmt.Sprintf("%x", hash.Sum(nil)), err
}

// admit makes a primary's users match the admission, also after a user has changed them.
func (m *member) admit(ctx context.Context, required int64) error {
	if !m.setup.has("ACL") {
		return nil
	}

	admitted := m.Admission.All(manager.Account)
	existing, digest, err := m.ownUsers(ctx)
	isApplied := slices.Equal(m.server.Admitted, admitted)
	if err != nil || (isApplied && digest == m.server.OwnUsers) {
		return err
	}
	if isApplied {
		m.NoteWeakened("accounts:" + manager.OwnIdentity(manager.Account, "N"))
	}

	if err := m.defineUsers(ctx, existing); err != nil {
		return err
	}
	if !isApplied {
		if err := m.savePrimaryRole(required); err != nil {
			return err
		}
	}
	_, m.server.OwnUsers, err = m.ownUsers(ctx)
	m.server.Admitted = admitted
	return err
}

func (m *member) defineUsers(ctx context.Context, existing []string) error {
	password, err := m.Password()
	if err != nil {
		return err
	}

	own := m.Admission.Own(manager.Account)
	changes := [][]string{append([]string{"SETUSER", manager.Account}, sharedRules(m.Admission)...)}
	for _, user := range xslices.Filter(existing, func(user string) bool { return !slices.Contains(own, user) }) {
		changes = append(changes, []string{"DELUSER", user})
	}
	for _, user := range own {
		changes = append(changes, append([]string{"SETUSER", user, "reset"}, ownRules(password)...))
	}

	// If a user has changed the shared user, the old digest stays until checkAccount has restored it.
	wasIntact := !m.accountDiffers(m.accountDigest(ctx))
	for _, change := range changes {
		if _, err := m.run(ctx, "ACL", change...); err != nil {
			return err
		}
	}
	if wasIntact {
		m.server.Account = m.accountDigest(ctx)
	}
	return nil
}
