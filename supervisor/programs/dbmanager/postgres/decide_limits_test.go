package postgres

import (
	"maps"
	"testing"

	"supd/supervisor/programs/dbmanager/manager"
)

func TestLimitsBecomeNotices(t *testing.T) {
	tests := map[string]struct {
		seen         Row
		before, want string
	}{
		"a healthy server":              {},
		"few free connections":          {seen: Row{"free": "9"}, want: manager.NoticeConnections},
		"only reserved connections":     {seen: Row{"free": "-2"}, want: manager.NoticeConnections},
		"connections have been freed":   {before: manager.NoticeConnections},
		"old transaction IDs":           {seen: Row{"transaction_age": "1000000000"}, want: noticeTransactionAge},
		"transaction IDs not yet old":   {seen: Row{"transaction_age": "999999999"}},
		"vacuum has gained a little":    {seen: Row{"transaction_age": "950000000"}, before: noticeTransactionAge, want: noticeTransactionAge},
		"vacuum has caught up":          {seen: Row{"transaction_age": "899999999"}, before: noticeTransactionAge},
		"the user freezes late":         {seen: Row{"transaction_age": "1600000000", "transaction_freeze": "1500000000"}},
		"the user freezes far too late": {seen: Row{"transaction_age": "1900000000", "transaction_freeze": "2000000000"}, want: noticeTransactionAge},
		"old multixact IDs":             {seen: Row{"multixact_age": "1200000000"}, want: noticeMultixactAge},

		"a young snapshot":                      {seen: Row{"open": "3599", "holding": "3599"}},
		"an old snapshot":                       {seen: Row{"open": "3600", "holding": "3600"}, want: noticeOldTransaction},
		"an old transaction that holds nothing": {seen: Row{"open": "7200"}},
		"a transaction between two statements":  {seen: Row{"open": "7200"}, before: noticeOldTransaction, want: noticeOldTransaction},
		"the old transaction has ended":         {seen: Row{"open": "5", "holding": "5"}, before: noticeOldTransaction},
		"an old prepared transaction":           {seen: Row{"prepared": "3600"}, want: noticeOldPrepared},
		"the prepared transaction has ended":    {before: noticeOldPrepared},
		"the notice of another command":         {before: "other", want: "other"},
	}
	for name, test := range tests {
		seen := Row{"allowed": "97", "free": "90", "transaction_freeze": "200000000", "multixact_freeze": "400000000"}
		maps.Copy(seen, test.seen)
		notices := manager.Notices{}
		notices.Set(test.before, test.before != "")

		parseLimits(seen).decide(notices)
		if got := notices.String(); got != test.want {
			t.Errorf("%s: got the notices %q, want %q", name, got, test.want)
		}
	}
}
