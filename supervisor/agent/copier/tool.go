package copier

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"supd/raftstore/state"
	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/render"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
	"supd/volumes"
)

// tool is one run of rsync or cp.
type tool struct {
	program string // for messages
	task    state.CopyTask
	user    render.Account
	// keepsOwners means that root runs the tool in place of user, because the files belong to several users.
	keepsOwners bool
	// source and target are nil on the node that does not have them.
	source *volumes.Source
	target *volumes.Dir
	// argv returns the command line, given the paths at which the tool sees the two data directories.
	argv func(source, target string) []string
}

// process is a tool that the keeper has started.
type process struct {
	// stream is connected to the tool's standard input and output.
	stream *net.UnixConn
	// wait returns nil if the tool has succeeded. It must be called once, and the caller then closes stream.
	wait func() error
}

// A sandboxed tool sees an empty directory in place of the node's data, its secrets and /tmp, except for these mounts.
const (
	sandboxDir  = "/tmp"
	sourceMount = "supd-source"
	targetMount = "supd-target"
)

// start runs a tool until it exits or ctx ends.
func (c *Copier) start(ctx context.Context, t tool) (*process, error) {
	stream, toolStream, err := socketPair()
	if err != nil {
		return nil, err
	}
	defer toolStream.Close()
	output, toolOutput, err := socketPair()
	if err != nil {
		return nil, errors.Join(err, stream.Close())
	}
	defer toolOutput.Close()

	session, err := c.launch(ctx, t, toolStream, toolStream, toolOutput)
	if _, ok := errors.AsType[*keeper.ErrExec](err); ok {
		err = newFault(toolFailed, "cannot run %s on node %s: %v", t.program, c.opts.Host.Node, err)
	}
	if err != nil {
		return nil, errors.Join(err, stream.Close(), output.Close())
	}

	hangup := sync.OnceFunc(func() { _ = session.Hangup() }) // the connection is discarded
	abort := func() {
		hangup()
		_, _ = stream.Close(), output.Close() // the tool may outlive a keeper that has died
	}
	stop := context.AfterFunc(ctx, abort)
	text := make(chan toolMessages, 1)
	go func() { text <- readOutput(output) }()
	return &process{stream: stream, wait: func() error {
		defer stop()
		defer hangup()
		defer output.Close()
		res, err := session.Wait()
		if err != nil {
			abort()
			<-text
			return cmp.Or(context.Cause(ctx), err)
		}
		return t.outcome(c.opts.Host.Node, res, <-text)
	}}, nil
}

// launch asks the keeper to start a tool. A keeper that cannot create namespaces, as in most containers, runs it like the
// member itself: without a sandbox, unless the member is isolated.
func (c *Copier) launch(ctx context.Context, t tool, files ...*os.File) (*keeper.OpenSession, error) {
	ctx, cancel := context.WithTimeout(ctx, keeperTimeout)
	defer cancel()
	plain, err := c.describe(t)
	if err != nil {
		return nil, err
	}

	if t.holdsSource() && t.task.Source.Phase != spec.VolumeRetained { // the member may be running on its other volumes
		// A stop is reported just before the agent drops the keeper's records, which the keeper refuses while the locks are
		// held. Dropping them here also fails if a process is still running.
		for _, name := range t.source.Processes {
			if err := c.opts.Keeper.Forget(ctx, plain.Member, name); err != nil {
				return nil, err
			}
		}
	}

	if !c.opts.Host.Privileged {
		return c.opts.Keeper.RunTool(ctx, plain, files...)
	}
	boxed, err := c.sandboxed(t, plain)
	if err != nil {
		return nil, err
	}
	session, err := c.opts.Keeper.RunTool(ctx, boxed, files...)
	if ex, ok := errors.AsType[*keeper.ErrExec](err); ok && errors.Is(ex.Err, unix.EPERM) && !c.isolated(t.task.Member) {
		return c.opts.Keeper.RunTool(ctx, plain, files...)
	}
	return session, err
}

