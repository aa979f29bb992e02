package main

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/test/servertest"
)

// If the account is revoked while a command follows a stream, the command reports that and fails.
func TestAccessEndsWhileFollowing(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{
		{"logs", "web-0", "-f"},
		{"logs", "web", "--all-members", "-f"},
		{"events", "-w"},
		{"get", "members", "-w", "-o", "json"},
		{"wait", "sts/web", "--for", "replicas=9"},
		{"exec", "web-0", "-i", "--", "cat"},
	} {
		t.Run(strings.Join(args, " "), func(t *testing.T) {
			t.Parallel()
			n := servertest.Story()
			n.Name = n.View().MemberNamed("default", "web-0").Node
			x := secure(t, n, "e", 0)
			made := call(t, t.Context(), n, "", "--addr", x.root, "auth", "create", "ci", "--role", "operator")
			file := writeFile(t, made.stdout)
			r, w := io.Pipe()
			in, keep := io.Pipe() // the input of exec stays open
			defer keep.Close()
			var errs bytes.Buffer
			a := &app{stdin: in, stdout: w, stderr: &errs, now: n.Now}
			if args[0] == "wait" { // wait prints only its progress, to standard error
				a.stdout, a.stderr = io.Discard, io.MultiWriter(w, &errs)
			}
			status := make(chan int, 1)
			go func() {
				status <- a.run(t.Context(), append([]string{"--addr", x.addr, "--token-file", file}, args...))
				_ = w.Close()
			}()
			if args[0] == "exec" {
				go func() { _, _ = io.WriteString(keep, "hello\n") }() // ends with the test, which closes it
			}
			if _, err := r.Read(make([]byte, 1)); err != nil {
				t.Fatalf("the command failed before it printed anything: %v: %s", err, errs.String())
			}
			go func() { _, _ = io.Copy(io.Discard, r) }() // ends with the command
			n.Do(&state.RevokeAccount{Name: "ci"})
			want := "access denied: account ci was revoked"
			if args[1] == "web" { // the command may open one of its streams after the revocation
				want = "revoked"
			}
			if got := <-status; got != exitRefused || !strings.Contains(errs.String(), want) {
				t.Errorf("exit status %d, want %d, with this error output: %s", got, exitRefused, errs.String())
			}
		})
	}
}
