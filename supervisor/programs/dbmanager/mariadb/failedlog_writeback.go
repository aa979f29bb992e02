package mariadb

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"supd/supervisor/programs/dbmanager/manager"
)

// logIndex lists the files of the binary log. The server keeps it open for as long as it writes that log.
const logIndex = "binlog.index"

// writeback learns of failed writes from the kernel, which reports them to every process that has the file open. The server does not
// log a failed sync outside a transaction, for example in RENAME TABLE.
type writeback struct {
	data string
	// file is the newest file of the log at the last call of follow, or nil.
	file *os.File
}

// hasFailed causes no I/O, and does not hide the error from the server.
func (w *writeback) hasFailed() bool {
	if w.file == nil {
		return false
	}
	err := unix.SyncFileRange(int(w.file.Fd()), 0, 1, unix.SYNC_FILE_RANGE_WAIT_BEFORE)
	isUnsupported := errors.Is(err, errors.ErrUnsupported) || errors.Is(err, unix.EPERM)
	return err != nil && !isUnsupported
}

// follow reports whether a write has failed since the last call. It opens the newest file before it tests the previous descriptor,
// because a descriptor misses the errors that the server has seen before it was opened.
func (w *writeback) follow() (failed bool, err error) {
	newest, err := w.openNewest()
	failed = w.hasFailed()
	if newest != nil {
		w.close()
		w.file = newest
	}
	return failed, err
}

// openNewest returns nil while the server is creating its log.
func (w *writeback) openNewest() (*os.File, error) {
	index, err := manager.ReadText(filepath.Join(w.data, logIndex))
	if err != nil || index == "" {
		return nil, err
	}
	file, err := os.Open(filepath.Join(w.data, index[strings.LastIndexAny(index, "/\n")+1:]))
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return file, err
}

func (w *writeback) close() {
	if w.file != nil {
		w.file.Close()
	}
}
