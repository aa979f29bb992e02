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

	"supd/supervisor/node/dbmanager/manager"
	"supd/supervisor/node/dbmanager/settings"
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
}

// OpenSettings is a settings.Open. setup has the data directory, the socket and the server's command.
func OpenSettings(call *manager.Call, setup []string) (settings.Server, error) {
	if len(setup) < 3 {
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

func (c *configurable) Try(ctx context.Context, values settings.Values, _ []string) (settings.Values, error) {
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
			return nil, fmt.Errorf("MariaDB has no option named %s. Write the full name, without a prefix such as loose or skip", name)
		}
	}
	return help.values, nil
}

// readOptions runs the server for its help text. That run must not open the files of a running server.
func (c *configurable) readOptions(ctx context.Context, scratch string, values settings.Values) (helpText, []string, error) {
	args := slices.Concat(c.command[1:], c.plugins, optionsFor(values), []string{"--verbose", "--help", "--log-bin-index=" + scratch + "/index"})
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
	return nil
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

// variable returns the global variable of an option, or nil if it has none.
func (c *configurable) variable(ctx context.Context, option string) (row, error) {
	for _, name := range variablesFor(option) {
		rows, err := c.request(ctx, orderPatience, `SELECT variable_name AS name, variable_type AS type, read_only = 'NO' AS dynamic,
  IFNULL(global_value, `+literal(noValue)+`) AS value FROM information_schema.SYSTEM_VARIABLES
  WHERE variable_scope <> 'SESSION ONLY' AND variable_name = `+literal(strings.ToUpper(name)))
		if err != nil {
			return nil, fmt.Errorf("cannot read %s: %w", name, err)
		}
		if len(rows) > 0 {
			return rows[0], nil
		}
	}
	return nil, nil
}

func (c *configurable) Read(ctx context.Context, name string) (settings.State, error) {
	variable, err := c.variable(ctx, name)
	return settings.State{Value: plainValue(variable["value"]), IsKnown: variable != nil, IsDynamic: variable.is("dynamic")}, err
}

func (c *configurable) Change(ctx context.Context, name, value string) (isExact bool, _ error) {
	variable, err := c.variable(ctx, name)
	if err != nil {
		return false, err
	}

	warnings, err := c.request(ctx, changePatience, assignment(variable, value), "SHOW WARNINGS")
	if err == nil && value == noValue { // DEFAULT does not clear every variable
		current, err := c.Read(ctx, name)
		return current.Value == noValue || current.Value == "", err
	}

	isAdjusted := func(warning row) bool { return warning.number("Code") == truncatedValue }
	return !slices.ContainsFunc(warnings, isAdjusted), err
}
