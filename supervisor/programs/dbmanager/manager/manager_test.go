package manager

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"supd/supervisor/programs/dbmanager/wire"
	"supd/supervisor/sys/unixsock"
	"supd/supervisor/test/waittest"
)

type counter struct{ N int }

// fakeDatabase counts the calls of the command count in both states.
func fakeDatabase(serial map[string]Command) Database {
	var member, server counter
	serial["count"] = func(_ context.Context, call *Call) error {
		member.N++
		server.N++
		fmt.Fprint(call.Stdout, member.N, server.N, call.resident)
		return nil
	}
	succeed := func(context.Context, *Call) error { return nil }
	return Database{Serial: serial, Concurrent: map[string]Command{"ready": succeed}, Tend: succeed, MemberState: &member, ServerState: &server, Close: func() {}}
}

// runCommand is a process of its own for the manager.
func runCommand(ctx context.Context, dir, command string, env ...string) string {
	var output strings.Builder
	exit := Main(ctx, fakeDatabase(map[string]Command{}), command, &Call{RunDir: dir, Env: env, Stdout: &output, Stderr: &output})
	return fmt.Sprint(exit, " ", output.String())
}

// startResident returns a function that ends the server.
func startResident(t *testing.T, dir string, database Database) (stop func()) {
	t.Helper()
	lifeline, server := io.Pipe()
	var running sync.WaitGroup
	running.Go(func() {
		newManager(database, dir).serve(t.Context(), &Call{Stdin: lifeline, Stdout: io.Discard, Stderr: io.Discard})
	})
	stop = func() {
		server.Close()
		running.Wait()
	}
	t.Cleanup(stop)

	listens := func(ctx context.Context) (bool, error) {
		conn, err := unixsock.Dial(ctx, filepath.Join(dir, wire.Socket))
		return err == nil && conn.Close() == nil, nil
	}
	if err := Await(t.Context(), waittest.Patience, "the socket", listens); err != nil {
		t.Fatal(err)
	}
	return stop
}

func expect[T comparable](t *testing.T, name string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", name, got, want)
	}
}

func TestCommandsShareTheirStateWithAndWithoutTheManager(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	expect(t, "before the manager", runCommand(t.Context(), dir, "count"), "0 1 1 false")
	stop := startResident(t, dir, fakeDatabase(map[string]Command{}))
	expect(t, "through the manager", runCommand(t.Context(), dir, "count"), "0 2 2 true")

	socket, err := os.Stat(filepath.Join(dir, wire.Socket))
	if err != nil || socket.Mode().Perm() != 0o600 {
		t.Errorf("got the socket %v and error %v, want one that only its owner can use", socket, err)
	}

	stop()
	expect(t, "restart in place", WriteText(filepath.Join(dir, startFile), "2"), nil)
	expect(t, "after the manager", runCommand(t.Context(), dir, "count"), "0 3 1 false")
}

func TestACallerThatDisconnectsCancelsItsCommand(t *testing.T) {
	t.Parallel()
	dir, began := t.TempDir(), make(chan struct{})
	startResident(t, dir, fakeDatabase(map[string]Command{"wait": func(ctx context.Context, _ *Call) error {
		close(began)
		<-ctx.Done()
		return ctx.Err()
	}}))

	ctx, disconnect := context.WithCancel(t.Context())
	var waiting sync.WaitGroup
	waiting.Go(func() { runCommand(ctx, dir, "wait") })
	<-began
	expect(t, "ready beside a serial command", runCommand(t.Context(), dir, "ready"), "0 ")

	disconnect()
	waiting.Wait()
	expect(t, "next serial command", strings.Contains(runCommand(waittest.Context(t), dir, "count"), "1 1 "), true)
}

func TestARequestWhoseCallerHasGoneDoesNotRun(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	gone := caller{stdout: io.Discard, stderr: io.Discard, confirm: func() error { return errors.New("broken pipe") }}
	expect(t, "status", newManager(fakeDatabase(map[string]Command{}), dir).run(t.Context(), wire.Request{Command: "count"}, gone), 1)
	expect(t, "next count", runCommand(t.Context(), dir, "count"), "0 1 1 false")
}

func TestASilentManagerIsBypassed(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	listener, err := bind(filepath.Join(dir, wire.Socket))
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	expect(t, "output", runCommand(t.Context(), dir, "count", "PROGRAM_IMAGE=db"),
		"0 db: running count without the database manager: the database manager does not respond\n1 1 false")
}

