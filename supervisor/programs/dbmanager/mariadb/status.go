package mariadb

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/boottime"
)

const (
	loginLimit = 5 * time.Second
	// deniedFile passes a refusal from the readiness probe to the status command.
	deniedFile = "denied"
)

// ready opens a new session, because the kept one would hide a server that accepts no new connections.
func (m *member) ready(ctx context.Context) error {
	data, err := m.DataDir()
	if err != nil {
		return err
	}

	err = runOnce(ctx, m.dial(login{user: adminAccount}), loginLimit, "DO 0")
	refusal := refusalOf(err)
	if err != nil && refusal.Word == "" {
		return fmt.Errorf("cannot connect to the server: %w", err)
	}
	if refusal.Word != "" && refusal.Word != manager.RefusedWhenFull {
		text, err := json.Marshal(refusal)
		if err != nil {
			return err
		}
		if err := m.Store(deniedFile, string(text)); err != nil {
			return err
		}
	}
	return m.disk.Probe(ctx, data)
}

// takeDenial returns the last refusal of the readiness probe, once.
func (m *member) takeDenial() (refusal manager.Refusal, err error) {
	text, err := manager.ReadText(m.Path(deniedFile))
	if err != nil || text == "" {
		return refusal, err
	}
	if err := os.Remove(m.Path(deniedFile)); err != nil {
		return refusal, err
	}
	return refusal, json.Unmarshal([]byte(text), &refusal)
}

func (m *member) status(ctx context.Context) error {
	answer, err := m.ask(ctx, "SELECT @@version AS version")
	if err != nil {
		return m.reportRefusal(ctx, err)
	}
	if server, err := answer.columns(); err == nil { // the next queries report the error
		m.ReportVersion(server["version"])
	}

	role, err := m.Role()
	if err != nil {
		return err
	}
	if err := m.checkOwnObjects(ctx); err != nil {
		return err
	}

	l, err := m.readReceivedAs(ctx, role)
	if err != nil {
		return err
	}
	variables, err := m.query(ctx, variablesQuery(), counters("threads_connected", "rpl_semi_sync_master_status"))
	if err != nil {
		return err
	}
	report, err := m.describeServer(ctx, role, l, variables)
	if err != nil {
		return err
	}
	if err := m.restoreSettings(ctx, role, variables); err != nil {
		return err
	}
	m.Tolerate(m.admit(ctx, time.Second/2), "the next check tries again")
	m.Tolerate(m.checkEvents(ctx, role, l, variables), "cannot check the scheduled events")
	m.Tolerate(m.checkPlugins(ctx, role, l), "cannot copy the primary's plugins")
	m.Tolerate(m.checkTables(ctx, role, l), "cannot compare the tables with the primary's")

	var details manager.Report
	switch role {
	case manager.Primary:
		details, err = m.describePrimary(ctx, variables)
	case manager.Replica:
		details, err = m.describeReplica(ctx, l)
	default:
		details, err = m.describeDetached(ctx, l)
	}
	if err != nil {
		return err
	}

	notice, err := m.findNotice(ctx, role)
	if err != nil {
		return err
	}
	report.Add("notice", notice)
	return m.Publish(append(report, details...))
}

func (m *member) readReceivedAs(ctx context.Context, role manager.Role) (link, error) {
	if role == manager.Primary {
		return m.readLink(ctx)
	}
	return m.readReceived(ctx)
}

// reportRefusal reports on a server that has ended the session, and refuses a new one.
func (m *member) reportRefusal(ctx context.Context, cause error) error {
	refusal := refusalOf(cause)
	if refusal.Word == "" {
		return cause
	}
	if refusal.Word != manager.RefusedWhenFull {
		m.explainLostAccounts(m.restoreAsRoot(ctx))
	}
	return m.PublishRefusal(ctx, refusal, m.disk)
}

// describeServer returns the words that do not depend on the member's role. It restores supd's accounts if the probe was denied.
func (m *member) describeServer(ctx context.Context, role manager.Role, l link, variables row) (manager.Report, error) {
	denial, err := m.takeDenial()
	if err != nil {
		return nil, err
	}
	if err := m.Explain(ctx, denial, m.disk); err != nil {
		return nil, err
	}
	if denial.Word != "" {
		m.explainLostAccounts(m.restoreAccounts(ctx))
	}

	if variables.number("max_connect_errors") < neverBlockHosts {
		if err := m.run(ctx, fmt.Sprint("SET GLOBAL max_connect_errors = ", neverBlockHosts)); err != nil {
			return nil, err
		}
	}

	return describeServer(role, l, variables, denial), nil
}

// findNotice returns the most serious reason for which a replica can differ from its primary. It must follow describeReplica.
func (m *member) findNotice(ctx context.Context, role manager.Role) (string, error) {
	if role == manager.Replica && m.isApplyingLong {
		return "long-statement", nil
	}
	if manager.Exists(m.Path(filteredFile)) {
		return "filters", nil
	}
	if role == manager.Primary {
		if notice, err := m.findUnsafeTables(ctx); err != nil || notice != "" {
			return notice, err
		}
	}
	if isLogical, err := m.hasMark(logicalMark); err != nil || isLogical || !m.canBackUp() {
		return "logical-copy", err
	}
	return "", nil
}

// findUnsafeTables returns the notice for the application's tables that have no transactions, or "". It looks only once a minute
// and never for long, because the query reads the definition of every table.
func (m *member) findUnsafeTables(ctx context.Context) (string, error) {
	if m.server.EnginesChecked.Due(boottime.Now(), time.Minute) {
		results, err := m.ask(ctx, `SET STATEMENT max_statement_time = 0.3 FOR SELECT DISTINCT engine FROM information_schema.TABLES
  WHERE engine IN ('MEMORY', 'MyISAM', 'Aria') AND table_schema NOT IN ('information_schema', 'mysql', 'performance_schema', 'sys')`)
		if err != nil {
			return "", err
		}

		m.server.Engines = ""
		if engines := results[0].rows; slices.ContainsFunc(engines, func(r row) bool { return r["engine"] == "MEMORY" }) {
			m.server.Engines = "memory-tables"
		} else if len(engines) > 0 {
			m.server.Engines = "myisam-tables"
		}
	}
	return m.server.Engines, nil
}

func (m *member) canBackUp() bool {
	isInstalledIn := func(dir string) bool { return unix.Access(filepath.Join(dir, "mariadb-backup"), unix.X_OK) == nil }
	return slices.ContainsFunc(filepath.SplitList("/usr/bin:/usr/sbin:"+m.Env.Get("PATH")), isInstalledIn)
}
