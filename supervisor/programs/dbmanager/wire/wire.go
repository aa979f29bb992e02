// Package wire is the protocol of a database manager's Unix socket. A caller sends one request, and reads lines of JSON until
// one has an exit status. Closing the connection cancels the command.
//
// A running member keeps its manager through an upgrade of supd, so later versions can only add fields.
package wire

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"time"
)

// Socket is the name of the socket in the Program's run directory.
const Socket = "manager.sock"

// The commands that all databases have for the node's periodic check of a Program.
const (
	// LocationsCommand succeeds if the server has all its data in its data directory, as program-data has last found.
	LocationsCommand = "confirm-locations"
	// LimitsCommand records which limits of the server are near. It also works in a set without failover.
	LimitsCommand = "limits"
)

// FinalStatusVariable is "true" for the status command before a primary's stop. No write may follow the position that it prints.
const FinalStatusVariable = "SUP_FINAL_STATUS"

const (
	// pulsePeriod is how often a manager shows a waiting caller that it is alive.
	pulsePeriod = 200 * time.Millisecond
	// maxMissedPulses is the number of periods after which a caller abandons a manager. The caller counts periods instead of
	// measuring the silence, so that a frozen host does not look like a hung manager.
	maxMissedPulses = 6
	// transferLimit bounds the time for sending a request or a line of a reply.
	transferLimit = 5 * time.Second
	// maxLine bounds a request, and each line of a reply.
	maxLine = 4 << 20
)

// ErrSilent means that the manager has stopped responding.
var ErrSilent = errors.New("the database manager does not respond")

// Request is one run of a command.
type Request struct {
	Command string
	// Env holds the command's variables, as NAME=VALUE.
	Env   []string
	Input []byte
}

// requestLine has bytes instead of strings, because JSON would change a password that is not UTF-8.
type requestLine struct {
	Command string `json:"command"`
	Env     []byte `json:"env"` // separated by zero bytes
	Input   []byte `json:"input,omitempty"`
}

// replyLine is a pulse if it is empty.
type replyLine struct {
	Stdout []byte `json:"stdout,omitempty"`
	Stderr []byte `json:"stderr,omitempty"`
	Exit   *int   `json:"exit,omitempty"`
}

// Ask has a manager run a command, and closes the connection. After an error, the command may have run in part or in full.
func Ask(ctx context.Context, conn net.Conn, request Request, stdout, stderr io.Writer) (exit int, err error) {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	line := requestLine{Command: request.Command, Env: []byte(strings.Join(request.Env, "\x00")), Input: request.Input}
	conn.SetWriteDeadline(time.Now().Add(maxMissedPulses * pulsePeriod))
	if err := json.NewEncoder(conn).Encode(line); err != nil {
		return 0, fmt.Errorf("cannot send a request to the database manager: %w", err)
	}

	lines := bufio.NewScanner(pulseReader{conn})
	lines.Buffer(make([]byte, 512), maxLine)
	for lines.Scan() {
		var reply replyLine
		if err := json.Unmarshal(lines.Bytes(), &reply); err != nil {
			return 0, fmt.Errorf("the database manager has sent an invalid reply: %w", err)
		}

		_, stderrErr := bytes.NewReader(reply.Stderr).WriteTo(stderr)
		_, stdoutErr := bytes.NewReader(reply.Stdout).WriteTo(stdout)
		if err := errors.Join(stderrErr, stdoutErr); err != nil {
			return 0, err
		}
		if reply.Exit != nil {
			return *reply.Exit, nil
		}
	}
	return 0, cmp.Or(ctx.Err(), lines.Err(), errors.New("the database manager has exited"))
}

// pulseReader fails with ErrSilent if the manager sends nothing.
type pulseReader struct{ conn net.Conn }

func (r pulseReader) Read(p []byte) (int, error) {
	for range maxMissedPulses {
		r.conn.SetReadDeadline(time.Now().Add(pulsePeriod))
		if n, err := r.conn.Read(p); !errors.Is(err, os.ErrDeadlineExceeded) {
			return n, err
		}
	}
	return 0, ErrSilent
}
