package postgres

import (
	"time"

	"supd/supervisor/programs/dbmanager/manager"
)

// The notices that only PostgreSQL has.
const (
	noticeTransactionAge = "transaction-age"
	noticeMultixactAge   = "multixact-age"
	noticeOldTransaction = "old-transaction"
	noticeOldPrepared    = "old-prepared-transaction"
)

// oldTransaction is how long a transaction may hold back vacuum without a notice.
const oldTransaction = time.Hour

// idAge is the age of the oldest transaction or multixact ID that vacuum has not frozen.
type idAge struct {
	oldest int64
	// freezeAt is the age at which autovacuum begins to freeze a table.
	freezeAt int64
}

// isDangerous is true from half of the age at which the server stops assigning IDs. A user may have told autovacuum to begin
// later than that, and it then gets some time to finish.
func (a idAge) isDangerous(wasDangerous bool) bool {
	const (
		half, latest = 1_000_000_000, 1_900_000_000
		margin       = 100_000_000
	)
	threshold := min(max(half, a.freezeAt+2*margin), latest)
	if wasDangerous {
		threshold -= margin
	}
	return a.oldest >= threshold
}

// limitFacts is the result of limitsQuery.
type limitFacts struct {
	connections              manager.Usage
	transactions, multixacts idAge
	// open is the age of the oldest transaction, holding that of the oldest with an ID or a snapshot, and prepared that of the
	// oldest prepared one.
	open, holding, prepared time.Duration
}

func parseLimits(r Row) limitFacts {
	seconds := func(column string) time.Duration { return time.Duration(r.number(column)) * time.Second }
	return limitFacts{
		connections:  manager.Usage{Used: r.number("allowed") - r.number("free"), Limit: r.number("allowed")},
		transactions: idAge{oldest: r.number("transaction_age"), freezeAt: r.number("transaction_freeze")},
		multixacts:   idAge{oldest: r.number("multixact_age"), freezeAt: r.number("multixact_freeze")},
		open:         seconds("open"),
		holding:      seconds("holding"),
		prepared:     seconds("prepared"),
	}
}

func (seen limitFacts) decide(notices manager.Notices) {
	notices.NoteUsage(manager.NoticeConnections, seen.connections)
	notices.Set(noticeTransactionAge, seen.transactions.isDangerous(notices.Has(noticeTransactionAge)))
	notices.Set(noticeMultixactAge, seen.multixacts.isDangerous(notices.Has(noticeMultixactAge)))
	notices.Set(noticeOldPrepared, seen.prepared >= oldTransaction)

	// A transaction may release its snapshot between two statements, so the notice lasts until the transaction ends.
	remainsOpen := notices.Has(noticeOldTransaction) && seen.open >= oldTransaction
	notices.Set(noticeOldTransaction, seen.holding >= oldTransaction || remainsOpen)
}
