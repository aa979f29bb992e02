package mariadb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/programs/dbmanager/settings"
	"supd/supervisor/sys/xslices"
)

const (
	// helpLimit bounds a run of the server that only reads its options.
	helpLimit = time.Minute
	// changePatience leaves the limit to supd, because resizing a large buffer takes long.
	changePatience = scriptPatience
	// fullPatience is how long a login competes with the readiness probe for the place that a full server reserves.
	fullPatience = 5 * time.Second
)

// configurable implements settings.Server, with or without failover. It has its own connection, so that a slow change
// cannot delay the manager.
type configurable struct {
	member
	data string
	// command starts the server without the declared settings.
	command []string

	// isRunning means that a server is using the data directory.
	isRunning bool
	login     manager.Dial[[]string, reply]
	// plugins are the options that load the plugins which the running server has installed.
	plugins []string
	// variables has the running server's global variables, by their lowercase names.
	variables map[string]row
}

// OpenSettings is a settings.Open. setup has the data directory, the socket and the server's command.
func OpenSettings(call *manager.Call, setup []string) (settings.Server, error) {
	if len(setup) < 4 {
		return nil, errors.New("the server's description lacks its command")
	}

	call.Env = append(slices.Clip(call.Env), "MYSQL_UNIX_PORT="+setup[1])
	session := manager.NewSession[[]string, reply](orderPatience)
	return &configurable{member: member{Call: call, driver: &driver{session: session}}, data: setup[0], command: setup[2:]}, nil
}

func (c *configurable) DataDir() string { return c.data }

func (c *configurable) Normalize(declared settings.Values) settings.Values {
	return normalizeSettings(declared)
}

func (c *configurable) Options(values settings.Values) ([]string, error) {
	return optionsFor(values), nil
}

func (c *configurable) Close() { c.session.Close() }

func (c *configurable) Try(ctx context.Context, values settings.Values, names []string) (settings.Values, error) {
	scratch, err := os.MkdirTemp("", "supd-settings")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(scratch)

	help, problems, err := c.readOptions(ctx, scratch, values)
	if err != nil || len(problems) > 0 {
		_, unrelated, _ := c.readOptions(ctx, scratch, nil) // only its messages matter
		problems = xslices.Filter(problems, func(problem string) bool { return !slices.Contains(unrelated, problem) })
	}
	if len(problems) > 0 {
		return nil, fmt.Errorf("MariaDB refuses the settings: %s", strings.Join(problems, ". "))
	}
	if err != nil {
		return nil, fmt.Errorf("MariaDB cannot read its configuration: %w", err)
	}

	// An abbreviation could stand for a setting that supd manages, and a later version could find it ambiguous.
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if !help.options[name] {
			return nil, fmt.Errorf("MariaDB has no option named %s. Remove the setting if this version has retired it, "+
				"or write its full name without a prefix such as loose or skip", name)
		}
	}

	// Such a replica looks healthy until the first write, so a restart would go on to the primary.
	const readOnly = "innodb_read_only"
	if _, isDeclared := values[readOnly]; isDeclared && isOn(help.values[readOnly]) && c.HasFailover() {
		return nil, fmt.Errorf("with %s, a replica cannot apply the primary's changes. Remove that setting", readOnly)
	}
	if err := c.tryInitSlave(ctx, values); err != nil {
		return nil, err
	}
	return help.values, c.correctHelp(ctx, scratch, help.values, values, names)
}

// tryInitSlave runs a new init_slave on a replica, whose server would first run it at the next change of primary. A set with
// failover accepts no other setting that holds statements.
func (c *configurable) tryInitSlave(ctx context.Context, values settings.Values) error {
	const name = "init_slave"
	statements, current := values[name], c.variable(name)
	if !c.HasFailover() || statements == "" || current == nil || current["value"] == statements {
		return nil
	}
	if links, err := c.request(ctx, orderPatience, "SHOW SLAVE STATUS"); err != nil || len(links) == 0 {
		return err
	}

	if err := runOnce(ctx, c.login, orderPatience, "SET sql_mode = DEFAULT", statements); err != nil {
		return fmt.Errorf("the statement in %s fails, so no replica could follow a new primary: %w", name, err)
	}
	return nil
}

// readOptions is readHelp for the member's configuration with these settings.
func (c *configurable) readOptions(ctx context.Context, scratch string, values settings.Values) (helpText, []string, error) {
	return c.readHelp(ctx, scratch, slices.Concat(c.command[1:], c.plugins, optionsFor(values)))
}

// readHelp runs the server for its help text. That run must not open the files of a running server.
func (c *configurable) readHelp(ctx context.Context, scratch string, args []string) (helpText, []string, error) {
	args = append(args, "--verbose", "--help", "--log-bin-index="+scratch+"/index")
	if c.isRunning {
		args = append(args, "--datadir="+scratch, "--aria-log-dir-path="+scratch)
	}

	ctx, cancel := context.WithTimeout(ctx, helpLimit)
	defer cancel()
	var log strings.Builder
	server := exec.CommandContext(ctx, c.command[0], args...)
	server.Stderr = &log

	text, err := server.Output()
	return parseHelp(string(text)), complaints(log.String(), err != nil), err
}

