package mariadb

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/xslices"
)

var (
	// writeError captures the server's name. In every language, the log's name precedes the system's error.
	writeError = regexp.MustCompile(`\[ERROR\] (\S+): .*'binlog'[^'"]*\d+ "[^'"]+"[^'"]*$`)
	// closingError is not translated. It excludes thread 0, because a server that fails in its start exits without a commit.
	closingError = regexp.MustCompile(` [1-9]\d* \[ERROR\] Could not use \S*binlog\S* for logging`)
)

// showsFailedLog classifies a line of the error log. Any client can put text there, for example as the name of a user. A line therefore
// counts only if it has the server's name, which clients do not know, or if hasClosedLog confirms it.
func showsFailedLog(line, serverName string, hasClosedLog func() bool) bool {
	if match := writeError.FindStringSubmatch(line); match != nil && match[1] == serverName {
		return true
	}
	return closingError.MatchString(line) && hasClosedLog()
}

// logFailure describes a server whose binary log has ceased to match its data.
type logFailure struct {
	role manager.Role
	// waits means that commits wait for a replica.
	waits bool
	// isClosed means that the server could not begin a new file, and now commits without the log and without a replica.
	isClosed bool
}

// containment is the immediate response to a logFailure.
type containment struct {
	mark        string
	kill, yield bool
}

func (f logFailure) containment() containment {
	switch {
	case f.role != manager.Primary:
		return containment{mark: skippedMark}
	case f.isClosed: // a failover would lose the latest commits, so the server must live until it has reported that
		return containment{mark: failedLogMark}
	}
	// The log may have a transaction that the server has rolled back, and the next commit would send it.
	return containment{mark: failedLogMark, kill: true, yield: f.waits}
}

// positionGap is a jump of the primary's position that puts it ahead of every replica.
const positionGap = 1_000_000

// beyond returns the first position of a new log that no replica of the old one can continue with.
func beyond(gtids, serverID string) string {
	jump := func(id gtid) string { return fmt.Sprintf("%s-%s-%d", id.domain, serverID, id.sequence+positionGap) }
	return strings.Join(xslices.Map(parseGTIDs(cmp.Or(gtids, "0-0-0")), jump), ",")
}
