package mariadb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"supd/supervisor/programs/dbmanager/manager"
)

func (m *member) follow(ctx context.Context) error {
	role, err := m.Role()
	if err != nil {
		return err
	}
	if role == manager.Primary {
		return errors.New("cannot follow the primary: this server has been promoted")
	}

	ip, port := m.Primary()
	primary := ip + ":" + port
	l, err := m.readLink(ctx)
	hasSameLink := l.source() == primary && l["Master_User"] == m.Identity(manager.Account)
	if err != nil || (role == manager.Replica && hasSameLink && l.isStreaming()) {
		return err
	}

	m.Tolerate(m.copyPlugins(ctx, ip, port), "cannot copy the primary's plugins")
	if err := m.connectLink(ctx, hasSameLink); err != nil {
		return err
	}
	if l, err = m.readLink(ctx); err != nil {
		return err
	}

	if m.state.Source != primary {
		m.forgetTables(ctx)
	}
	m.state.Source, m.state.Filters = primary, cmp.Or(m.state.Filters, l.filters())
	if err := m.Save(); err != nil {
		return err
	}
	return m.SetRole(manager.Replica)
}

// connectLink keeps the relay log if the primary is the same, so that its commits need not wait until that log has been applied.
func (m *member) connectLink(ctx context.Context, hasSameLink bool) error {
	seen, err := m.readRelay(ctx)
	if err != nil {
		return err
	}
	if hasSameLink && seen.mayContinue() {
		if isStreaming, err := m.continueStreaming(ctx); err != nil || isStreaming {
			return err
		}
	}

	if err := m.drain(ctx); err != nil {
		return err
	}
	return m.startStreaming(ctx)
}

func (m *member) detach(ctx context.Context) error {
	if role, err := m.Role(); err != nil {
		return err
	} else if role == manager.Primary {
		return errors.New("cannot detach: this server has been promoted")
	}
	return m.disconnect(ctx)
}

func (m *member) promote(ctx context.Context) error {
	if err := m.SaveExclusions(); err != nil {
		return err
	}
	role, err := m.Role()
	if err != nil {
		return err
	}
	if role != manager.Primary {
		if err := m.prepareForWrites(ctx); err != nil {
			return err
		}
		m.forgetTables(ctx)
		role = manager.Detached
	}

	if l, err := m.readLink(ctx); err != nil {
		return err
	} else if l.exists() {
		if err := m.run(ctx, "STOP SLAVE", "RESET SLAVE ALL"); err != nil {
			return err
		}
	}
	variables, err := m.query(ctx, variablesQuery())
	if err != nil {
		return err
	}
	if err := m.restoreSettings(ctx, role, variables); err != nil {
		return err
	}
	if err := m.admit(ctx, 2*time.Second); err != nil {
		return err
	}
	return m.acceptWrites(ctx, role)
}

func (m *member) prepareForWrites(ctx context.Context) error {
	if err := m.drain(ctx); err != nil {
		return err
	}
	if locked, err := m.writesAreLocked(ctx); err != nil || !locked {
		return err
	}
	return m.endSessions(ctx)
}

func (m *member) acceptWrites(ctx context.Context, role manager.Role) error {
	wait := "0"
	if m.Synchronous() {
		wait = "1"
	}
	if err := m.Store(synchronousFile, wait); err != nil {
		return err
	}
	if role != manager.Primary {
		m.BeginGrace()
	}
	if err := m.SetRole(manager.Primary); err != nil {
		return err
	}

	if err := m.run(ctx, "SET GLOBAL rpl_semi_sync_master_enabled = "+wait); err != nil {
		return err
	}
	if m.Synchronous() && m.followsDeadlock() { // the gate opens when a replica has its copy
		return nil
	}
	if err := m.run(ctx, "SET GLOBAL read_only = 0"); err != nil {
		return err
	}
	m.Tolerate(m.releaseScheduler(ctx), "the scheduled events do not run")
	return m.openGate(ctx)
}

// restoreSettings undoes each SET GLOBAL that suspends a guarantee. It takes the result of variablesQuery.
func (m *member) restoreSettings(ctx context.Context, role manager.Role, variables row) error {
	waits, err := m.waitsForReplicas()
	if err != nil {
		return err
	}

	for _, setting := range weakenedSettings(variables, role, waits) {
		m.NoteWeakened(setting.name)
		err := m.run(ctx, fmt.Sprintf("SET GLOBAL %s = %s", setting.name, setting.sql()))
		m.Tolerate(err, "the next check tries again")

		if err == nil && setting.name == acknowledges {
			if err := m.reconnect(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}
