package system

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"supd/supervisor/spec"
)

// declaredFields has a value for temp_buffers. Its two logins have the same password, and a rule rejects one of them.
const declaredFields = `failover {}
  settings = { temp_buffers = "%s" }
  access   = ["host all refused all reject", "host all all all md5"]
  login "admitted" { password_secret = "declared/password" }
  login "refused" { password_secret = "declared/password" }`

// declaredState is what every member must have. The rule is in force if it rejects the login refused.
type declaredState struct {
	buffers, password string
	rejects           bool
}

// declare adds a setting, rules and logins, and then changes the password. Once the host is repaired, all members must have these values.
// They must then lose the setting and the rules when the definition does, but keep the logins.
func (a *adminTask) declare(ctx context.Context) error {
	want := declaredState{buffers: fmt.Sprint(9+a.choice%50, "MB"), password: fmt.Sprint("changed", a.choice), rejects: true}
	definition := strings.Replace(a.example, "failover {}", fmt.Sprintf(declaredFields, want.buffers), 1)
	setPassword := func(ctx context.Context, password string) error {
		return a.sh(ctx, consoleHost, "for verb in update create; do supctl secret $verb declared --from-literal password="+password+" && exit; done; false")
	}

	// These steps run in reverse order. The first two repeat what the fault may have prevented.
	a.later(func(ctx context.Context) error {
		return a.checkDeclared(ctx, declaredState{buffers: "8MB", password: want.password})
	})
	a.later(func(ctx context.Context) error { return a.define(ctx, "") })
	a.later(func(ctx context.Context) error { return a.checkDeclared(ctx, want) })
	a.later(func(ctx context.Context) error { return a.defineFrom(ctx, definition, "") })
	a.later(func(ctx context.Context) error { return setPassword(ctx, want.password) })

	if err := setPassword(ctx, "first"); err != nil {
		return err
	}
	if err := a.defineFrom(ctx, definition, "--wait"); err != nil {
		return err
	}
	return setPassword(ctx, want.password)
}

// checkDeclared logs in to each member. supd halts a reload if the member becomes unready soon after it, so a fault can require a retry.
func (a *adminTask) checkDeclared(ctx context.Context, want declaredState) error {
	status, statusErr := a.status(ctx)
	members, membersErr := a.members(ctx)
	if err := errors.Join(statusErr, membersErr); err != nil {
		return err
	}
	if i := slices.IndexFunc(status.WaitsFor, func(w spec.Wait) bool { return w.Reason == spec.ReasonReloadFailed }); i >= 0 {
		halt := errors.New(status.WaitsFor[i].Sentence())
		a.logf("%s: %v", a.name, halt)
		return errors.Join(halt, a.supctl(ctx, "reload SET"))
	}

	for _, member := range members {
		buffers, err := a.showBuffers(ctx, member, "admitted", want.password)
		if err != nil {
			return err
		}
		_, refusal := a.showBuffers(ctx, member, "refused", want.password)
		rejects := refusal != nil && strings.Contains(refusal.Error(), "pg_hba.conf")
		if refusal != nil && !rejects {
			return refusal
		}

		if got := (declaredState{buffers: buffers, password: want.password, rejects: rejects}); got != want {
			return fmt.Errorf("%s has %+v, want %+v", member.Metadata.Name, got, want)
		}
	}
	return nil
}

func (a *adminTask) showBuffers(ctx context.Context, member spec.Member, account, password string) (string, error) {
	session, err := a.openSession(a.engine.client, member.Spec.IP, account, password)
	if err != nil {
		return "", err
	}
	defer session.close()

	lines, err := session.run(ctx, statementLimit, "SHOW temp_buffers;")
	return lastLine(lines), err
}