func TestARestoredSettingIsReportedUntilSupdHasIt(t *testing.T) {
	t.Parallel()
	m := newManager(fakeDatabase(map[string]Command{
		"repair": func(_ context.Context, call *Call) error { call.NoteWeakened("fsync"); return nil },
		"status": func(_ context.Context, call *Call) error {
			call.NameOutsiders(strings.Fields(call.Env.Get("OUTSIDERS"))...)
			return call.Publish(Report{"a=1"})
		},
	}), t.TempDir())

	const named, clean = "a=1 weakened=fsync\n", "a=1\n"
	for _, c := range []struct{ name, command, env, want string }{
		{"repair", "repair", "", ""},
		{"user", "status", "", named},
		{"log that has an earlier repair", "status", "SUP_SYNC=true,SUP_RECORDED_WEAKENED=fsync", named},
		{"outsiders", "status", "SUP_SYNC=true,SUP_RECORDED_WEAKENED=,OUTSIDERS=x y x", "a=1 weakened=outside-replica:x,y\n"},
		{"lost report", "status", "SUP_SYNC=true,SUP_RECORDED_WEAKENED=", named},
		{"recorded report", "status", "SUP_SYNC=true,SUP_RECORDED_WEAKENED=fsync", clean},
		{"second repair", "repair", "", ""},
		{"older daemon", "status", "SUP_SYNC=true", named},
		{"older daemon again", "status", "SUP_SYNC=true", clean},
	} {
		var output strings.Builder
		m.run(t.Context(), wire.Request{Command: c.command, Env: strings.Split(c.env, ",")}, caller{stdout: &output, stderr: io.Discard})
		expect(t, c.name, output.String(), c.want)
	}
}

func TestARefusalDoesNotHideAFailedDisk(t *testing.T) {
	t.Parallel()
	call := &Call{RunDir: t.TempDir(), Stdout: io.Discard, Stderr: io.Discard, shared: &sharedState{}, store: &store{runDir: t.TempDir()}}
	expect(t, "setup", WriteText(call.Path("configured"), call.Path("missing")), nil)
	expect(t, "named refusal", call.PublishRefusal(t.Context(), Refusal{Word: RefusedLogin}, NewDisk()), nil)
	err := call.PublishRefusal(t.Context(), Refusal{Word: RefusedOtherwise, Message: "IOERR"}, NewDisk())
	expect(t, "other refusal", strings.HasPrefix(fmt.Sprint(err), "cannot write to"), true)
}

func TestStatusSaysWhenItKeepsRunningWithoutTheManager(t *testing.T) {
	t.Parallel()
	var output strings.Builder
	call := &Call{Stdout: &output, store: &store{runDir: t.TempDir()}, shared: &sharedState{Unmanaged: Timer{Since: -time.Hour, Value: "true"}}}
	err := errors.Join(call.Publish(Report{"a=1", "b=2"}), call.Publish(Report{"a=1", "notice=own"}), call.Publish(Report{"refusing=busy"}))
	call.resident = true
	expect(t, "error", errors.Join(err, call.Publish(Report{"a=1", "b=2"})), nil)
	expect(t, "reports", output.String(), "a=1 b=2 notice=no-manager\na=1 notice=own\nrefusing=busy\na=1 b=2\n")
}

func TestTheReportStaysTheLastLineIfTheStateCannotBeSaved(t *testing.T) {
	t.Parallel()
	m := newManager(fakeDatabase(map[string]Command{"status": func(_ context.Context, call *Call) error {
		call.store.runDir = call.Path("missing")
		return call.Publish(Report{"a=1"})
	}}), t.TempDir())

	var output strings.Builder
	expect(t, "status", m.run(t.Context(), wire.Request{Command: "status"}, caller{stdout: &output, stderr: &output}), 0)
	expect(t, output.String(), strings.Contains(output.String(), cannotSave) && strings.HasSuffix(output.String(), "\na=1\n"), true)
}

func TestARequestUsesTheSecretsOfTheManager(t *testing.T) {
	t.Parallel()
	own := Env{"A=own", "B=own", "C=own", "SUP_REPLICA_IPS=x"}
	env := Env{"B=", "B_FILE=" + filepath.Join(t.TempDir(), "unreadable"), "C=new"}.over(own)
	for name, want := range map[string]string{"A": "own", "B": "own", "C": "new"} {
		got, err := env.Secret(name)
		expect(t, name, fmt.Sprint(got, err), want+"<nil>")
	}
	expect(t, "replicas", parseReplicas(env).Known, false)
}

func TestTimers(t *testing.T) {
	t.Parallel()
	var due, held Timer
	for second, want := range []bool{true, false, true} {
		expect(t, "due", due.Due(time.Hour+time.Duration(second)*time.Second, 2*time.Second), want)
	}
	for second, c := range [][2]bool{{true, false}, {true, true}, {false, false}, {false, false}, {true, false}} {
		expect(t, "held", held.Held(c[0], time.Hour+time.Duration(second)*time.Second, time.Second), c[1])
	}
}

func TestTheGateOfANewPrimaryWaitsForItsFirstReplica(t *testing.T) {
	t.Parallel()
	state := sharedState{PromotedAt: time.Hour}
	expect(t, "during the grace", state.gateMayOpen(false, time.Hour+time.Second), true)
	expect(t, "after the grace", state.gateMayOpen(false, time.Hour+grace), false)
	expect(t, "with a replica", state.gateMayOpen(true, time.Hour+time.Second), true)
	expect(t, "after losing that replica", state.gateMayOpen(false, time.Hour+time.Second), false)
}
