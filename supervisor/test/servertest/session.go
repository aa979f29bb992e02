package servertest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"sync"

	"supd/supervisor/api"
	"supd/supervisor/server"
	"supd/supervisor/spec"
)

// session is a fake command. "cat" copies its input, and "exit N" exits with code N. "hang" reads nothing and runs until the
// hangup. Any other command prints its arguments on stdout, and "to stderr" on stderr.
type session struct {
	theirs, ours [3]*os.File
	opts         api.ExecOptions
	hung         chan struct{}
	once         sync.Once
	done         chan api.ExecResult

	mu   sync.Mutex
	size string // guarded by mu
}

// Exec runs a fake command in a member. The command "missing" is not found.
func (n *Node) Exec(_ context.Context, ns, member string, o api.ExecOptions) (server.Session, error) {
	if o.Command[0] == "missing" {
		return nil, &spec.Error{Code: spec.CodeInvalid, Reason: api.ReasonNoCommand, Message: "cannot run missing in member " + member + ": it is not in PATH"}
	}

	s := &session{opts: o, hung: make(chan struct{}), done: make(chan api.ExecResult, 1)}
	for i := range s.ours {
		r, w, err := os.Pipe()
		if err != nil {
			return nil, err
		}
		s.theirs[i], s.ours[i] = w, r
		if i == 0 {
			s.theirs[i], s.ours[i] = r, w
		}
	}
	if !o.Stdin { // the command reads EOF immediately, as from /dev/null
		_ = s.ours[0].Close()
	}

	go func() { // exits with the fake command, or after the hangup
		res := s.run(ns + "/" + member)
		for _, f := range s.theirs {
			_ = f.Close()
		}
		s.done <- res
	}()
	return s, nil
}

func (s *session) run(member string) api.ExecResult {
	switch s.opts.Command[0] {
	case "cat":
		_, _ = io.Copy(s.theirs[1], s.theirs[0]) // returns when either side is closed
	case "exit":
		code, err := strconv.Atoi(s.opts.Command[1])
		if err != nil {
			return api.ExecResult{Code: -1, Signal: s.opts.Command[1]}
		}
		return api.ExecResult{Code: code}
	case "hang":
		<-s.hung
	default:
		fmt.Fprintf(s.theirs[1], "%s %s: %s\n", member, s.opts.Process, strings.Join(s.opts.Command, " "))
		fmt.Fprintln(s.theirs[2], "to stderr")
	}
	return api.ExecResult{}
}

func (s *session) Files() (stdin, stdout, stderr *os.File) {
	if !s.opts.Stdin {
		return nil, s.ours[1], s.ours[2]
	}
	return s.ours[0], s.ours[1], s.ours[2]
}

func (s *session) Resize(rows, cols uint16) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.size = fmt.Sprint(rows, cols)
	return nil
}

func (s *session) Wait() (api.ExecResult, error) {
	select {
	case res := <-s.done:
		return res, nil
	case <-s.hung:
		_ = s.theirs[0].Close() // makes the fake cat exit
		<-s.done
		return api.ExecResult{}, errors.New("hung up")
	}
}

func (s *session) Hangup() { s.once.Do(func() { close(s.hung) }) }

func (s *session) Close() {
	s.Hangup()
	for _, f := range s.ours {
		_ = f.Close()
	}
}
