package main

import (
	"cmp"
	"errors"
	"io/fs"
	"strings"

	"supd/configs/contexts"
	"supd/supervisor/client"
	"supd/supervisor/spec"
)

// connection is the address, credentials and default namespace that the flags, the environment and the context select.
type connection struct {
	contexts.Context

	name string // of the context, if one is used
	// token is the value of SUPCTL_TOKEN, or the content of TokenFile, which may be a pipe that can be read only once.
	token string
}

func (c connection) hasIdentity() bool { return cmp.Or(c.token, c.TokenFile, c.Cert, c.Key) != "" }

// env returns an environment variable. Without getenv, the environment is empty.
func (a *app) env(name string) string {
	if a.getenv == nil {
		return ""
	}
	return a.getenv(name)
}

func (a *app) configPath() string { return contexts.Path(a.env) }

func (a *app) loadConfig() (*contexts.Config, error) {
	config, err := contexts.Load(a.configPath())
	if err != nil {
		return nil, usagef("%v", err)
	}
	return config, nil
}

// contextInUse returns the name of the selected context, or "". An address replaces every context but that of --context, so
// a script that specifies an address does not depend on its user's configuration.
func (a *app) contextInUse() (string, error) {
	switch fromEnv := a.env("SUPCTL_CONTEXT"); {
	case a.context != "" || a.flags.Addr != "":
		return a.context, nil
	case fromEnv != "" && a.env("SUPCTL_ADDR") != "":
		return "", usagef("both SUPCTL_CONTEXT and SUPCTL_ADDR are set. Unset one of them, or specify --context or --addr")
	case fromEnv != "" || a.env("SUPCTL_ADDR") != "":
		return fromEnv, nil
	}
	config, err := a.loadConfig()
	if err != nil {
		return "", err
	}
	return config.Current, nil
}

// connection decides where this invocation connects. Every call returns the same decision, even if the file changes.
func (a *app) connection() (*connection, error) {
	if a.connected != nil {
		return a.connected, nil
	}

	name, err := a.contextInUse()
	if err != nil {
		return nil, err
	}
	var named contexts.Context
	if name != "" {
		config, err := a.loadConfig()
		if err != nil {
			return nil, err
		}
		var ok bool
		if named, ok = config.Contexts[name]; !ok {
			return nil, noContext(spec.CodeInvalid, name, config) // to a script, "not found" would mean the command's object
		}
	}

	c := combine(a.flags, a.env, connection{Context: named.Resolve(a.configPath()), name: name}, a.context != "")
	a.connected = &c
	return a.connected, nil
}

// combine applies the precedence: flags, a context that --context names (explicit), the environment, and then any other context.
// A context's token or certificate is never mixed with another.
func combine(flags contexts.Context, env func(string) string, named connection, explicit bool) connection {
	addr := env("SUPCTL_ADDR")
	if explicit {
		addr = ""
	}
	if explicit && named.hasIdentity() {
		env = func(string) string { return "" }
	}

	c := connection{name: named.name, Context: contexts.Context{
		Addr:      cmp.Or(flags.Addr, addr, named.Addr),
		Namespace: named.Namespace,
		TokenFile: flags.TokenFile,
		CA:        cmp.Or(flags.CA, env("SUPCTL_CA"), named.CA),
		Cert:      cmp.Or(flags.Cert, env("SUPCTL_CERT")),
		Key:       cmp.Or(flags.Key, env("SUPCTL_KEY")),
	}}
	if c.TokenFile == "" {
		c.token = strings.TrimSpace(env("SUPCTL_TOKEN"))
		if c.token == "" {
			c.TokenFile = env("SUPCTL_TOKEN_FILE")
		}
	}
	if !c.hasIdentity() {
		c.TokenFile = named.TokenFile
		c.Cert = named.Cert
		c.Key = named.Key
	}
	return c
}

func noContext(code spec.Code, name string, config *contexts.Config) error {
	return spec.Errorf(code, "context %s not found%s. To list the contexts, run: supctl config get-contexts", name, didYouMean(name, config.Names()))
}

// useContextNamespace makes the context's namespace the default, and reports whether it has one. If the context cannot be
// read, creating a client reports the cause.
func (a *app) useContextNamespace() bool {
	c, err := a.connection()
	if err != nil || c.Namespace == "" {
		return false
	}
	a.namespace = c.Namespace
	return true
}

// noteContext warns if the commands that the daemon suggests for problems would act on another cluster or namespace.
func (a *app) noteContext(problems []client.Problem) {
	c := a.connected
	for _, p := range problems {
		if c == nil || len(p.Remedies) == 0 {
			continue
		}
		if a.context != "" {
			a.warnOnce("add --context " + c.name + " to the suggested commands")
		}
		if p.Object.Namespace == spec.DefaultNS && cmp.Or(c.Namespace, spec.DefaultNS) != spec.DefaultNS {
			a.warnOnce("context " + c.name + " uses namespace " + c.Namespace + ". Add -n default to the suggested commands that do not specify a namespace")
		}
	}
}

// adviseAddress explains how to select a cluster, if none is selected and the default socket is missing.
func (a *app) adviseAddress(err error) {
	e, ok := errors.AsType[*spec.Error](err)
	if !ok || e.Reason != client.ReasonNoDaemon || a.connected == nil || a.connected.Addr != "" {
		return
	}
	if errors.Is(e.Cause, fs.ErrNotExist) {
		e.Message = "cannot reach supd at " + defaultAddr + ": the socket does not exist, and SUPCTL_ADDR is not set. " +
			"To use supd dev, run the line that it printed (export SUPCTL_ADDR=...) in this shell. " +
			"If this host is a node, check its daemon (systemctl status supd). " +
			"To use a cluster on other hosts, specify --addr or select a context (see supctl config --help)"
	}
}
