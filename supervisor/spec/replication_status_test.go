package spec

import "testing"

func TestLagText(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		unit string
		lag  *int64
		want string
	}{
		{LagBytes, nil, "-"},
		{LagBytes, new(int64(760)), "760B"},
		{LagBytes, new(int64(16650376)), "16MiB"},
		{LagTransactions, new(int64(16650376)), "16650376tx"},
	} {
		if got := (&ReplicationStatus{LagUnit: c.unit}).LagText(ReplicaStatus{Lag: c.lag}); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