// Connect uses supd's account if the set has failover, and otherwise root with the password in the definition.
func (c *configurable) Connect(ctx context.Context) error {
	c.isRunning, c.login = true, c.dialAsRoot
	if manager.Exists(c.Path("accounts.sql")) {
		c.login = c.dial(adminLogin)
	}

	var libraries []row
	var err error
	if _, waitErr := manager.Retry(ctx, fullPatience, func(ctx context.Context) (bool, error) {
		libraries, err = c.request(ctx, orderPatience, "SELECT DISTINCT dl FROM mysql.plugin")
		return refusalOf(err).Word != manager.RefusedWhenFull, nil
	}); waitErr != nil {
		return waitErr
	}

	if refusalOf(err).Word != "" {
		return fmt.Errorf("%w: %w", settings.ErrNoAccess, err)
	} else if err != nil {
		return fmt.Errorf("cannot connect to the server: %w", err)
	}
	c.plugins = xslices.Map(libraries, func(library row) string { return "--plugin-load-add=" + library["dl"] })
	return c.readVariables(ctx)
}

func (c *configurable) dialAsRoot(ctx context.Context) (manager.Conn[[]string, reply], error) {
	password := cmp.Or(c.Env.Get("MARIADB_ROOT_PASSWORD"), c.Env.Get("MYSQL_ROOT_PASSWORD"))
	return c.connect(ctx, login{user: "root", password: password, settings: sessionSettings})
}

// request returns the rows of the last statement, and the first error.
func (c *configurable) request(ctx context.Context, limit time.Duration, statements ...string) ([]row, error) {
	results, err := c.session.Ask(ctx, c.login, limit, statements)
	if err != nil {
		return nil, describe(err)
	}
	_, err = results.columns()
	return results[len(results)-1].rows, describe(err)
}

func (c *configurable) readVariables(ctx context.Context) error {
	rows, err := c.request(ctx, orderPatience, `SELECT variable_name AS name, variable_type AS type, read_only = 'NO' AS dynamic,
  IFNULL(global_value, `+literal(noValue)+`) AS value, default_value AS initial
  FROM information_schema.SYSTEM_VARIABLES WHERE variable_scope <> 'SESSION ONLY'`)
	if err != nil {
		return fmt.Errorf("cannot read the server's variables: %w", err)
	}

	c.variables = map[string]row{}
	for _, variable := range rows {
		c.variables[strings.ToLower(variable["name"])] = variable
	}
	return nil
}

// variable returns the global variable of an option, or nil if it has none.
func (c *configurable) variable(option string) row {
	name, _ := xslices.Find(variablesFor(option), func(name string) bool { return c.variables[name] != nil })
	return c.variables[name]
}

func (c *configurable) Read(ctx context.Context, names []string) (map[string]settings.State, error) {
	if err := c.readVariables(ctx); err != nil {
		return nil, err
	}

	states := map[string]settings.State{}
	for _, name := range names {
		variable := c.variable(name)
		states[name] = settings.State{Value: plainValue(variable["value"]), IsKnown: variable != nil, IsDynamic: variable.is("dynamic")}
	}

	isHeld, err := c.holdsScheduler()
	if state, isNamed := states[scheduler]; isHeld && isNamed {
		state.Value, err = manager.ReadText(c.Path(schedulerFile))
		states[scheduler] = state
	}
	return states, err
}

func (c *configurable) Change(ctx context.Context, values settings.Values) (settings.Refusals, error) {
	isHeld, err := c.holdsScheduler()
	if value, isChanged := values[scheduler]; isHeld && isChanged {
		values = maps.Clone(values)
		delete(values, scheduler)
		err = c.Store(schedulerFile, value)
	}
	if err != nil {
		return nil, err
	}

	refusals := settings.Refusals{}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		warnings, err := c.request(ctx, changePatience, assignment(c.variable(name), values[name]), "SHOW WARNINGS")
		if err != nil && errorNumber(err) == 0 {
			return nil, fmt.Errorf("cannot set %s: %w", name, err)
		}
		refusals[name] = refusalOfValue(err, warnings)
	}

	if err := c.readVariables(ctx); err != nil {
		return nil, err
	}
	for name, value := range values {
		if variable := c.variable(name); refusals[name] == nil && hasIgnored(variable, value) {
			refusals[name] = fmt.Errorf("the server has kept the value %s", variable["value"])
		}
	}
	return refusals, nil
}

// LogInAsReplica names no refusal that could be excused. Each start creates the account, and a server that demands TLS answers as
// it does to a wrong password.
func (c *configurable) LogInAsReplica(ctx context.Context) (manager.Refusal, error) {
	links, linkErr := c.request(ctx, orderPatience, "SHOW SLAVE STATUS")
	l, loginErr := c.memberLogin(c.Env.Get("SUP_IP"), c.Env.Get("SUP_PORT_MYSQL"))
	if err := errors.Join(linkErr, loginErr); err != nil {
		return manager.Refusal{}, err
	}
	if !c.OffersTLS() && len(links) > 0 && links[0]["Master_SSL_Allowed"] == "No" { // the replicas ignore a user's own certificate
		l.tls = nil
	}

	err := runOnce(ctx, c.dial(l), manager.ReplicaLoginLimit, "SELECT 1")
	if errorNumber(err) == tooManyConnections { // a primary raises that limit for its replicas
		return manager.Refusal{}, nil
	}
	return manager.Refusal{}, err
}
