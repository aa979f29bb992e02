package mariadb

import "regexp"

// logFault is a way in which the binary log has ceased to match the data.
type logFault int

const (
	noFault logFault = iota
	// failedCommit means that the server has rolled back a transaction that may remain in the log. The next commit would send it.
	failedCommit
	// closedLog means that the server could not begin a new file, and now commits without the log.
	closedLog
)

var (
	// writeError captures the server's name. In every language, the log's name precedes the system's error.
	writeError = regexp.MustCompile(`\[ERROR\] (\S+): .*'binlog'[^'"]*\d+ "[^'"]+"[^'"]*$`)
	// closingError is not translated. It excludes thread 0, because a server that fails in its start exits without a commit.
	closingError = regexp.MustCompile(` [1-9]\d* \[ERROR\] Could not use \S*binlog\S* for logging`)
)

// faultIn classifies a line of the error log. Any client can put text there, for example as the name of a user. A line therefore
// counts only if it has the server's name, which clients do not know, or if hasClosedLog confirms it.
func faultIn(line, serverName string, hasClosedLog func() bool) logFault {
	if match := writeError.FindStringSubmatch(line); match != nil && match[1] == serverName {
		return failedCommit
	}
	if closingError.MatchString(line) && hasClosedLog() {
		return closedLog
	}
	return noFault
}
