package launch

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// This file holds what programs expect of a container runtime, although their image lacks it.

// addToImage creates the missing Exec.ImageVolumes and Exec.ImageFiles. The root must still be writable.
func addToImage(e *Exec) error {
	for _, dir := range e.ImageVolumes {
		if err := createIfMissing(dir, &point{dir: true}, ""); err != nil {
			return err
		}
	}
	for _, path := range slices.Sorted(maps.Keys(e.ImageFiles)) {
		if err := createIfMissing(path, &point{}, e.ImageFiles[path]); err != nil {
			return err
		}
	}
	return nil
}

func createIfMissing(path string, kind *point, content string) error {
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return nil // the image has something else there, or on the way
	}
	fd, err := openTarget(path, kind)
	if err != nil {
		return err
	}
	defer unix.Close(fd)

	if kind.dir {
		return nil
	}
	return os.WriteFile(MountNSFDPath(fd), []byte(content), 0o644)
}

// writableVolumes returns Exec.ImageVolumes without symbolic links, each before those below it.
func writableVolumes(e *Exec) (paths []string) {
	for _, dir := range e.ImageVolumes {
		if resolved, err := filepath.EvalSymlinks(dir); err == nil && resolved != "/" {
			paths = append(paths, resolved)
		}
	}
	slices.Sort(paths)
	return paths
}

const (
	// sleepProgram is the command that a Kubernetes sleep handler is translated to. Such a handler needs nothing in the image.
	sleepProgram = "/bin/sleep"
	// SleepCommand is the argument with which the keeper's binary runs Sleep.
	SleepCommand = "sleep"
)

// replaceMissingSleep makes the keeper's binary stand in for sleepProgram in an image that lacks it.
func replaceMissingSleep(c *stageConfig) {
	if !inImage(&c.Exec) || len(c.Argv) != 2 || c.Argv[0] != sleepProgram {
		return
	}
	if _, err := os.Stat(sleepProgram); errors.Is(err, fs.ErrNotExist) {
		c.Self, c.Argv = true, []string{"supd-keeper", SleepCommand, c.Argv[1]}
	}
}

// Sleep waits for the number of seconds in args, and returns an exit status.
func Sleep(args []string, stderr io.Writer) int {
	if len(args) == 1 {
		if seconds, err := strconv.ParseUint(args[0], 10, 32); err == nil {
			time.Sleep(time.Duration(seconds) * time.Second)
			return 0
		}
	}
	fmt.Fprintf(stderr, "the image has no %s, and its substitute needs a number of seconds instead of %q\n", sleepProgram, args)
	return 2
}
