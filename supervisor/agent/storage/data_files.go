package storage

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// builtin.DataCommand can ask only a running server where its data is. After the server has exited, the node recognizes the
// files that it may have written since the last check by their names or their contents.

// dataFormat describes the data files of a server that can choose locations while it runs.
type dataFormat struct {
	// Command is a script that only this server's Program has.
	Command string
	// DataAt returns the path to protect if the regular file at path is a data file, and otherwise "". head returns the
	// first bytes of the file.
	DataAt func(path string, head func() string) string
}

// dataFormats returns the formats of all servers that have a builtin.DataCommand.
func dataFormats() []dataFormat {
	return []dataFormat{{"postgres", postgresDataAt}, {"mariadbd", mariadbDataAt}, {"redis-server", redisDataAt}}
}

// relationFile matches a table or index in a tablespace. The groups are the path of its first segment, and
// the directory that the tablespace has for this version of PostgreSQL. Temporary relations have other names.
var relationFile = regexp.MustCompile(`(?s)^((.*/PG_[0-9.]+_[0-9]+)/[0-9]+/[0-9]+)(?:\.[0-9]+)?$`)

func postgresDataAt(path string, _ func() string) string {
	match := relationFile.FindStringSubmatch(path)
	if match == nil {
		return ""
	}
	if _, err := os.Lstat(match[1] + "_init"); err == nil { // the relation is unlogged
		return ""
	}
	return match[2]
}

func mariadbDataAt(path string, _ func() string) string {
	isTable := slices.Contains([]string{".ibd", ".MYD", ".MYI", ".MAD", ".MAI"}, filepath.Ext(path))
	isTemporary := strings.HasPrefix(filepath.Base(path), "#sql")
	if isTable && !isTemporary {
		return path
	}
	return ""
}

// snapshotHeader begins a snapshot of Redis or Valkey, which can have any name.
var snapshotHeader = regexp.MustCompile(`^(REDIS[0-9]{4}|VALKEY[0-9]{3})`)

func redisDataAt(path string, head func() string) string {
	if filepath.Ext(path) == ".aof" || snapshotHeader.MatchString(head()) {
		return path
	}
	return ""
}
