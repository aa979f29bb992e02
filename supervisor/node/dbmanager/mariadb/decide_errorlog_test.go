package mariadb

import "testing"

func TestOnlyTheServersOwnErrorsAreFaultsOfTheLog(t *testing.T) {
	const closing = ` [ERROR] Could not use ./binlog.000002 for logging (error 5). Turning logging off`
	for name, c := range map[string]struct {
		line     string
		isClosed bool
		want     logFault
	}{
		"a failed commit":      {line: `9 [ERROR] mariadbd-1f: Error writing file 'binlog' (errno: 5 "Input/output error")`, want: failedCommit},
		"another language":     {line: `9 [ERROR] mariadbd-1f: Erreur d'écriture du fichier 'binlog' (Errcode: 5 "Input/output error")`, want: failedCommit},
		"a client's text":      {line: `9 [ERROR] mariadbd: Error writing file 'binlog' (errno: 5 "Input/output error")`},
		"a table of that name": {line: `9 [ERROR] mariadbd-1f: The table 'binlog' is full`},
		"a wait for space":     {line: `9 [ERROR] mariadbd-1f: Disk is full writing './binlog.000001' (Errcode: 28 "No space left on device"). Waiting`},
		"a failed rotation":    {line: "9" + closing, isClosed: true, want: closedLog},
		"a log that is open":   {line: "9" + closing},
		"a failed start":       {line: "0" + closing, isClosed: true},
	} {
		if got := faultIn("2026-01-01  0:00:00 "+c.line+"\n", "mariadbd-1f", func() bool { return c.isClosed }); got != c.want {
			t.Errorf("%s: got the fault %d, want %d", name, got, c.want)
		}
	}
}
