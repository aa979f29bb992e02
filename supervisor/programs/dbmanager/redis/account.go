package redis

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"supd/supervisor/programs/dbmanager/manager"
)

const accountLimit = 2 * time.Second

// restoreAccount defines supd's account again, and reports whether it has. That works only while the default user has the password
// that the server started with.
func (m *member) restoreAccount(ctx context.Context) bool {
	if !m.setup.has("ACL") {
		return false
	}

	define := m.named("ACL", slices.Concat([]string{"SETUSER"}, m.setup.accountRules, sharedRules(m.Admission))...)
	answer, err := manager.AskOnce(ctx, m.dialAs("default", m.setup.defaultPassword), accountLimit, define)
	if err = cmp.Or(err, answer.err); err != nil {
		m.Say("cannot restore the user %s: %v", manager.Account, err)
		return false
	}

	m.server.Account = ""
	m.NoteWeakened("accounts:" + manager.Account)
	return true
}

// accountDigest returns a value that changes with the account, or "" if the server is too busy to say.
func (m *member) accountDigest(ctx context.Context) string {
	definition, err := m.try(ctx, accountLimit, "ACL", "GETUSER", manager.Account)
	if err != nil && refusalOf(err).Word != manager.RefusedLogin {
		return ""
	}
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, definition, err)))
}

// accountDiffers reports whether a result of accountDigest proves that a user has changed the account.
func (m *member) accountDiffers(digest string) bool {
	return digest != "" && m.server.Account != "" && digest != m.server.Account
}

// checkAccount restores the account if it has changed since the last call.
func (m *member) checkAccount(ctx context.Context) {
	if !m.setup.has("ACL") {
		return
	}

	digest := m.accountDigest(ctx)
	if m.accountDiffers(digest) && m.restoreAccount(ctx) {
		digest = m.accountDigest(ctx)
	}
	m.server.Account = cmp.Or(m.server.Account, digest)
}
