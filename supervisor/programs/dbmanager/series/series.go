// Package series keeps a server from starting on the files of a later release series. It serves the software that would
// otherwise open such files, and show only a part of their data.
package series

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"supd/supervisor/programs/dbmanager/archive"
	"supd/supervisor/programs/dbmanager/manager"
)

// recordFile is in the data directory, so that it follows the data into every copy. Its first line has the series of the last
// server. The second has the series that the server's own files named at that time, and may be missing.
const recordFile = ".supd-series"

// Check precedes each start of a server. It prints why that server must not start, or records the server's series. Its
// arguments are SOFTWARE, VERSION and DIRECTORY, followed by the files in which the software itself notes a version.
//
// A file that cannot be read or written is only logged, because a server must also restart on a full disk.
func Check(_ context.Context, call *archive.Call) error {
	const required = 3
	if len(call.Args) < required {
		return errors.New("the command needs the arguments SOFTWARE VERSION DIRECTORY [FILE...]")
	}
	software, server, dir := call.Args[0], parse(call.Args[1]), call.Args[2]
	if !server.isKnown() {
		call.Say("cannot check whether a later series has written %s, because %q is not a version of %s", dir, call.Args[1], software)
		return nil
	}

	found, err := readEvidence(dir, call.Args[required:])
	call.Tolerate(err, "cannot tell which series has written "+dir)

	if found.writer().compare(server) > 0 {
		_, err := fmt.Fprintln(call.Stdout, describeRefusal(call, software, dir, server, found))
		return err
	}

	call.Tolerate(writeRecord(dir, server, found.noted), "cannot record the series of the server in "+dir)
	return nil
}

// readEvidence returns what it could read, also after an error.
func readEvidence(dir string, ownFiles []string) (found evidence, _ error) {
	record, failures := manager.ReadText(filepath.Join(dir, recordFile))
	lastServer, notedThen, _ := strings.Cut(record, "\n")
	found.lastServer = parse(lastServer)
	found.notedThen = parse(notedThen)

	for _, file := range ownFiles {
		text, err := manager.ReadText(file)
		failures = errors.Join(failures, err)
		if noted := parse(text); noted.compare(found.noted) > 0 {
			found.noted = noted
		}
	}
	return found, failures
}

// writeRecord needs no space if the record is current.
func writeRecord(dir string, server, noted series) error {
	path, record := filepath.Join(dir, recordFile), server.String()
	if noted.isKnown() {
		record += "\n" + noted.String()
	}
	if current, err := manager.ReadText(path); err == nil && current == record {
		return nil
	}

	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	if err := manager.WriteText(path, record); err != nil || os.Geteuid() != 0 {
		return err
	}

	// A server that root starts changes its user later, and a volume with the files of several users cannot be moved.
	var owner syscall.Stat_t
	if err := syscall.Stat(dir, &owner); err != nil {
		return err
	}
	return os.Lchown(path, int(owner.Uid), int(owner.Gid))
}

func describeRefusal(call *archive.Call, software, dir string, server series, found evidence) string {
	writer := found.writer()
	place := "node " + call.Node()
	remedy := fmt.Sprintf("Install %s or later there, or run: %s move %s --to NODE-WITH-%[1]s", writer, call.Supctl(), call.Env.Get("SUP_MEMBER"))
	if call.Env.Get("PROGRAM_IN_IMAGE") != "" {
		place = "the image"
		remedy = fmt.Sprintf("Use an image with %s or later", writer)
	}

	text := fmt.Sprintf("%s %s has written the files in %s, and %s has the earlier series %s, which can damage them. %s. "+
		"To downgrade, export the data with %[2]s and load it into a new set", software, writer, dir, place, server, remedy)
	if !found.lastServer.isKnown() {
		text += fmt.Sprintf(". If %s has served these files before, write %[1]s into the file %s among them", server, recordFile)
	}
	return text
}

// evidence is what a data directory says about the servers that have used it.
type evidence struct {
	// lastServer and notedThen are the lines of recordFile.
	lastServer, notedThen series
	// noted is the series in the server's own files.
	noted series
}

// writer returns the series that the files need, or the zero value.
//
// The record takes precedence, because MariaDB updates its own file only in mariadb-upgrade. That file misses an upgrade in place,
// and would keep a member from restarting on the earlier server that it already runs. If that file has changed since the record
// was written, however, a user may have replaced the data and left the hidden record behind.
func (e evidence) writer() series {
	isOutdated := e.notedThen.isKnown() && e.noted.isKnown() && e.noted != e.notedThen
	if isOutdated {
		return e.noted
	}
	return cmp.Or(e.lastServer, e.noted)
}
