package state_test

import (
	"bytes"
	"fmt"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

func formed(t *testing.T) *state.View {
	t.Helper()
	v, res := state.New().Apply(1, state.Entry{At: at(1), Cmd: &state.InitCluster{ID: "c1", Incarnation: "i1", Zone: "cluster.local"}})
	if res.Err != nil {
		t.Fatal(res.Err)
	}
	return v
}

func token(i int) *state.PutAccount {
	return &state.PutAccount{Name: fmt.Sprintf("a%d", i), UID: "u", Role: spec.RoleViewer, Kind: spec.AccountToken, Token: fmt.Sprintf("t%d", i), Hash: "h"}
}

// The number of accounts is limited, and revoking an account frees a place.
func TestAccountsAreBounded(t *testing.T) {
	t.Parallel()
	v := formed(t)
	put := func(i int) state.Result {
		next, res := v.Apply(v.Index+1, state.Entry{At: at(1), Cmd: token(i)})
		v = next
		return res
	}
	for i := range state.MaxAccounts {
		if res := put(i); res.Err != nil {
			t.Fatal(res.Err)
		}
	}
	if res := put(-1); res.Err == nil || res.Err.Reason != "TooManyAccounts" {
		t.Errorf("one account over the limit: got %v, want TooManyAccounts", res.Err)
	}
	v, _ = v.Apply(v.Index+1, state.Entry{At: at(1), Cmd: &state.RevokeAccount{Name: "a7"}})
	if v.AccountByToken("t7") != nil || v.Account("a7") != nil {
		t.Error("a revoked account is still found")
	}
	if res := put(-1); res.Err != nil {
		t.Errorf("a new account after a revocation: got %v, want no error", res.Err)
	}
}

// Reading a snapshot rebuilds the index of accounts by token.
func TestAccountsAreFoundAfterASnapshot(t *testing.T) {
	t.Parallel()
	v, res := formed(t).Apply(2, state.Entry{At: at(1), Who: "unix:root", Cmd: token(1)})
	if res.Err != nil {
		t.Fatal(res.Err)
	}
	var b bytes.Buffer
	if err := v.WriteSnapshot(&b); err != nil {
		t.Fatal(err)
	}
	back, err := state.ReadSnapshot(&b)
	if err != nil {
		t.Fatal(err)
	}
	if a := back.AccountByToken("t1"); a == nil || a.Name != "a1" || a.CreatedBy != "unix:root" {
		t.Errorf("AccountByToken = %+v, want a1", a)
	}
	if back.AccountByToken("") != nil {
		t.Error("AccountByToken found an account for the empty token")
	}
}
