package unit

import (
	"errors"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"supd/supervisor/spec"
)

// variable is one variable of the service's environment.
type variable struct {
	value string
	// isFromFile means that an environment file sets the variable. isSecret means that not every user can read that file.
	isFromFile, isSecret bool
	// isImplicit means that commands can refer to the variable, but the definition need not set it.
	isImplicit bool
}

// environment collects the variables in systemd's order of precedence. Those of the directories are already there.
func (c *conversion) environment(e *spec.Exec) {
	c.defaultVariables()
	for _, d := range slices.Concat(c.words("DefaultEnvironment"), c.words("Environment")) {
		name, value, isAssignment := strings.Cut(d.value, "=")
		if !isAssignment || !variableName.MatchString(name) {
			c.warn(d, "a word is not of the form NAME=VALUE, so systemd ignores it too")
			continue
		}
		c.variables[name] = variable{value: value}

		// Units in private directories are common, so only the file's own mode suggests a secret.
		if info := c.Host.stat(d.file); info != nil && info.Mode().IsRegular() && info.Mode()&0o004 == 0 {
			c.warn(d, "not everyone can read this file, but the definition shows these values. Move any secret to a private EnvironmentFile, and convert again")
		}
	}

	// The definition has the unit's own values, because another host's files may not override them.
	own := maps.Clone(c.variables)
	for _, d := range c.list("EnvironmentFile") {
		c.environmentFiles(d)
	}
	for _, d := range c.words("UnsetEnvironment") {
		c.unset(d)
	}

	for _, name := range slices.Sorted(maps.Keys(own)) {
		if _, isSet := c.variables[name]; isSet && !own[name].isImplicit {
			e.Env = append(e.Env, spec.EnvVar{Name: name, Value: asTemplate(own[name].value)})
		}
	}
	e.Env = append(e.Env, c.envFiles...)
}

// defaultVariables adds what systemd gives every service.
func (c *conversion) defaultVariables() {
	c.variables["LANG"] = variable{isImplicit: true}
	c.variables["PATH"] = variable{value: spec.DefaultPath, isImplicit: true}

	if file := c.text("PIDFile"); path.IsAbs(file) {
		c.variables["PIDFILE"] = variable{value: cleanPath(file)}
	} else if file != "" {
		c.variables["PIDFILE"] = variable{value: path.Join("/run", file)}
	}

	if c.last("User").value == "" && !c.enabled("DynamicUser") {
		return
	}
	c.variables["USER"] = variable{value: c.user.name, isImplicit: !c.user.isAllocated}
	c.variables["LOGNAME"] = c.variables["USER"]
	c.variables["HOME"] = variable{value: c.user.home, isImplicit: true}
	if shell := c.user.shell; shell != "" && !slices.Contains([]string{"nologin", "false", "true"}, path.Base(shell)) {
		c.variables["SHELL"] = variable{value: shell}
	}
}

func (c *conversion) unset(d directive) {
	name, value, hasValue := strings.Cut(d.value, "=")
	if hasValue && c.variables[name].value != value {
		return
	}
	if c.variables[name].isFromFile {
		c.unsetLater = append(c.unsetLater, name)
	}
	delete(c.variables, name)
	if slices.Contains([]string{"PATH", "HOME", "USER", "LOGNAME", "LANG"}, name) {
		c.warn(d, "not translated, because supd always sets this variable")
	}
}

func (c *conversion) environmentFiles(d directive) {
	pattern, isOptional := strings.CutPrefix(c.specifiers(d, d.value), "-")
	if !path.IsAbs(pattern) {
		c.warn(d, "the path is not absolute, so systemd ignores it too")
		return
	}

	for _, name := range c.Host.glob(pattern) {
		if c.expanded > maxBytes {
			return
		}
		c.envFiles = append(c.envFiles, spec.EnvVar{FromEnvFile: path.Clean(name), Optional: isOptional})
		switch text, err := c.Host.read(name); {
		case err == nil:
			c.environmentFile(d, name, c.spend(d, text))
		case isOptional && errors.Is(err, fs.ErrNotExist):
		default:
			c.refuse(d, "cannot read the variables: %v. Run the command as root on the service's host", err)
		}
	}
}

func (c *conversion) environmentFile(d directive, name, text string) {
	file, err := ParseEnvironmentFile(text)
	if err != nil {
		c.refuse(d, "cannot read %s: %v", name, err)
		return
	}
	for _, line := range file.Ignored {
		c.warn(directive{file: name, line: line}, "the line does not begin with NAME=, so systemd ignores it too")
	}

	isSecret := !c.Host.isPublic(name)
	for key, value := range file.Values {
		c.variables[key] = variable{value: value, isFromFile: true, isSecret: isSecret}
	}
}
