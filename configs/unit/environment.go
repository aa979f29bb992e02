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
	// secret names the secret that holds the value, which must then stay out of the definition.
	secret string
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
	for _, d := range c.list("EnvironmentFile") {
		c.environmentFiles(d)
	}
	for _, d := range c.words("UnsetEnvironment") {
		c.unset(d)
	}

	for _, name := range slices.Sorted(maps.Keys(c.variables)) {
		switch v := c.variables[name]; {
		case v.isImplicit:
		case v.secret != "":
			e.Env = append(e.Env, spec.EnvVar{Name: name, FromSecret: v.secret + "/" + name})
		default:
			e.Env = append(e.Env, spec.EnvVar{Name: name, Value: spec.EscapeTemplate(v.value)})
		}
	}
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
		switch text, err := c.Host.read(name); {
		case err == nil:
			c.environmentFile(d, name, c.spend(d, text))
		case isOptional && errors.Is(err, fs.ErrNotExist):
			c.warn(d, "the file does not exist on this host, and supd will not read it later")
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

	secret := ""
	if len(file.Values) > 0 && !c.Host.isPublic(name) {
		secret = numbered(c.Set.Metadata.Name, len(c.Secrets))
		create := "supctl secret create " + secret + " --from-env-file " + spec.ShellWord(name) + " --env-file-format systemd"
		c.Secrets = append(c.Secrets, c.inNamespace(create))
	}

	for _, key := range slices.Sorted(maps.Keys(file.Values)) {
		c.variables[key] = variable{value: file.Values[key], secret: secret}
		if secret != "" && strings.HasSuffix(file.Values[key], "\n") {
			c.warn(d, "supd removes the line break at the end of %s", key)
		}
	}
}
