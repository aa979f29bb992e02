package postgres

import (
	"maps"
	"testing"

	"supd/supervisor/node/dbmanager/manager"
)

func TestLimitsBecomeNotices(t *testing.T) {
	tests := map[string]struct {
		seen         row
		before, want string
	}{
		"a healthy server":              {},
		"few free connections":          {seen: row{"free": "9"}, want: manager.NoticeConnections},
		"only reserved connections":     {seen: row{"free": "-2"}, want: manager.NoticeConnections},
		"connections have been freed":   {before: manager.NoticeConnections},
		"old transaction IDs":           {seen: row{"transaction_age": "1000000000"}, want: noticeTransactionAge},
		"transaction IDs not yet old":   {seen: row{"transaction_age": "999999999"}},
		"vacuum has gained a little":    {seen: row{"transaction_age": "950000000"}, before: noticeTransactionAge, want: noticeTransactionAge},
		"vacuum has caught up":          {seen: row{"transaction_age": "899999999"}, before: noticeTransactionAge},
		"the user freezes late":         {seen: row{"transaction_age": "1600000000", "transaction_freeze": "1500000000"}},
		"the user freezes far too late": {seen: row{"transaction_age": "1900000000", "transaction_freeze": "2000000000"}, want: noticeTransactionAge},
		"old multixact IDs":             {seen: row{"multixact_age": "1200000000"}, want: noticeMultixactAge},

		"a young snapshot":                      {seen: row{"open": "3599", "holding": "3599"}},
		"an old snapshot":                       {seen: row{"open": "3600", "holding": "3600"}, want: noticeOldTransaction},
		"an old transaction that holds nothing": {seen: row{"open": "7200"}},
		"a transaction between two statements":  {seen: row{"open": "7200"}, before: noticeOldTransaction, want: noticeOldTransaction},
		"the old transaction has ended":         {seen: row{"open": "5", "holding": "5"}, before: noticeOldTransaction},
		"an old prepared transaction":           {seen: row{"prepared": "3600"}, want: noticeOldPrepared},
		"the prepared transaction has ended":    {before: noticeOldPrepared},
		"the notice of another command":         {before: "other", want: "other"},
	}
	for name, test := range tests {
		seen := row{"allowed": "97", "free": "90", "transaction_freeze": "200000000", "multixact_freeze": "400000000"}
		maps.Copy(seen, test.seen)
		notices := manager.Notices{}
		notices.Set(test.before, test.before != "")

		parseLimits(seen).decide(notices)
		if got := notices.String(); got != test.want {
			t.Errorf("%s: got the notices %q, want %q", name, got, test.want)
		}
	}
}
