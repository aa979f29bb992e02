package manager

import (
	"context"
	"errors"
	"testing"
)

func TestAReloadPassesOnlyIfAReplicaCanLogIn(t *testing.T) {
	t.Parallel()
	full, denied, other := Refusal{Word: RefusedWhenFull}, Refusal{Word: RefusedLogin}, Refusal{Word: RefusedOtherwise}
	for name, c := range map[string]struct {
		before, after Refusal
		want          bool
	}{
		"the change repairs the login":      {before: other, want: true},
		"the change fills the server":       {after: full},
		"the change denies the account":     {before: full, after: denied},
		"the account does not exist yet":    {before: denied, after: denied, want: true},
		"the start has locked replicas out": {before: other, after: other},
	} {
		test := LoginTest{refusalBefore: c.before, login: func(context.Context) (Refusal, error) {
			if c.after.Word == "" {
				return c.after, nil
			}
			return c.after, errors.New("refused")
		}}
		if err := test.Finish(t.Context()); (err == nil) != c.want {
			t.Errorf("%s: got the error %v, want success = %t", name, err, c.want)
		}
	}
}
