package server

import "testing"

func TestLastMessageSkipsContinuationLines(t *testing.T) {
	t.Parallel()
	for log, want := range map[string]string{
		"starting\n[ERROR] no password\n    Specify one of:\n    - MYSQL_ROOT_PASSWORD\n": "[ERROR] no password",
		"java.io.IOException: full\n\tat Main.run\n\n":                                    "java.io.IOException: full",
		"starting\nfailed\n": "failed",
		"  indented\n":       "  indented",
		"":                   "",
	} {
		if got := lastMessage(log); got != want {
			t.Errorf("%q: got %q, want %q", log, got, want)
		}
	}
}
