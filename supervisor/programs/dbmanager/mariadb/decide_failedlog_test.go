package mariadb

import (
	"testing"

	"supd/supervisor/programs/dbmanager/manager"
)

func TestOnlyTheServersOwnErrorsAreFaultsOfTheLog(t *testing.T) {
	const closing = ` [ERROR] Could not use ./binlog.000002 for logging (error 5). Turning logging off`
	for name, c := range map[string]struct {
		line     string
		isClosed bool
		want     bool
	}{
		"a failed commit":      {line: `9 [ERROR] mariadbd-1f: Error writing file 'binlog' (errno: 5 "Input/output error")`, want: true},
		"another language":     {line: `9 [ERROR] mariadbd-1f: Erreur d'écriture du fichier 'binlog' (Errcode: 5 "Input/output error")`, want: true},
		"a client's text":      {line: `9 [ERROR] mariadbd: Error writing file 'binlog' (errno: 5 "Input/output error")`},
		"a table of that name": {line: `9 [ERROR] mariadbd-1f: The table 'binlog' is full`},
		"a wait for space":     {line: `9 [ERROR] mariadbd-1f: Disk is full writing './binlog.000001' (Errcode: 28 "No space left on device"). Waiting`},
		"a failed rotation":    {line: "9" + closing, isClosed: true, want: true},
		"a log that is open":   {line: "9" + closing},
		"a failed start":       {line: "0" + closing, isClosed: true},
	} {
		if got := showsFailedLog("2026-01-01  0:00:00 "+c.line+"\n", "mariadbd-1f", func() bool { return c.isClosed }); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestAPrimaryYieldsOnlyIfAReplicaHasAllItsCommits(t *testing.T) {
	for failure, want := range map[logFailure]containment{
		{role: manager.Primary, waits: true}:                 {mark: failedLogMark, kill: true, yield: true},
		{role: manager.Primary}:                              {mark: failedLogMark, kill: true},
		{role: manager.Primary, waits: true, isClosed: true}: {mark: failedLogMark},
		{role: manager.Replica, isClosed: true}:              {mark: skippedMark},
	} {
		if got := failure.containment(); got != want {
			t.Errorf("%+v: got %+v, want %+v", failure, got, want)
		}
	}
}

func TestANewLogIsAheadInEveryDomain(t *testing.T) {
	for old, want := range map[string]string{"": "0-9-1000000", "0-1-5,7-2-30": "0-9-1000005,7-9-1000030"} {
		if got := beyond(old, "9"); got != want {
			t.Errorf("after %q: got %q, want %q", old, got, want)
		}
	}
}
