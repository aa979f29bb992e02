package manager

import (
	"strings"
	"testing"
)

func TestAnExclusionAlsoRefusesTheSharedIdentity(t *testing.T) {
	t.Parallel()
	members := addMembers(addMembers(nil, "0 1 2"), "0 3 x';")
	for excluded, want := range map[string]string{"": "r r_0 r_1 r_2 r_3", "1": "r_0 r_2 r_3", "1 3": "r_0 r_2"} {
		admitted := Admission{Members: members, Excluded: parseOrdinals(excluded)}.All("r")
		if got := strings.Join(admitted, " "); got != want {
			t.Errorf("excluding %q: got %q, want %q", excluded, got, want)
		}
	}
}
