package keeper

import (
	"io"
	"path/filepath"

	"supd/supervisor/keeper/memberlog"
)

// LogOptions choose what OpenLog reads.
type LogOptions = memberlog.Options

// LogPath is the file that holds the current log of a process; earlier ones have .1 (the latest) to .5 appended.
func LogPath(dir, process string) string { return filepath.Join(dir, FileName(process)+".log") }

// KeptLogPath is LogPath after age rotations.
func KeptLogPath(dir, process string, age int) string {
	return memberlog.KeptPath(LogPath(dir, process), age)
}

// OpenLog reads the log of a process that a keeper writes under dir: see memberlog.Open.
func OpenLog(dir, process string, o LogOptions) (io.ReadCloser, error) {
	return memberlog.Open(LogPath(dir, process), o)
}
