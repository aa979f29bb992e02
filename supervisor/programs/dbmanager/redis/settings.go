package redis

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	redigo "github.com/gomodule/redigo/redis"

	"supd/supervisor/programs/dbmanager/manager"
	declared "supd/supervisor/programs/dbmanager/settings"
)

// settingsFile is in the run directory. The server reads it after all other directives.
const settingsFile = "settings.conf"

// dualChannel makes a replica of Valkey send SYNC, which the members' accounts must not have.
const dualChannel = "dual-channel-replication-enabled"

// configurable implements the Server of package settings, with or without failover.
type configurable struct {
	member
	program string
	// directives has the server's configuration without the declared settings.
	directives string
	// fixed has the settings that the last trial could not change.
	fixed map[string]bool
}

// describedSetup returns the part of the setup that every server has, with or without failover.
func describedSetup(values manager.Env) setup {
	own := setup{
		data:            values.Get("data"),
		network:         "tcp",
		address:         net.JoinHostPort(listeningHost(values.Get("bind"), values.Get("self")), values.Get("port")),
		defaultPassword: values.Get("password"),
		renamed:         map[string]string{"CONFIG": values.Get("config"), "INFO": values.Get("info")},
	}
	if socket := values.Get("socket"); socket != "" {
		own.network, own.address = "unix", socket
	}
	return own
}

// OpenSettings is the Open of package settings. Each word of described has the form NAME=VALUE.
func OpenSettings(call *manager.Call, described []string) (declared.Server, error) {
	values := manager.Env(described)

	// Failover extends its file after the entry point has read the configuration.
	ofFailover, err := manager.ReadText(call.Path("redis.conf"))
	if err != nil {
		return nil, err
	}

	session := manager.NewSession[request, reply](orderLimit)
	return &configurable{
		member:     member{Call: call, driver: &driver{session: session}, setup: describedSetup(values)},
		program:    values.Get("program"),
		directives: values.Get("directives") + "\n" + ofFailover,
	}, nil
}

func (c *configurable) DataDir() string { return c.setup.data }

func (c *configurable) Normalize(values declared.Values) declared.Values {
	values = normalizeSettings(values)
	for _, required := range []setting{{dualChannel, "no"}, {ignoreMaxmemory, "yes"}, {"slave-ignore-maxmemory", "yes"}} {
		if _, isDeclared := values[required.name]; isDeclared && c.HasFailover() {
			values[required.name] = required.value
		}
	}
	return values
}

func (c *configurable) Options(values declared.Values) ([]string, error) {
	if len(values) == 0 {
		return nil, nil
	}
	return []string{"--include", c.Path(settingsFile)}, manager.WriteText(c.Path(settingsFile), directivesFor(values)...)
}

func (c *configurable) Close() { c.session.Close() }

// Try asks an empty server that has only the directives for these settings. The others could make it use the member's files,
// ports or primary.
func (c *configurable) Try(ctx context.Context, values declared.Values, names []string) (declared.Values, error) {
	lines := slices.Concat(directivesNamed(c.directives, slices.AppendSeq(slices.Clone(names), maps.Keys(values))...), directivesFor(values))
	server, err := startTrial(ctx, c.program, c.RunDir, lines)
	if modules := directivesNamed(c.directives, "loadmodule"); err != nil && len(modules) > 0 { // the setting may belong to a module
		server, err = startTrial(ctx, c.program, c.RunDir, slices.Concat(modules, lines))
	}
	if err != nil {
		return nil, err
	}
	defer server.stop()
	if err := server.checkRoom(); err != nil {
		return nil, err
	}

	wanted := declared.Values{}
	c.fixed = map[string]bool{}
	for _, name := range names {
		shown, err := redigo.StringMap(server.conn.Do("CONFIG", "GET", name))
		if err != nil {
			return nil, fmt.Errorf("cannot read %s from a trial server: %w", name, err)
		}
		if value, isShown := shown[name]; isShown {
			_, err := server.conn.Do("CONFIG", "SET", name, value)
			wanted[name], c.fixed[name] = value, err != nil
		}
	}
	return wanted, nil
}

// config runs CONFIG as supd if the set has failover, and otherwise as the default user.
func (c *configurable) config(ctx context.Context, args ...string) (any, error) {
	login := c.dialAs("default", c.setup.defaultPassword)
	if manager.Exists(c.Path("setup")) {
		login = c.dial
	}
	answer, err := c.session.Ask(ctx, login, orderLimit, c.named("CONFIG", args...))
	return answer.value, cmp.Or(err, answer.err)
}

func (c *configurable) Connect(ctx context.Context) error {
	if !c.setup.has("CONFIG") {
		return fmt.Errorf("%w: rename-command removes CONFIG", declared.ErrNoAccess)
	}
	if c.setup.network == "tcp" && strings.HasSuffix(c.setup.address, ":0") {
		return fmt.Errorf("%w: it has neither a plain port nor a Unix socket", declared.ErrNoAccess)
	}

	_, err := c.config(ctx, "GET", "port")
	switch refusal := refusalOf(err).Word; {
	case err == nil:
		return nil
	case refusal == manager.RefusedLogin, refusal == manager.RefusedWhenFull:
		return fmt.Errorf("%w: %w", declared.ErrNoAccess, err)
	}
	return err
}

func (c *configurable) Read(ctx context.Context, names []string) (map[string]declared.State, error) {
	states := map[string]declared.State{}
	for _, name := range names {
		shown, err := redigo.StringMap(c.config(ctx, "GET", name))
		if err != nil {
			return nil, fmt.Errorf("cannot read %s: %w", name, err)
		}
		value, isShown := shown[name]
		states[name] = declared.State{Value: value, IsKnown: isShown, IsDynamic: isShown && !c.fixed[name]}
	}
	return states, nil
}

// Change sends one command, because a mix of old and new values can evict keys. If the server refuses that, as it always does
// before version 7, each value gets a command of its own.
func (c *configurable) Change(ctx context.Context, values declared.Values) (declared.Refusals, error) {
	all := []string{"SET"}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		all = append(all, name, values[name])
	}
	if _, err := c.config(ctx, all...); refusalOf(err).Word != manager.RefusedOtherwise {
		return nil, err
	}

	refusals := declared.Refusals{}
	for _, change := range singleChanges(values) {
		_, err := c.config(ctx, "SET", change.name, change.value)
		if err != nil && refusalOf(err).Word != manager.RefusedOtherwise {
			return nil, fmt.Errorf("cannot set %s: %w", change.name, err)
		}
		refusals[change.name] = err
	}
	return refusals, nil
}

func (c *configurable) LogInAsReplica(ctx context.Context) (manager.Refusal, error) {
	ctx, cancel := context.WithTimeout(ctx, manager.ReplicaLoginLimit)
	defer cancel()

	address := memberAddress{ip: c.Env.Get("SUP_IP"), port: c.Env.Get("SUP_PORT_REDIS")}
	if c.OffersTLS() {
		address.port = cmp.Or(c.Env.Get("SUP_PORT_REDIS_TLS"), address.port)
		address.tlsPort = address.port
	}
	conn, err := c.dialMember(ctx, address)
	if err != nil {
		return refusalOf(err), err
	}
	conn.Close()
	return manager.Refusal{}, nil
}

// withDeclaredSync returns the setup with the appendfsync that the set declares, so that the repairs do not undo it.
func withDeclaredSync(call *manager.Call, s setup) (setup, error) {
	value, isDeclared, err := declared.Loaded(call, "appendfsync")
	if isDeclared {
		s.appendfsync = strings.ToLower(value)
	}
	return s, err
}
