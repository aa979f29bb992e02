package mariadb

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"supd/supervisor/programs/dbmanager/manager"
)

// needsDataScript is true if the data directory or one of its databases has a link. An InnoDB table's link is a file NAME.isl.
func needsDataScript(_ *manager.Call, server manager.Server) (bool, error) {
	isLink := func(entry fs.DirEntry) bool {
		return entry.Type() == fs.ModeSymlink || strings.HasSuffix(entry.Name(), ".isl")
	}
	entries, err := os.ReadDir(server.Dir)
	if err != nil || slices.ContainsFunc(entries, isLink) {
		return true, err
	}

	for _, entry := range entries {
		if !entry.IsDir() {
			continue
		}
		files, err := os.ReadDir(filepath.Join(server.Dir, entry.Name()))
		if errors.Is(err, fs.ErrPermission) { // the server cannot use lost+found either
			continue
		}
		if err != nil || slices.ContainsFunc(files, isLink) {
			return true, err
		}
	}
	return false, nil
}
