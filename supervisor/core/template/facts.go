// Package template renders and checks the templates in definitions (command, env, files, probes, init steps), which are
// written in HCL's template language and evaluated against one member's facts. It is pure: it uses no clock, files or
// network.
package template

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"supd/supervisor/spec"
)

// Facts are all the values that templates can refer to during one start of a member.
type Facts struct {
	Member Member
	// Members are all members of the set by ordinal, this one included.
	Members []Member
	// Unlisted means that SUP_PEERS comes from DesiredPeers instead of Members, and is not set if DesiredPeers is empty.
	Unlisted bool
	// DesiredPeers holds the full names of the desired members of a large set, each between two commas.
	DesiredPeers string
	Set          Set
	// Volumes maps the names of volumes and scratch directories to their paths, as this member's processes see them.
	Volumes map[string]string
	// Artifacts maps the names of artifacts to their directories.
	Artifacts map[string]string
	Node      Node
	// TLS is the mode of the member's revision. Unless it is off, TLSDir holds the member's certificate.
	TLS    spec.TLSMode
	TLSDir string
	// Leaver is the removed member in afterLeave hooks, and nil in all other templates.
	Leaver *Member
	// Env is the environment of the process that the template belongs to. A variable that is read from a file on the
	// node is listed in Secret instead.
	Env    map[string]string
	Secret map[string]bool

	session *session
}

// Member holds the facts about a member. For other members, templates see only Name, Ordinal, IP, FQDN, Node, Ready and
// Ports.
type Member struct {
	Name      string
	UID       string
	Namespace string
	Set       string
	Ordinal   int
	IP        string
	Hostname  string
	FQDN      string
	Node      string
	Epoch     uint64
	Revision  string
	// Volumes is "new" or "returned".
	Volumes   string
	Joining   bool
	Bootstrap bool
	Ready     bool
	Ports     map[string]int
	// OwnNetwork means that the member has its own network namespace.
	OwnNetwork bool
	IPv6       string
}

// listen returns the widest address that the member can listen on without taking a port from others.
func (m Member) listen() string {
	if m.OwnNetwork {
		return "0.0.0.0"
	}
	return m.IP
}

// Set holds the facts about the set.
type Set struct {
	Name     string
	Replicas int
	Service  string
	FQDN     string // of the service
	Formed   bool
}

// Node holds the facts about the member's host.
type Node struct {
	Name    string
	Address string
	Labels  map[string]string
	CPUs    int
	Memory  int64 // bytes
}

// Var is one variable of an environment.
type Var struct{ Name, Value string }

// Peers returns all members except this one.
func (f *Facts) Peers() []Member {
	out := make([]Member, 0, len(f.Members))
	for _, m := range f.Members {
		if m.Name != f.Member.Name {
			out = append(out, m)
		}
	}
	return out
}

// Environment returns the variables that every process and init step gets: SUP_* and HOSTNAME, in a fixed order.
func (f *Facts) Environment() []Var {
	vars := []Var{
		{"SUP_NAMESPACE", f.Member.Namespace},
		{"SUP_SET", f.Set.Name},
		{"SUP_MEMBER", f.Member.Name},
		{"SUP_ORDINAL", strconv.Itoa(f.Member.Ordinal)},
		{"SUP_REPLICAS", strconv.Itoa(f.Set.Replicas)},
		{"SUP_IP", f.Member.IP},
		{"SUP_FQDN", f.Member.FQDN},
		{"SUP_SERVICE_FQDN", f.Set.FQDN},
		{"SUP_NODE", f.Node.Name},
		{"SUP_EPOCH", strconv.FormatUint(f.Member.Epoch, 10)},
		{"SUP_REVISION", f.Member.Revision},
	}

	if !f.Unlisted {
		names := make([]string, 0, len(f.Members))
		for i := range f.Members {
			if f.Members[i].Name != f.Member.Name {
				names = append(names, f.Members[i].FQDN)
			}
		}
		vars = append(vars, Var{spec.PeersVariable, strings.Join(names, ",")})
	} else if f.DesiredPeers != "" {
		others := strings.Replace(f.DesiredPeers, ","+f.Member.FQDN+",", ",", 1)
		vars = append(vars, Var{spec.PeersVariable, strings.Trim(others, ",")})
	}

	for _, n := range slices.Sorted(maps.Keys(f.Volumes)) {
		vars = append(vars, Var{"SUP_VOLUME_" + envName(n), f.Volumes[n]})
	}
	for _, n := range slices.Sorted(maps.Keys(f.Artifacts)) {
		vars = append(vars, Var{"SUP_ARTIFACT_" + envName(n), f.Artifacts[n]})
	}
	for _, n := range slices.Sorted(maps.Keys(f.Member.Ports)) {
		vars = append(vars, Var{"SUP_PORT_" + envName(n), strconv.Itoa(f.Member.Ports[n])})
	}
	if f.TLS != spec.TLSOff {
		vars = append(vars, Var{"SUP_TLS_DIR", f.TLSDir}, Var{"SUP_TLS_REQUIRED", strconv.FormatBool(f.TLS == spec.TLSRequired)})
	}
	return append(vars, Var{"HOSTNAME", f.Member.Hostname})
}

