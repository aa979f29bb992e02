package redis

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"supd/supervisor/node/dbmanager/archive"
	"supd/supervisor/node/dbmanager/manager"
	"supd/supervisor/sys/durable"
)

// ChooseFiles lets a server load its newest data after a change of appendonly. It prints "appendonly" if the server must keep
// that on. Standard input is the server's directory, which the server keeps open and so locked.
func ChooseFiles(_ context.Context, call *archive.Call) error {
	if err := call.NeedArgs("APPENDONLY", "DIR", "DBFILENAME", "APPENDDIRNAME", "APPENDFILENAME"); err != nil {
		return err
	}
	appends, dir := call.Args[0] == "yes", call.Args[1]
	snapshot, logDir, plainLog := filepath.Join(dir, call.Args[2]), filepath.Join(dir, call.Args[3]), filepath.Join(dir, call.Args[4])
	if errors.Is(syscall.Flock(syscall.Stdin, syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK) {
		return nil // the files belong to a server that is running
	}

	logs, err := logFiles(logDir, plainLog)
	if err != nil {
		return err
	}
	switch decideFiles(appends, lastWritten(snapshot), lastWritten(logs...)) {
	case loadAsConfigured:
	case keepAppending:
		_, err = fmt.Fprintln(call.Stdout, "appendonly")
	case convertSnapshot: // Redis accepts a snapshot as an append-only file
		call.Say("appendonly is on, so %s becomes the append-only file", snapshot)
		err = errors.Join(os.Rename(snapshot, plainLog), durable.SyncDir(dir))
	case setLogAside:
		suffix := fmt.Sprint(".unused-", time.Now().Unix())
		call.Say("appendonly is off, so the append-only file gets the suffix %s. You can delete it", suffix)
		err = errors.Join(manager.Remove(filepath.Join(dir, syncedExtentFile)), addSuffix(logDir, suffix), addSuffix(plainLog, suffix), durable.SyncDir(dir))
	}
	return err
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

func addSuffix(path, suffix string) error {
	if !manager.Exists(path) {
		return nil
	}
	return os.Rename(path, path+suffix)
}