// isolated reports whether a member's programs must not see the node's other data.
func (c *Copier) isolated(m *state.Member) bool {
	v := c.opts.Views.View()
	part := c.lastRenderer(v, m).Part
	rules := v.Rules(m.Namespace, part.Set.Limited)
	return m.Isolated || part.Template.Isolated || part.Template.PullsImages() || (rules != nil && !rules.Privileged)
}

// holdsSource reports whether the tool must keep the member's processes from running on its source.
func (t tool) holdsSource() bool {
	return t.source != nil && t.task.Final && t.task.Source.Phase != spec.VolumeSnapshot
}

// describe returns the keeper's request for a tool without a sandbox.
func (c *Copier) describe(t tool) (keeper.Tool, error) {
	m := t.task.Member
	kt := keeper.Tool{Member: m.Namespace + "/" + m.Name(), Name: "copy", Background: true}
	kt.Env = []string{"PATH=" + os.Getenv("PATH"), "LC_ALL=C"}
	kt.Umask = 0o077
	kt.NoNewPrivs = true
	if c.opts.Host.Privileged {
		kt.SetUser = true
		kt.UID, kt.GID = t.user.UID, t.user.GID
		kt.Groups = t.user.Groups
		kt.SetCapabilities = true
	}
	if keepsIDs := c.keepsIDs(c.opts.Views.View(), m); keepsIDs || t.keepsOwners {
		kt.UID, kt.GID, kt.Groups = 0, 0, nil
		kt.Capabilities = []string{"CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID"}
		if keepsIDs { // storage.CloseVolume keeps the host's users away from such files
			kt.Capabilities = append(kt.Capabilities, "SETFCAP")
		}
	}

	if t.target != nil {
		kt.Locks = []string{t.target.CopyLock()}
	}
	if t.holdsSource() {
		kt.Locks = append(kt.Locks, xslices.Map(t.source.Processes, t.source.Lock)...)
	}

	source, target := t.paths()
	kt.Argv = t.argv(source, target)
	for _, dir := range []string{source, target} {
		if dir == "" {
			continue
		}
		v, err := keeper.VolumeAt(dir)
		if err != nil {
			return kt, err
		}
		kt.Volumes = append(kt.Volumes, v)
	}
	return kt, nil
}

// paths returns the data directories on this host. One of them is "" for a move.
func (t tool) paths() (source, target string) {
	if t.source != nil {
		source = t.source.Data
	}
	if t.target != nil {
		target = t.target.Data
	}
	return source, target
}

// sandboxed isolates a tool, takes away its network, and leaves only its destination writable.
func (c *Copier) sandboxed(t tool, kt keeper.Tool) (keeper.Tool, error) {
	cover := filepath.Join(c.opts.Host.DataDir, "copy-cover")
	for _, dir := range []string{cover, filepath.Join(cover, sourceMount), filepath.Join(cover, targetMount)} {
		if err := render.MakeDir(dir, 0o755); err != nil {
			return kt, err
		}
	}
	hidden, err := c.opts.Host.HiddenDirs(sandboxDir)
	if err != nil {
		return kt, err
	}
	base, err := filepath.EvalSymlinks(sandboxDir)
	if err != nil {
		return kt, err
	}
	for _, dir := range hidden {
		kt.Mounts = append(kt.Mounts, keeper.Mount{Source: cover, Target: dir, ReadOnly: true})
	}

	source, target := t.paths()
	sourceInside, targetInside := filepath.Join(base, sourceMount), filepath.Join(base, targetMount)
	if source != "" && target != "" && !kernelAtLeast(5, 18) { // an older kernel clones files only within one mount
		namespace := filepath.Dir(t.target.VolumeDir)
		kt.Mounts = append(kt.Mounts, keeper.Mount{Source: namespace, Target: targetInside})
		sourceInside, targetInside = targetInside+strings.TrimPrefix(source, namespace), targetInside+strings.TrimPrefix(target, namespace)
	} else {
		mounts := []keeper.Mount{{Source: source, Target: sourceInside, ReadOnly: true}, {Source: target, Target: targetInside}}
		kt.Mounts = append(kt.Mounts, xslices.Filter(mounts, func(m keeper.Mount) bool { return m.Source != "" })...)
	}

	if kernelAtLeast(5, 12) { // an older kernel cannot make all mounts read-only
		kt.ReadOnlyPaths = []string{"/"}
	}
	if t.program == cpName && kt.UID == 0 { // as root, cp assumes that it may set the attributes of a read-only file, and ignores a refusal
		kt.Capabilities = xslices.AppendNew(slices.Clone(kt.Capabilities), "DAC_OVERRIDE")
	}
	kt.Argv = t.argv(sourceInside, targetInside)
	kt.Isolated = true
	kt.PrivateNetwork = true
	return kt, nil
}

