package engine_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"supd/supervisor/keeper"
)

// asked holds the fields of a request that decide whether the fuzzer may send it.
type asked struct {
	Op      string          `json:"op"`
	Start   *keeper.Start   `json:"start"`
	Run     *keeper.Run     `json:"run"`
	Session *keeper.Session `json:"session"`
	Locks   []string        `json:"locks"`
}

// mayFuzz keeps the fuzzer from running generated commands or creating files at generated paths, because the keeper
// would really do so.
func mayFuzz(line []byte) bool {
	var q asked
	if json.Unmarshal(line, &q) != nil {
		return true // the keeper cannot parse it either
	}
	return q.Op != "upgrade" && q.Op != "tool" && len(q.Locks) == 0 && (q.Start == nil || len(q.Start.Argv) == 0) && (q.Run == nil || len(q.Run.Argv) == 0) &&
		(q.Session == nil || (len(q.Session.Argv) == 0 && !q.Session.Self))
}

// FuzzSocket sends valid and invalid requests. The keeper must respond or close the connection, and keep serving.
func FuzzSocket(f *testing.F) {
	f.Add([]byte(`{"op":"hello","protocol":2}` + "\n"))
	f.Add([]byte(`{"op":"list"}` + "\n" + `{"op":"list","after":1}` + "\n"))
	f.Add([]byte{0xff, 0, '\n', '\n', '{'})
	r := newFixture(f, "")
	path := filepath.Join(r.dir, "keeper.sock")
	f.Fuzz(func(t *testing.T, b []byte) {
		var send []byte
		for line := range bytes.Lines(b) {
			if mayFuzz(line) {
				send = append(send, line...)
			}
		}
		c, err := net.Dial("unix", path)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if err := c.SetDeadline(time.Now().Add(patience)); err != nil {
			t.Fatal(err)
		}
		_, _ = c.Write(send) // the keeper may have closed the connection
		if err := c.(*net.UnixConn).CloseWrite(); err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(c)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("the keeper did not close the connection after %q; it sent %q", send, got)
		}
		for line := range bytes.Lines(got) {
			var answer map[string]json.RawMessage
			if err := json.Unmarshal(line, &answer); err != nil {
				t.Errorf("the response to %q is %q, which is not valid JSON: %v", send, line, err)
			}
		}
		if _, err := r.Hello(t.Context()); err != nil {
			t.Errorf("after %q: %v", send, err)
		}
	})
}
