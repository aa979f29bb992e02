package mariadb

import (
	"cmp"
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"

	"supd/supervisor/programs/dbmanager/settings"
)

// correctHelp replaces the named values of a help text that no started server would have.
func (c *configurable) correctHelp(ctx context.Context, scratch string, shown, declared settings.Values, names []string) error {
	var doubtful []string
	for _, name := range names {
		value, isShown := shown[name]
		switch variable := c.variable(name); {
		case !isShown || variable == nil:
		case variable["type"] == "FLAGSET":
			shown[name] = completeFlags(value, variable["value"])
		case mayBeUnset(value, variable):
			doubtful = append(doubtful, name)
		}
	}
	if len(doubtful) == 0 {
		return nil
	}

	bare, _, err := c.readHelp(ctx, scratch, []string{"--no-defaults"})
	if err != nil {
		return fmt.Errorf("MariaDB cannot print its defaults: %w", err)
	}
	options, err := c.allOptions(ctx, declared)
	if err != nil {
		return err
	}

	// A value that differs from the default without any configuration is an artifact of the help text.
	for _, name := range doubtful {
		if bare.values[name] == shown[name] {
			shown[name] = cmp.Or(lastOption(options, name), c.variable(name)["initial"])
		}
	}
	return nil
}

// allOptions returns the options from the server's files, its arguments and the settings, in the order in which it reads them.
func (c *configurable) allOptions(ctx context.Context, declared settings.Values) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, helpLimit)
	defer cancel()

	inFiles, err := exec.CommandContext(ctx, c.command[0], c.command[1], "--print-defaults").Output()
	if err != nil {
		return nil, fmt.Errorf("MariaDB cannot print the options in its files: %w", err)
	}
	return slices.Concat(strings.Fields(string(inFiles)), c.command[1:], optionsFor(declared)), nil
}
