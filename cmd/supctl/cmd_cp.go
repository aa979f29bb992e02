package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"path/filepath"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"supd/supervisor/client"
	"supd/supervisor/keeper/archive"
	"supd/supervisor/spec"
)

func (a *app) cpCommand() *cobra.Command {
	var process string
	cmd := &cobra.Command{
		Use:   "cp FILE MEMBER:PATH | cp MEMBER:PATH FILE",
		Short: "Copy files and directories to or from a member",
		Long: `Copy a file or a directory tree to or from a member on any node. The copy uses the file system
view and permissions of the member's main process, or of the process named by -c. A relative
PATH is resolved from the working directory of that process.

The member must be running, or must have volumes and have been stopped with supctl stop. A
stopped member allows one exec or cp session at a time, and does not start until that session
has ended.

If the destination is an existing directory, the source is copied into it. To copy only the
contents of a directory, write DIR/. as the source. Write ./NAME for a local file whose name
contains a colon.

A file appears under its final name only when it is complete. Modes, modification times, links
and holes in sparse files are preserved, but ownership is not. Sockets, pipes and devices are
skipped. The setuid and setgid bits are preserved only when you copy into a member and the file
has the same owner and group there.

Exit status: 0 success, 1 copy incomplete, 2 usage error, 3 not found, 4 member neither running
nor stopped, or refused, 5 daemon or node unreachable.`,
		Example: `  supctl cp web.conf web-0:/etc/web/
  supctl cp web-0:data ./data-of-web-0
  supctl cp db-0:/var/lib/db/dump.sql . -c main`,
		Args: cobra.ExactArgs(2),
	}
	cmd.Flags().StringVarP(&process, "process", "c", "", "use the file system view of this process (default: the main process)")
	cmd.RunE = a.do(func(cmd *cobra.Command, args []string) error {
		from, err := parseCopyPath(args[0])
		if err != nil {
			return err
		}
		to, err := parseCopyPath(args[1])
		if err != nil {
			return err
		}
		switch {
		case from.member == "" && to.member == "":
			return usagef("both %s and %s are local paths. Specify either the source or the destination as MEMBER:PATH", args[0], args[1])
		case from.member != "" && to.member != "":
			return usagef("cannot copy directly between members. Copy to this host first")
		}
		return a.withClient(func(c *client.Client) error {
			if to.member != "" {
				return a.upload(cmd.Context(), c, from.path, to, process)
			}
			return a.download(cmd.Context(), c, from, to.path, process)
		})
	})
	return cmd
}

// copyPath is a local path, or a path in a member.
type copyPath struct{ member, path string }

// parseCopyPath parses MEMBER:PATH or a local path. An argument that starts with a slash or a dot is always local.
func parseCopyPath(arg string) (copyPath, error) {
	member, path, ok := strings.Cut(arg, ":")
	switch {
	case arg == "" || (ok && path == ""):
		return copyPath{}, usagef("missing file path in %q", arg)
	case !ok || strings.HasPrefix(arg, ".") || strings.HasPrefix(arg, "/"):
		return copyPath{path: arg}, nil
	case member == "":
		return copyPath{}, usagef("missing member name before the colon in %q. For a local file, write ./%s", arg, arg)
	}
	name, err := memberKind.parseName(member)
	return copyPath{name, path}, err
}

// lastName returns the name that p gets at the destination, or "." if only the contents of a directory are copied.
func lastName(p string) string {
	if strings.HasSuffix(p, "/.") || p == "." || p == "/" {
		return "."
	}
	return path.Base(p)
}

func (a *app) upload(ctx context.Context, c *client.Client, from string, to copyPath, process string) error {
	abs, err := filepath.Abs(from)
	if err != nil {
		return err
	}
	name := lastName(from)
	if name == ".." || (name == "." && !strings.HasSuffix(from, ".")) {
		name = filepath.Base(abs)
	}

	return a.copying(ctx, c, to.member, client.ExecOptions{
		Process: process, Copy: true, Stdin: true, Command: []string{"unpack", "--name", name, to.path},
	}, func(s *client.Session, _ io.Reader) error {
		meter := a.copyMeter(name, treeSize(from))
		r, err := archive.Pack(io.MultiWriter(inputWriter{s}, meter), from)
		meter.shown.clear()
		if err == nil {
			err = s.CloseStdin()
		}
		return a.reportSkipped(r, err)
	})
}