// WithEnv returns a copy of the facts with another environment, for the
// templates of one process.
func (f *Facts) WithEnv(env map[string]string, secret map[string]bool) *Facts {
	c := *f
	c.Env, c.Secret = env, secret
	return &c
}

// WithLeaver returns a copy of the facts for an afterLeave hook.
func (f *Facts) WithLeaver(m Member) *Facts {
	c := *f
	c.Leaver = &m
	return &c
}

// RenderEnv renders the variables of a process on top of base, in order, so a variable can refer to earlier ones.
// Variables from files are omitted from the result, because the caller passes them by name. The returned facts include
// the whole environment.
func (f *Facts) RenderEnv(base []Var, env spec.Env) (vars []Var, with *Facts, err error) {
	s := f.currentSession()
	finished := s.budget.Run(func() {
		vars, with = s.renderEnv(f, base, env, func(i int, failure error) {
			err = cmp.Or(err, error(&EnvError{Name: env[i].Name, Err: failure}))
		})
	})
	if !finished {
		err = cmp.Or(err, error(errTooMuchWork))
	}
	if err != nil {
		return nil, nil, err
	}
	return vars, with, nil
}

// renderEnv implements RenderEnv. It reports each variable that fails and continues with an empty value, so that all errors are
// found in one pass.
func (s *session) renderEnv(f *Facts, base []Var, env spec.Env, failed func(i int, err error)) ([]Var, *Facts) {
	s.budget.Spend(Work(len(base)+len(env)) * elementWork)
	out := slices.Clone(base)
	known, secret := make(map[string]string, len(base)+len(env)), map[string]bool{}
	for _, v := range base {
		known[v.Name] = v.Value
	}
	g := f.WithEnv(known, secret)

	remove := func(name string) {
		if _, ok := known[name]; ok {
			s.budget.Spend(Work(len(out)) * 10)
			delete(known, name)
			out = slices.DeleteFunc(out, func(v Var) bool { return v.Name == name })
		}
	}

	for i, e := range env {
		if e.FromDir != "" || e.FromEnvFile != "" {
			continue // only the node can list the files, and it passes each as a FromFile
		}
		if e.IsSecret() {
			secret[e.Name] = true
			remove(e.Name)
			continue
		}

		val, err := s.renderVariable(e.Value, g)
		if err != nil {
			failed(i, err)
		}
		remove(e.Name)
		known[e.Name] = val
		delete(secret, e.Name)
		out = append(out, Var{e.Name, val})
	}
	return out, g
}

// renderVariable renders the value of a variable. It rejects a value that Linux cannot pass to a program, which also
// stops variables from doubling each other indefinitely.
func (s *session) renderVariable(src string, f *Facts) (val string, err error) {
	if plain(src) {
		return src, nil
	}
	if !s.budget.Run(func() { val, err = s.render(src, f) }) {
		return "", errTooMuchWork
	}
	if len(val) >= spec.MaxArgument {
		return "", &Error{Message: fmt.Sprintf(
			"the value is too long (%d bytes). Linux requires each environment variable to be smaller than %d KiB. Use a file instead",
			len(val), spec.MaxArgument>>10)}
	}
	return val, err
}

// EnvError names the variable whose template failed.
type EnvError struct {
	Name string
	Err  error
}

func (e *EnvError) Error() string { return "env " + e.Name + ": " + e.Err.Error() }

func (e *EnvError) Unwrap() error { return e.Err }

// envName converts a name for use in an environment variable: "data-dir" becomes "DATA_DIR".
func envName(s string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r >= 'a' && r <= 'z':
			return r - 'a' + 'A'
		case r >= 'A' && r <= 'Z', r >= '0' && r <= '9':
			return r
		}
		return '_'
	}, s)
}
