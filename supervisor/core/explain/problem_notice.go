package explain

import (
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/api"
)

// notice describes a word that supd-db reports about a running database.
type notice struct {
	reason string
	verb   verb
	// message precedes the notice's detail, if it has one.
	message, next string
	// inspect is a command for the member's environment, or "". inspection says what it shows.
	inspect, inspection string
}

func psql(query string) string {
	return `sh -c 'psql -U "${POSTGRES_USER:-postgres}" postgres -c "` + query + `"'`
}

const (
	endOldTransactions = "end old transactions and prepared transactions, and drop unused replication slots. Then run VACUUM in the oldest databases on the primary"
	holdsBackVacuum    = ". Vacuum cannot remove the rows that have changed since it began, so tables and indexes grow and queries slow down"
)

// notices has the words that this version knows.
var notices = map[string]notice{
	"connections": {
		reason:  "ConnectionsNearLimit",
		verb:    verb{"has few connections left", "have few connections left"},
		message: "clients have reached 90% of the server's limit for connections. At that limit, the server refuses new clients",
		next: "make the applications' pools smaller, or raise max_connections (maxclients in Redis). " +
			"This warning ends when less than 80% are in use",
	},
	"transaction-age": {
		reason: "TransactionIDsNearLimit",
		verb:   verb{"is running out of transaction IDs", "are running out of transaction IDs"},
		message: "vacuum has not frozen the rows of a database for about a billion transactions or more. " +
			"At about two billion, PostgreSQL refuses all writes",
		next:       endOldTransactions,
		inspect:    psql("SELECT datname, age(datfrozenxid) FROM pg_database ORDER BY 2 DESC"),
		inspection: "shows the age of each database",
	},
	"multixact-age": {
		reason: "MultixactIDsNearLimit",
		verb:   verb{"is running out of multixact IDs", "are running out of multixact IDs"},
		message: "vacuum has not frozen the rows of a database for about a billion multixacts or more. " +
			"At about two billion, PostgreSQL refuses the statements that share a row lock, such as checks of foreign keys",
		next:       endOldTransactions,
		inspect:    psql("SELECT datname, mxid_age(datminmxid) FROM pg_database ORDER BY 2 DESC"),
		inspection: "shows the multixact age of each database",
	},
	"old-transaction": {
		reason:     "OldTransaction",
		verb:       verb{"has a transaction that holds back vacuum", "have transactions that hold back vacuum"},
		message:    "a transaction has been open for more than an hour" + holdsBackVacuum,
		next:       "let the transaction finish, or end it with SELECT pg_terminate_backend(PID). To prevent this, set idle_in_transaction_session_timeout",
		inspect:    psql("SELECT pid, datname, usename, state, xact_start FROM pg_stat_activity ORDER BY xact_start LIMIT 5"),
		inspection: "shows the oldest transactions",
	},
	"old-prepared-transaction": {
		reason:  "OldPreparedTransaction",
		verb:    verb{"has a prepared transaction that holds back vacuum", "have prepared transactions that hold back vacuum"},
		message: "a transaction was prepared more than an hour ago, and still holds its locks" + holdsBackVacuum,
		next: "a restart does not end it. Find out what its transaction manager has decided, " +
			"then run COMMIT PREPARED or ROLLBACK PREPARED with its ID in its database",
		inspect:    psql("SELECT gid, database, owner, prepared FROM pg_prepared_xacts ORDER BY prepared"),
		inspection: "shows the prepared transactions",
	},
	"settings-reduced": {
		reason:  "SettingsReduced",
		verb:    verb{"has lower settings than the set declares", "have lower settings than the set declares"},
		message: "the server has reduced these values",
		next:    "declare values that the server can use. For more connections, raise the process's limit on open files",
	},
	"databases-incomplete": {
		reason:  "DatabaseIncomplete",
		verb:    verb{"cannot set up a declared database", "cannot set up a declared database"},
		message: "the rest of the configuration is in effect, but these databases differ from the definition",
		next:    "repair the database and reload the set, or correct the definition",
	},
	"events-stopped": {
		reason:  "EventsStopped",
		verb:    verb{"has scheduled events that do not run", "have scheduled events that do not run"},
		message: "the scheduler is off, or these events have not followed a change of primary",
		next: `make sure that the set's settings have event_scheduler = "ON", and run supctl reload for the set. ` +
			"If events remain, run ALTER EVENT with ENABLE or DISABLE for each, as its definer. Check first whether an event that runs once has already run",
	},
	state.LibrariesNotice: {
		reason:  "LibraryMissing",
		verb:    verb{"cannot run everything in its databases", "cannot run everything in their databases"},
		message: "the databases use libraries that are not installed",
		next:    "install the packages of those extensions or plugins on each of those nodes. Until then, a change of primary prefers other members",
	},
	state.TablesNotice: {
		reason: "TablesMissing",
		verb:   verb{"lacks tables that the primary has", "lack tables that the primary has"},
		message: "a session has created or replaced databases or tables without the binary log, as myloader does by default. " +
			"After a change of primary, applications would not find them, or would find their earlier rows. They include",
		next: "rebuild each of those replicas, one at a time and before the primary changes. Import with the binary log on in the future",
	},
	"snapshot-failed": {
		reason: "SnapshotNotSaved",
		verb:   verb{"cannot save its snapshot", "cannot save their snapshots"},
		message: "the server's last background save has failed, so its RDB file is outdated. " +
			"Without failover, the server by default refuses writes until a save succeeds",
		next: "make sure that the disk has room for a second copy of that file, and that the node has free memory. The member's log has the cause. " +
			"This warning ends after a successful save",
	},
	"memory": {
		reason:  "MemoryNearLimit",
		verb:    verb{"is close to maxmemory", "are close to maxmemory"},
		message: "the server has reached 90% of maxmemory, and its maxmemory-policy lets it evict no key. At that limit, it refuses writes",
		next: "raise maxmemory, or delete keys. If the data is a cache, choose a policy such as allkeys-lru. " +
			"This warning ends when less than 80% is in use",
	},
}

// addNotices lists the notices of a member's database. It skips the words of later versions.
func (t *setTracer) addNotices(m *state.Member) {
	for word, detail := range m.Notices().All() {
		n, known := notices[word]
		isOutdated := word == state.TablesNotice && t.set.IsPrimary(m) // notices arrive up to ten seconds after a promotion
		if !known || isOutdated {
			continue
		}

		t.addProgramMember(m, n.reason, func(p *problem) {
			p.verb, p.Message, p.Next = n.verb, n.message, n.next
			if word == state.LibrariesNotice {
				detail = missingLibraries(t.view.SetMembers(m.Namespace, m.Set))
			}
			if detail != "" {
				p.Message += ": " + detail
			}
			if word == state.TablesNotice {
				p.offer(t.command("rebuild " + m.Name()))
			}
			if n.inspect == "" {
				p.offer(t.command("describe member " + m.Name()))
				return
			}
			p.Remedies = append(p.Remedies, api.Remedy{Command: t.command("exec "+m.Name()) + " -- " + n.inspect, Effect: n.inspection})
		})
	}
}

// missingLibraries says what each member's node lacks, because the members share one entry.
func missingLibraries(members []*state.Member) string {
	var clauses []string
	for _, m := range members {
		if detail := m.Notices().Detail(state.LibrariesNotice); detail != "" {
			clauses = append(clauses, "node "+m.Node+" lacks "+detail)
		}
	}
	return strings.Join(clauses, "; ")
}