// kernelAtLeast compares the kernel's version. A version that cannot be read counts as new, which keeps the sandbox strict.
func kernelAtLeast(major, minor int) bool {
	var u unix.Utsname
	have := make([]int, 2)
	if unix.Uname(&u) != nil {
		return true
	}
	_, err := fmt.Sscanf(unix.ByteSliceToString(u.Release[:]), "%d.%d", &have[0], &have[1])
	return err != nil || slices.Compare(have, []int{major, minor}) >= 0
}

// socketPair returns a connection, and its other end for a tool. Unlike that of os.Pipe, the other end is in blocking mode.
func socketPair() (*net.UnixConn, *os.File, error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, os.NewSyscallError("socketpair", err)
	}
	ours, theirs := os.NewFile(uintptr(fds[0]), "copy"), os.NewFile(uintptr(fds[1]), "tool")
	defer ours.Close()
	conn, err := net.FileConn(ours)
	if err != nil {
		return nil, nil, errors.Join(err, theirs.Close())
	}
	return conn.(*net.UnixConn), theirs, nil
}

// toolMessages is the output of a tool.
type toolMessages struct {
	// first has the first lines, which name the files that have failed.
	first string
	// serious means that some line is not explained by a member that changes its files.
	serious bool
}

// disturbance matches what rsync prints if a file is removed, replaced or truncated while it is being copied.
var disturbance = regexp.MustCompile(`^file has vanished|: (No data available|No such file or directory|Not a directory|Is a directory) \(\d+\)$|` +
	` failed verification -- update |^rsync (error|warning): some files`)

// readOutput reads a tool's messages to their end.
func readOutput(r io.Reader) (out toolMessages) {
	const most = 2 << 10
	var kept strings.Builder
	lines := bufio.NewScanner(r)
	for lines.Scan() {
		out.serious = out.serious || !disturbance.MatchString(lines.Text())
		if kept.Len() < most && !strings.HasPrefix(lines.Text(), "file has vanished") {
			kept.WriteString(lines.Text() + "\n")
		}
	}
	out.serious = out.serious || lines.Err() != nil
	_, _ = io.Copy(io.Discard, r) // after a line that is too long. The exit status shows whether the tool has succeeded

	out.first = strings.NewReplacer(sandboxDir+"/"+sourceMount+"/", "", sandboxDir+"/"+targetMount+"/", "").Replace(kept.String())
	return out
}

// Exit statuses of rsync.
const (
	rsyncSignalled = 20
	rsyncPartial   = 23 // some files could not be read or written
	rsyncVanished  = 24
)

// outcome judges how a tool has exited.
func (t tool) outcome(node string, res keeper.SessionResult, output toolMessages) error {
	kind := toolFailed
	onlyDisturbed := res.Code == rsyncVanished || (res.Code == rsyncPartial && !output.serious)
	switch {
	case res.Message != "":
		return newFault(interrupted, "%s on node %s was stopped because %s", t.program, node, res.Message)
	case res.Signal != "" || res.Code == rsyncSignalled:
		return newFault(interrupted, "%s on node %s was killed by a signal", t.program, node)
	case res.Code == 0, onlyDisturbed && !t.task.Final:
		return nil
	case t.task.Final && (t.program == cpName || res.Code == rsyncPartial || res.Code == rsyncVanished):
		kind = permanent // the source does not change, so another attempt would only prolong the downtime
	}
	return newFault(kind, "%s on node %s exited with status %d%s", t.program, node, res.Code, failure.Because(strings.TrimSpace(output.first)))
}
