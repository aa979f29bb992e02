package manager

import "testing"

func TestANoticeAboutALimitEndsBelowTheFigureAtWhichItBegins(t *testing.T) {
	tests := map[string]struct {
		usage         Usage
		noticed, want bool
	}{
		"just below the threshold":         {usage: Usage{Used: 89, Limit: 100}},
		"at the threshold":                 {usage: Usage{Used: 90, Limit: 100}, want: true},
		"beyond the limit":                 {usage: Usage{Used: 103, Limit: 100}, want: true},
		"fallen a little":                  {usage: Usage{Used: 80, Limit: 100}, noticed: true, want: true},
		"fallen enough":                    {usage: Usage{Used: 79, Limit: 100}, noticed: true},
		"the limit was removed":            {usage: Usage{Used: 5}, noticed: true},
		"a limit that would overflow ints": {usage: Usage{Used: 1 << 20, Limit: 1 << 62}},
	}
	for name, test := range tests {
		notices := Notices{}
		notices.Set("limit", test.noticed)
		notices.NoteUsage("limit", test.usage)
		if got := notices.Has("limit"); got != test.want {
			t.Errorf("%s: got the notice: %t, want %t", name, got, test.want)
		}
	}
}
