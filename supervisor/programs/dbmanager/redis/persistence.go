package redis

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/programs/dbmanager/archive"
	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/durable"
)

// closedLogFile exists if the last check has found the server without an open append-only file, whatever its configuration says.
const closedLogFile = ".supd-log-closed"

// persistence is how a server saves its data.
type persistence struct {
	Appends  bool   `json:"appendonly"`
	Snapshot string `json:"dbfilename"`
	LogDir   string `json:"appenddirname"`
	Log      string `json:"appendfilename"`
}

// ChooseFiles lets a server load its newest data after a change of its persistence, which it keeps in the file RECORD. It prints
// "appendonly" if that must stay on. It runs in the server's directory. That is also its standard input, which the server keeps locked.
func ChooseFiles(_ context.Context, call *archive.Call) error {
	if err := call.NeedArgs("RECORD", "APPENDONLY", "DBFILENAME", "APPENDDIRNAME", "APPENDFILENAME"); err != nil {
		return err
	}
	if errors.Is(syscall.Flock(syscall.Stdin, syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK) {
		return nil // the files belong to a server that is running
	}

	record, next := call.Args[0], persistence{Appends: call.Args[1] == "yes", Snapshot: call.Args[2], LogDir: call.Args[3], Log: call.Args[4]}
	last := next
	call.Tolerate(manager.ReadJSON(record, &last), "cannot tell how the previous server has saved its data")
	renameErr := errors.Join(rename(last.Snapshot, next.Snapshot), rename(last.LogDir, next.LogDir), rename(last.Log, next.Log),
		rename(filepath.Join(next.LogDir, last.Log+".manifest"), filepath.Join(next.LogDir, next.Log+".manifest")))
	logs, err := logFiles(next.LogDir, next.Log)
	if err = errors.Join(renameErr, err); err != nil {
		return err
	}

	appended := last.Appends && !manager.Exists(closedLogFile)
	switch decideFiles(appended, next.Appends, snapshotTime(next.Snapshot), lastWritten(logs...)) {
	case loadAsConfigured:
	case keepAppending:
		next.Appends = true
		_, err = fmt.Fprintln(call.Stdout, "appendonly")
	case convertSnapshot: // Redis accepts a snapshot as an append-only file
		err = rename(next.Snapshot, next.Log)
	case replaceLog:
		if err = next.setLogAside(); err == nil {
			err = rename(next.Snapshot, next.Log)
		}
	case dropLog:
		err = next.setLogAside()
	}
	if err != nil {
		return err
	}

	call.Tolerate(errors.Join(manager.Remove(closedLogFile), manager.WriteJSON(record, next)), "cannot record how the server saves its data")
	return nil
}

func (p persistence) setLogAside() error {
	suffix := fmt.Sprint(".unused-", time.Now().UnixMilli())
	return errors.Join(manager.Remove(syncedExtentFile), rename(p.LogDir, p.LogDir+suffix), rename(p.Log, p.Log+suffix))
}

// snapshotTime returns when the server began to save a snapshot, or when a user has put it there to be loaded. Only the
// server's own file was created at the time in its header.
func snapshotTime(path string) time.Time {
	header := make([]byte, 256)
	if file, err := os.Open(path); err == nil {
		_, _ = file.Read(header) // the server reports a file that cannot be read
		file.Close()
	}

	var stat unix.Statx_t
	_, began, _ := bytes.Cut(header, []byte("\x05ctime\xc2"))
	if len(began) >= 4 && unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_BTIME, &stat) == nil {
		created := time.Unix(stat.Btime.Sec, int64(stat.Btime.Nsec))
		if created.Sub(time.Unix(int64(binary.LittleEndian.Uint32(began)), 0)).Abs() <= time.Second {
			return created
		}
	}
	return lastWritten(path)
}

// logFiles returns the paths that may hold a part of an append-only file. Before version 7, that is only plainLog.
func logFiles(logDir, plainLog string) ([]string, error) {
	entries, err := os.ReadDir(logDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}

	paths := []string{plainLog}
	for _, entry := range entries { // a shutdown writes the manifest after the snapshot
		name := entry.Name()
		if hasData := strings.HasSuffix(name, ".aof") || strings.HasSuffix(name, ".rdb"); hasData {
			paths = append(paths, filepath.Join(logDir, name))
		}
	}
	return paths, nil
}

// lastWritten is zero if none of the files exists.
func lastWritten(paths ...string) (last time.Time) {
	for _, path := range paths {
		if stat, err := os.Stat(path); err == nil && stat.Mode().IsRegular() && stat.ModTime().After(last) {
			last = stat.ModTime()
		}
	}
	return last
}

// rename does nothing if there is no such file, or if it would replace one.
func rename(from, to string) error {
	if !manager.Exists(from) || manager.Exists(to) {
		return nil
	}
	return errors.Join(os.Rename(from, to), durable.SyncDir(filepath.Dir(to)))
}
