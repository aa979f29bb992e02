// Package archive packs a file or a directory into a stream, and unpacks such a stream. supctl cp uses it at both ends,
// in supctl and in the keeper's binary with the member's user and mount namespace, so no host needs tar.
//
// The stream is a tar archive whose root is called ".". A final custom entry marks it as complete. Modes, modification
// times, links and holes are preserved, but owners are not. The package starts no goroutines.
package archive

import (
	"errors"
	"fmt"
	"io"
	"os/signal"
	"strconv"
	"syscall"
)

// Report summarizes a copy.
type Report struct {
	Files   int      // directories and links included
	Bytes   int64    // of the files' contents
	Skipped []string // sockets, pipes and devices, which hold no data
	Failed  []error  // what could not be read; everything else was copied
	Demoted []string // files that lost their setuid or setgid bit
}

// Notes describes what was deliberately left out.
func (r Report) Notes() (notes []string) {
	for _, name := range r.Skipped {
		notes = append(notes, "skipped "+name+": not a regular file, directory or symbolic link")
	}
	for _, name := range r.Demoted {
		notes = append(notes, "copied "+name+" without its setuid or setgid bit")
	}
	return notes
}

// Records of a file's entry. The entry has all contents in any case, so an older reader may ignore them.
const (
	linkRecord   = "SUPD.link"   // the earlier entry that is the same file
	sparseRecord = "SUPD.sparse" // the file has holes
)

// endName is the record of the last entry; its value is the number of entries before it.
const endName = "SUPD.end"

// ErrTruncated means that the stream is incomplete.
var ErrTruncated = errors.New("the archive stream was truncated")

const usage = "usage: pack PATH | unpack [--name NAME] PATH"

// Main implements two commands of the keeper's binary: "pack PATH" writes the stream to stdout, "unpack [--name NAME]
// PATH" reads it from stdin. It returns the exit status: 0 all was copied, 1 not all, 2 wrong usage. It changes signal
// handling, so it needs its own process.
func Main(args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	if len(args) > 0 && args[0] == "unpack" {
		// A session whose client has gone gets SIGHUP, and SIGKILL a second later. Use that second to see the stream
		// end and to remove the half-written file.
		signal.Ignore(syscall.SIGHUP)
	}

	r, err := command(args, stdin, stdout)
	for _, note := range r.Notes() {
		fmt.Fprintln(stderr, note)
	}
	for _, e := range r.Failed {
		fmt.Fprintln(stderr, e)
	}

	switch {
	case errors.Is(err, errUsage):
		fmt.Fprintln(stderr, err)
		return 2
	case err != nil:
		fmt.Fprintln(stderr, err)
		return 1
	case len(r.Failed) > 0:
		return 1
	}
	return 0
}

var errUsage = errors.New(usage)

func command(args []string, stdin io.Reader, stdout io.Writer) (Report, error) {
	switch {
	case len(args) == 2 && args[0] == "pack":
		return Pack(stdout, args[1])
	case len(args) == 2 && args[0] == "unpack":
		return unpacker{setID: true}.unpack(stdin, args[1], "")
	case len(args) == 4 && args[0] == "unpack" && args[1] == "--name":
		return unpacker{setID: true}.unpack(stdin, args[3], args[2])
	}
	return Report{}, errUsage
}

func endRecord(entries int) map[string]string {
	return map[string]string{endName: strconv.Itoa(entries)}
}
