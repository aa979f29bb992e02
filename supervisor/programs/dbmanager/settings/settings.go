// Package settings delivers a set's declared settings to a server that has no reload of its own, such as MariaDB or Redis. A
// start gets them as options, and a running server through its commands.
//
// The server's own program checks the values first, and computes those that a restart would give. That includes the value
// to which a removed setting returns. decide.go holds the decisions, as pure functions.
package settings

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/programs/dbmanager/wire"
)

const (
	// recordFile is in the run directory, and historyFile in the data directory.
	recordFile  = "settings.json"
	historyFile = ".supd-settings.json"
)

// ErrNoAccess means that the server is running but does not let supd change its settings.
var ErrNoAccess = errors.New("supd cannot log in to the server")

// ErrWrongValue marks a refusal that a start would repeat. After any other refusal, the value waits for a restart, because the
// trial has accepted it.
var ErrWrongValue = errors.New("the value is wrong")

// Refusals has the reasons why a running server has not taken some values, by name.
type Refusals map[string]error

// Server is the server of one member.
type Server interface {
	// DataDir returns the server's data directory.
	DataDir() string
	// Normalize returns the declared values in the server's own spelling.
	Normalize(Values) Values
	// Try returns what the named settings would be after a start with these values, as far as that is known. It fails with the
	// server's own message if a name or value is wrong, and affects no running server.
	Try(ctx context.Context, values Values, names []string) (Values, error)
	// Options returns the arguments that give a starting server the values.
	Options(Values) ([]string, error)

	// Connect logs in to the running server. The error may wrap ErrNoAccess.
	Connect(context.Context) error
	// Read must follow Connect and Try.
	Read(ctx context.Context, names []string) (map[string]State, error)
	// Change sets results of Try or Read on this server only.
	Change(context.Context, Values) (Refusals, error)
	// LogInAsReplica is a manager.ReplicaLogin.
	LogInAsReplica(context.Context) (manager.Refusal, error)
	// Close ends the connection, if there is one.
	Close()
}

// Open returns the server that the entry point has described in setup.
type Open func(call *manager.Call, setup []string) (Server, error)

func (open Open) describedBy(call *manager.Call, setup []byte) (Server, error) {
	return open(call, splitDescription(setup))
}

func splitDescription(setup []byte) []string {
	return strings.Split(strings.TrimSuffix(string(setup), "\x00"), "\x00")
}

// Description returns the words with which the last start has described the server, or nil.
func Description(call *manager.Call) ([]string, error) {
	var r record
	if err := manager.ReadJSON(call.Path(recordFile), &r); err != nil || r.Setup == nil {
		return nil, err
	}
	return splitDescription(r.Setup), nil
}

// Choose is the command that runs before each start. It reads the server's description, whose words each end with a zero byte,
// and prints one argument for the server on each line.
func (open Open) Choose(ctx context.Context, call *manager.Call) error {
	err := call.NeedArgs("RUN-DIRECTORY")
	if err != nil {
		return err
	}
	setup, err := io.ReadAll(call.Stdin)
	if err != nil {
		return fmt.Errorf("cannot read the server's description: %w", err)
	}
	server, err := open.describedBy(call, setup)
	if err != nil {
		return err
	}

	next := choose(ctx, call, server)
	next.Setup, next.History = setup, historyPath(server)
	options, err := server.Options(next.Started)
	if err != nil {
		return err
	}

	call.Tolerate(manager.WriteJSON(call.Path(recordFile), next), "cannot record the server's settings")
	_, err = io.WriteString(call.Stdout, strings.Join(options, "\n"))
	return err
}

// choose returns the record of the next start. No failure prevents that start.
func choose(ctx context.Context, call *manager.Call, server Server) record {
	var previous record
	var earlier history
	call.Tolerate(manager.ReadJSON(call.Path(recordFile), &previous), "ignoring the record of the previous start")
	call.Tolerate(manager.ReadJSON(historyPath(server), &earlier), "ignoring the last settings that worked")

	call.Tolerate(call.ForgetFallback(), "cannot withdraw the warning of the previous start")

	declared, err := readDeclared(call, server)
	if err != nil {
		call.WarnOfFallback("settings", err)
		declared = earlier.Loaded
	}

	var refusal error
	accepts := func(values Values) bool {
		_, err := server.Try(ctx, values, nil)
		refusal = cmp.Or(refusal, err)
		return err == nil
	}
	next := record{Declared: declared, Failures: previous.failuresBefore(declared)}
	next.Started = valuesForStart(declared, earlier, next.Failures, accepts)
	next.Loaded = next.Started

	if !maps.Equal(next.Started, declared) {
		call.WarnOfFallback("settings", cmp.Or(refusal, call.FailedStart()))
	}
	return next
}

// ConfirmEmptyStart forgets the earlier values once a server runs without any. supd does not call Configure for such a server.
func ConfirmEmptyStart(call *manager.Call) {
	var r record
	err := manager.ReadJSON(call.Path(recordFile), &r)
	if err == nil && !r.Confirmed && len(r.Declared)+len(r.Started) == 0 && manager.Exists(r.History) {
		err = manager.Remove(r.History)
	}
	call.Tolerate(err, "cannot forget the earlier settings")
}

// Configure is the command that makes a running server load the declared settings.
func (open Open) Configure(ctx context.Context, call *manager.Call) error {
	err := call.NeedArgs("RUN-DIRECTORY")
	if err != nil {
		return err
	}
	r := reload{Call: call, replaced: Values{}}
	if err := manager.ReadJSON(call.Path(recordFile), &r.record); err != nil {
		return err
	}
	if r.record.Setup == nil {
		return fmt.Errorf("the server was not started by a Program that can change its settings. To restart it, run: %s restart %s",
			call.Supctl(), call.Env.Get("SUP_MEMBER"))
	}

	if r.server, err = open.describedBy(call, r.record.Setup); err != nil {
		return err
	}
	defer r.server.Close()
	if r.declared, err = readDeclared(call, r.server); err != nil {
		return err
	}

	pending, err := r.run(ctx)
	if err != nil {
		return err
	}
	if len(pending) > 0 && r.record.fellBack(r.declared) {
		return call.FellBack(pending)
	}
	if err := call.ForgetFallback(); err != nil || len(pending) == 0 {
		return err
	}
	_, err = fmt.Fprintln(call.Stdout, wire.PendingRestartPrefix+strings.Join(pending, " "))
	return err
}

func historyPath(server Server) string { return filepath.Join(server.DataDir(), historyFile) }

func readDeclared(call *manager.Call, server Server) (Values, error) {
	declared, err := wire.ReadConfiguration(call.Path("../lib/" + wire.ConfigurationFile))
	return server.Normalize(declared.Settings), err
}

// Loaded returns the value that supd has given a setting of the running server. found is false if it has given none. While
// supd is changing the setting, the value is empty.
func Loaded(call *manager.Call, name string) (value string, found bool, _ error) {
	var r record
	if err := manager.ReadJSON(call.Path(recordFile), &r); err != nil {
		return "", false, err
	}
	if slices.Contains(r.Uncertain, name) {
		return "", true, nil
	}
	value, found = r.Loaded[name]
	return value, found, nil
}
