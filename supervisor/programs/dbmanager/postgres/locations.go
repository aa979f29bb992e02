package postgres

import (
	"os"
	"path/filepath"

	"supd/supervisor/programs/dbmanager/manager"
)

// needsDataScript is true for a server that has a tablespace or a separate directory for WAL, and until program-data has found
// that the collations are unchanged.
func needsDataScript(call *manager.Call, server manager.Server) (bool, error) {
	if due, err := manager.ReadText(call.Path("collations-due")); err != nil || due != server.PID+" never" {
		return true, err
	}
	if wal, err := os.Lstat(filepath.Join(server.Dir, "pg_wal")); err != nil || !wal.IsDir() {
		return true, err
	}
	tablespaces, err := os.ReadDir(filepath.Join(server.Dir, "pg_tblspc"))
	return len(tablespaces) > 0, err
}
