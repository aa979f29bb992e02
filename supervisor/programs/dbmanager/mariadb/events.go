package mariadb

import (
	"context"
	"fmt"
	"strings"
	"time"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/boottime"
	"supd/supervisor/sys/xslices"
)

// An event writes by itself, so only the primary's scheduler runs. The replicas keep the state of each event for their promotion.

const (
	scheduler = "event_scheduler"
	// schedulerFile has the user's value of that variable, until the member is promoted.
	schedulerFile = "scheduler"

	eventsInterval = 10 * time.Second
	noticeEvents   = "events-stopped"
)

// eventsQuery has the columns that planEventCopies compares, and those that ALTER EVENT would replace.
const eventsQuery = `SELECT db, name, status, UNIX_TIMESTAMP(modified) AS modified, definer, character_set_client, collation_connection, db_collation,
  execute_at IS NOT NULL AS runs_once FROM mysql.event ORDER BY db, name`

// holdsScheduler reports whether the member is a replica or a candidate in a set with failover.
func (m *member) holdsScheduler() (bool, error) {
	role, err := m.Role()
	return m.HasFailover() && role != manager.Primary, err
}

// releaseScheduler gives a promoted server the user's value.
func (m *member) releaseScheduler(ctx context.Context) error {
	value, err := manager.ReadText(m.Path(schedulerFile))
	if err == nil && value == "ON" {
		err = m.run(ctx, "SET GLOBAL "+scheduler+" = ON")
	}
	if err != nil {
		return err
	}
	return manager.Remove(m.Path(schedulerFile))
}

// holdScheduler stops a scheduler that a user, an init file or an edited script has started on a replica.
func (m *member) holdScheduler(ctx context.Context, variables row) error {
	if variables[scheduler] != "ON" {
		return nil
	}
	m.Say("turning %s off until this member is promoted", scheduler)
	if err := m.Store(schedulerFile, "ON"); err != nil {
		return err
	}
	return m.run(ctx, "SET GLOBAL "+scheduler+" = OFF")
}

// checkEvents takes the result of variablesQuery.
func (m *member) checkEvents(ctx context.Context, role manager.Role, l link, variables row) error {
	if role != manager.Primary {
		if err := m.holdScheduler(ctx, variables); err != nil {
			return err
		}
	}
	if !m.server.EventsChecked.Due(boottime.Now(), eventsInterval) {
		return nil
	}

	own, err := m.rows(ctx, eventsQuery)
	switch {
	case err != nil:
		return err
	case role == manager.Primary:
		stopped := stoppedEvents(own, variables[scheduler] == "ON")
		return m.UpdateNotices(ctx, func(n manager.Notices) { n.SetList(noticeEvents, stopped) })
	case len(own) == 0 || !l.isStreaming():
		return nil
	}

	primary, err := m.queryPrimary(ctx, l["Master_Host"], l["Master_Port"], eventsQuery)
	if statements := planEventCopies(own, primary); len(statements) > 0 {
		return m.run(ctx, statements...)
	}
	return err
}

// The states of an event. Replication gives every event the last one, whatever the primary's statement said.
const (
	eventEnabled    = "ENABLED"
	eventDisabled   = "DISABLED"
	eventReplicated = "SLAVESIDE_DISABLED"
)

// stoppedEvents names the events that a primary does not run, although no user has disabled them.
func stoppedEvents(events []row, hasScheduler bool) (names []string) {
	for _, e := range events {
		if e["status"] == eventReplicated || (e["status"] == eventEnabled && !hasScheduler) {
			names = append(names, e["db"]+"."+e["name"])
		}
	}
	return names
}

// planEventCopies returns the statements that give a replica's events the primary's states. It skips an event that has changed
// since the replica's copy. An event that runs once stays disabled here, because a successor could not know whether it has run.
func planEventCopies(own, primary []row) (statements []string) {
	clauses := map[string]string{eventEnabled: "ENABLE", eventDisabled: "DISABLE", eventReplicated: "DISABLE ON SLAVE"}
	for _, e := range own {
		theirs, found := xslices.Find(primary, func(other row) bool {
			return other["db"] == e["db"] && other["name"] == e["name"] && other["modified"] == e["modified"]
		})
		state := theirs["status"]
		if state == eventEnabled && e.is("runs_once") {
			state = eventReplicated
		}
		if !found || state == e["status"] || clauses[state] == "" {
			continue
		}

		// Only ALTER EVENT reaches the scheduler's queue. The update takes back its side effects.
		statements = append(statements,
			fmt.Sprintf("ALTER DEFINER = %s EVENT %s.%s %s", account(e["definer"]), identifier(e["db"]), identifier(e["name"]), clauses[state]),
			fmt.Sprintf("UPDATE mysql.event SET modified = FROM_UNIXTIME(%d), character_set_client = %s, collation_connection = %s, db_collation = %s WHERE db = %s AND name = %s",
				e.number("modified"), literal(e["character_set_client"]), literal(e["collation_connection"]), literal(e["db_collation"]), literal(e["db"]), literal(e["name"])))
	}
	return statements
}

func identifier(name string) string { return "`" + strings.ReplaceAll(name, "`", "``") + "`" }

// account quotes USER@HOST. A role has no host.
func account(definer string) string {
	user, host, _ := strings.CutLast(definer, "@")
	if host == "" {
		return identifier(user)
	}
	return identifier(user) + "@" + identifier(host)
}
