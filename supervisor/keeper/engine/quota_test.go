package engine

import (
	"errors"
	"testing"

	"supd/supervisor/keeper"
	"supd/supervisor/sys/quota"
)

// Valid requests need a kernel with quotas, so TestLabVM covers them.
func TestInvalidQuotasAreRefused(t *testing.T) {
	t.Parallel()
	for _, q := range []*keeper.Quota{nil, {}, {Project: quota.FirstID - 1}, {Project: quota.FirstID + quota.IDs}, {Project: quota.FirstID, Limit: new(int64(-1))}} {
		if _, err := serveQuota(q); !errors.Is(err, keeper.ErrInvalid) {
			t.Errorf("serveQuota(%+v) = %v, want ErrInvalid", q, err)
		}
	}
}