func (a *app) download(ctx context.Context, c *client.Client, from copyPath, to, process string) error {
	return a.copying(ctx, c, from.member, client.ExecOptions{
		Process: process, Copy: true, Command: []string{"pack", from.path},
	}, func(_ *client.Session, r io.Reader) error {
		meter := a.copyMeter(lastName(from.path), 0)
		rep, err := archive.Unpack(io.TeeReader(r, meter), to, lastName(from.path))
		meter.shown.clear()
		return a.reportSkipped(rep, err)
	})
}

// reportSkipped prints the files that the copy skipped, and returns its errors.
func (a *app) reportSkipped(r archive.Report, err error) error {
	for _, note := range r.Notes() {
		a.notef("%s", note)
	}
	return errors.Join(append(r.Failed, err)...)
}

// copying runs the remote side of a copy in the member, and calls local for the side on this host.
func (a *app) copying(ctx context.Context, c *client.Client, member string, o client.ExecOptions, local func(*client.Session, io.Reader) error) error {
	s, err := c.Exec(ctx, a.namespace, member, o)
	if err != nil {
		return err
	}
	defer s.Close()

	r, w := io.Pipe()
	var localErr error
	var wg sync.WaitGroup
	wg.Go(func() {
		localErr = local(s, r)
		if localErr != nil && o.Stdin {
			_ = s.CloseStdin() // lets the remote side detect the truncated copy, if it is still running
		}
		_ = r.CloseWithError(localErr) // it never fails
	})

	var stderr tail
	res, err := s.Copy(w, &stderr)
	_ = w.CloseWithError(err) // if err is nil, the reader gets io.EOF
	if err == nil && (res.Code != 0 || res.Signal != "") {
		_ = s.Close() // the remote side no longer reads its input
	}
	wg.Wait()

	return a.copied(ctx, member, o, res, err, localErr, stderr.String())
}

// copied returns the result of a copy. If both sides failed, it returns the error that is closest to the cause.
func (a *app) copied(
	ctx context.Context, member string, o client.ExecOptions, res client.ExecResult, err, localErr error, stderr string,
) error {
	remoteMessage := strings.TrimSpace(stderr)
	remoteFailed := err == nil && (res.Code != 0 || res.Signal != "")

	switch {
	case ctx.Err() != nil:
		return spec.Errorf(spec.CodeInternal, "interrupted before all files were copied")
	case o.Stdin && localErr != nil && !errors.Is(localErr, errInputClosed):
		return spec.Errorf(spec.CodeInternal, "%v", localErr)
	case remoteFailed && remoteMessage != "":
		return spec.Errorf(spec.CodeInternal, "%s: %s", member, remoteMessage)
	case remoteFailed:
		status := cmp.Or(res.Signal, fmt.Sprint("exit status ", res.Code))
		return spec.Errorf(spec.CodeInternal, "not all files were copied. The copy process in member %s failed (%s)%s", member, status, because(res.Message))
	case localErr != nil && (o.Stdin || err == nil):
		return spec.Errorf(spec.CodeInternal, "%v", localErr)
	case err != nil:
		return err
	}

	if remoteMessage != "" {
		a.notef("%s: %s", member, remoteMessage)
	}
	return nil
}

var errInputClosed = errors.New("the member stopped accepting data")

// inputWriter writes to the command's input.
type inputWriter struct{ session *client.Session }

func (w inputWriter) Write(b []byte) (int, error) {
	if err := w.session.Stdin(b); err != nil {
		return 0, fmt.Errorf("%w: %v", errInputClosed, err)
	}
	return len(b), nil
}

// tail keeps the last tailSize bytes that were written to it.
type tail struct{ bytes []byte }

const tailSize = 8 << 10

func (t *tail) Write(b []byte) (int, error) {
	t.bytes = append(t.bytes, b...)
	if len(t.bytes) > tailSize {
		t.bytes = append([]byte("..."), t.bytes[len(t.bytes)-tailSize:]...)
	}
	return len(b), nil
}

func (t *tail) String() string { return string(t.bytes) }
