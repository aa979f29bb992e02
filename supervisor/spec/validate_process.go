package spec

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// processes checks processes. raw means that Programs are not merged in yet, so the fields that they can supply are not
// required.
func (v *validator) processes(at string, ps []Process, raw bool) {
	if len(ps) == 0 {
		v.bad(at, "at least one process is required")
	}

	names := map[string]bool{}
	portNames, portNumbers := map[string]string{}, map[string]string{}
	for i := range ps {
		p := fmt.Sprintf("%s[%d]", at, i)
		v.name(p+".name", "process", ps[i].Name, names)
		v.process(p, &ps[i], raw && ps[i].IsContainer(), portNames, portNumbers)
		if i > 0 {
			v.sidecarHooks(p+".hooks", ps[i].Hooks, ps[0].Name)
		}
	}

	v.backups(at, ps, raw)
	v.onlyOne(at, ps, ProbeRole)
	v.onlyOne(at, ps, ProbeMayStop)
	for i := range ps {
		if raw && ps[i].IsContainer() {
			continue
		}
		v.probePorts(fmt.Sprintf("%s[%d]", at, i), &ps[i], portNames)
	}
}

func (v *validator) process(at string, p *Process, open bool, portNames, portNumbers map[string]string) {
	v.exec(at, &p.Exec, open)
	if p.Output != "" {
		v.oneOf(at+".output", p.Output, outputModes...)
	}
	v.ports(at+".ports", p.Ports, portNames, portNumbers)
	v.files(at+".files", p.Files)

	for _, k := range p.Probes() {
		v.probe(at+"."+k.Name, k.Name, *k.At)
	}
	v.hooks(at+".hooks", p)
	if p.IsContainer() && p.Replication.onlySetsLimits() {
		v.replicationLimits(at+".replication", p.Replication)
	} else {
		v.replication(at+".replication", p.Replication)
	}

	v.stop(at, p)
	for i, user := range p.MountUsers {
		v.err(fmt.Sprintf("%s.mountUsers[%d]", at, i), checkAccount(user))
	}
	v.limits(at+".limits", p.Limits)
	v.privileges(at, &p.Privileges)
}

func (v *validator) stop(at string, p *Process) {
	if p.Runtime() != PulledImage || !realTimeSignal.MatchString(p.Stop.Signal) {
		v.signal(at+".stop.signal", p.Stop.Signal)
	}
	if t := p.Stop.Timeout; t != nil && *t < 0 {
		v.bad(at+".stop.timeout", "must not be negative")
	}
	b := p.Restart.Backoff
	v.positive(at+".restart.backoff.first", b.First)
	v.positive(at+".restart.backoff.max", b.Max)
	if b.First != nil && b.Max != nil && *b.First > *b.Max {
		v.bad(at+".restart.backoff.max", "must be at least backoff.first (%s), got %s", *b.First, *b.Max)
	}
	for i, c := range p.Restart.NeverOn {
		if c < 0 || c > 255 {
			v.bad(fmt.Sprintf("%s.restart.neverOn[%d]", at, i), "an exit status must be between 0 and 255, got %d", c)
		}
	}
}

func (v *validator) signal(at, name string) {
	if name == "" {
		return
	}
	if _, ok := SignalName(name); !ok {
		v.bad(at, "unknown or unsupported signal %q%s", name, DidYouMean(strings.ToUpper(name), slices.Sorted(maps.Keys(signals))))
	}
}

// minMemory is the smallest memory limit. A smaller one most likely lacks its unit.
const minMemory = 1 << 20

func (v *validator) limits(at string, l *Limits) {
	if l == nil {
		return
	}
	_, err := CPUMilli(l.CPU)
	v.err(at+".cpu", err)
	switch n, err := l.Memory.Bytes(); {
	case err != nil:
		v.err(at+".memory", err)
	case l.Memory != "" && n < minMemory:
		v.bad(at+".memory", "must be at least 1Mi, got %s", l.Memory)
	}

	if l.Pids < 0 {
		v.bad(at+".pids", "must not be negative, got %d", l.Pids)
	}
	if l.IOWeight != 0 && (l.IOWeight < 1 || l.IOWeight > 10000) {
		v.bad(at+".ioWeight", "must be between 1 and 10000, got %d", l.IOWeight)
	}
	if l.Nice != nil && (*l.Nice < -20 || *l.Nice > 19) {
		v.bad(at+".nice", "must be between -20 and 19, got %d", *l.Nice)
	}
	if l.OOMScore != nil && (*l.OOMScore < -1000 || *l.OOMScore > 1000) {
		v.bad(at+".oomScore", "must be between -1000 and 1000, got %d", *l.OOMScore)
	}
	v.rlimits(at, l)
}

// init checks init steps. Retries and timeouts limit the attempts within one start.
func (v *validator) init(at string, steps []InitStep) {
	names := map[string]bool{}
	for i := range steps {
		s, p := &steps[i], fmt.Sprintf("%s[%d]", at, i)
		v.name(p+".name", "init step", s.Name, names)
		v.exec(p, &s.Exec, s.IsContainer())
		v.privileges(p, &s.Privileges)
		v.limits(p+".limits", s.Limits)
		v.positive(p+".timeout", s.Timeout)
		v.notNegative(p+".retries", int64(s.Retries))
		if v.program && s.IsContainer() {
			v.bad(p+".image", "an init step in a Program cannot refer to another Program")
		}
	}
}

func (v *validator) exec(at string, e *Exec, open bool) {
	switch {
	case len(e.Command) > 0 && strings.TrimSpace(e.Command[0]) == "":
		v.bad(at+".command[0]", "the program name must not be empty")
	case len(e.Command) == 0 && !open:
		v.bad(at+".command", "a command is required")
	}
	v.arguments(at+".command", e.Command)
	v.arguments(at+".args", e.Args)
	if e.IsContainer() {
		v.err(at+".image", CheckProgramName(e.Image))
	}

	v.env(at+".env", e.Env)
	v.accounts(at, e)
	if e.Umask != "" {
		v.octal(at+".umask", e.Umask, 0o777)
	}
	if d := e.WorkingDir; d != "" && !strings.HasPrefix(d, "/") && !strings.HasPrefix(d, "${") {
		v.bad(at+".workingDir", "%q is not an absolute path", d)
	}

	for i, m := range e.Mounts {
		p := fmt.Sprintf("%s.mounts[%d]", at, i)
		if m.HostPath != "" || m.HostPathType != "" {
			v.hostPath(p, m)
		} else if !v.program && !v.volumes[m.Volume] {
			v.bad(p+".volume", "the set has no volume named %q%s", m.Volume, DidYouMean(m.Volume, slices.Sorted(maps.Keys(v.volumes))))
		}
		v.mountPoint(p+".mountPath", m.MountPath)
		if m.SubPath != "" {
			v.err(p+".subPath", checkSubPath(m.SubPath))
		}
		if m.SubPathExpr != "" {
			v.err(p+".subPathExpr", checkSubPath(m.SubPathExpr))
			if m.SubPath != "" {
				v.bad(p+".subPathExpr", "subPath and subPathExpr are mutually exclusive")
			}
		}
	}
}

func (v *validator) accounts(at string, e *Exec) {
	if e.User != "" {
		v.err(at+".user", checkAccount(e.User))
		if e.User == "root" || e.User == "0" {
			v.warn(at+".user", "the program runs as root, so a bug in it can compromise the whole host. Use a dedicated user instead")
		}
	}
	if e.Group != "" {
		v.err(at+".group", checkAccount(e.Group))
	}
	for i, g := range e.SupplementaryGroups {
		v.err(fmt.Sprintf("%s.supplementaryGroups[%d]", at, i), checkAccount(g))
	}
}

var envName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_.-]*$`)

func (v *validator) env(at string, env Env) {
	seen := map[string]bool{}
	for i, e := range env {
		p := fmt.Sprintf("%s[%d]", at, i)
		if e.FromEnvFile != "" {
			v.envFile(p, e)
			continue
		}

		v.fromSecret(p, e.FromSecret, e.Value+e.FromFile+e.FromDir != "", "value, fromFile or fromDir")
		v.inArgs(p, e)
		if e.FromDir != "" || e.Prefix != "" {
			v.envDir(p, e)
			continue
		}

		v.optional(p, e.Optional, e.FromFile+e.FromSecret)
		switch {
		case !envName.MatchString(e.Name):
			v.bad(p+".name", "%q is not a valid environment variable name (use letters, digits and '_', and do not start with a digit)", e.Name)
		case strings.HasPrefix(e.Name, "SUP_"):
			v.bad(p+".name", "variable names that start with SUP_ are reserved for supd")
		case seen[e.Name]:
			v.bad(p+".name", "variable %s is set more than once", e.Name)
		case e.Value == HiddenValue:
			v.bad(p+".value",
				"the value is a placeholder, because the definition was exported with the viewer role, which hides values. "+
					"Export it again with the operator role")
		}

		seen[e.Name] = true
		v.argument(p+".value", e.Value)
		v.fromFile(p, e.FromFile, e.Value != "", "value")
	}
}

func (v *validator) fromFile(at, file string, other bool, otherName string) {
	if file == "" {
		return
	}
	if other {
		v.bad(at+".fromFile", "%s and fromFile are mutually exclusive", otherName)
	}
	v.err(at+".fromFile", checkAbsolute(file))
}

// ports checks the ports of a process. names and numbers hold those of the member's other processes.
func (v *validator) ports(at string, ports []Port, names, numbers map[string]string) {
	for i, p := range ports {
		if p.NodePort != 0 || p.TargetPort != 0 {
			v.bad(fmt.Sprintf("%s[%d]", at, i), "nodePort and targetPort are only valid in a service. Define a service that selects this set")
		}
	}
	v.portNamesAndNumbers(at, ports, names, numbers)
}

func (v *validator) portNamesAndNumbers(at string, ports []Port, names, numbers map[string]string) {
	for i, p := range ports {
		at := fmt.Sprintf("%s[%d]", at, i)
		v.oneOf(at+".protocol", p.Protocol, protocols...)
		if p.Port < 0 || p.Port > 65535 {
			v.bad(at+".port", "must be between 1 and 65535, or 0 to assign a port automatically, got %d", p.Port)
		}

		if p.Name == "" {
			v.bad(at+".name", "a name is required for an automatically assigned port")
			continue
		}
		if err := CheckLabel(p.Name); err != nil {
			v.err(at+".name", err)
			continue
		}
		if _, taken := names[p.Name]; taken {
			v.bad(at+".name", "the member already has a port named %q", p.Name)
			continue
		}
		names[p.Name] = at

		if p.Port == 0 {
			continue
		}
		key := p.Protocol + "/" + strconv.Itoa(p.Port)
		if _, taken := numbers[key]; taken {
			v.bad(at+".port", "the member already has a port with number %d", p.Port)
		}
		numbers[key] = at
	}
}

func (v *validator) files(at string, files []File) {
	seen := map[string]bool{}
	for i, f := range files {
		p := fmt.Sprintf("%s[%d]", at, i)
		switch {
		case f.Path == "":
			v.bad(p+".path", "a path is required")
		case seen[f.Path] && f.FromDir == "":
			v.bad(p+".path", "duplicate file path %q", f.Path)
		case !strings.HasPrefix(f.Path, "/") && !strings.HasPrefix(f.Path, "${"):
			v.bad(p+".path", "%q is not an absolute path", f.Path)
		}
		seen[f.Path] = true
		v.argument(p+".path", f.Path)
		if f.Mode != "" {
			v.octal(p+".mode", f.Mode, 0o7777)
		}

		v.fromFile(p, f.FromFile, f.Content != "", "content")
		v.fromSecret(p, f.FromSecret, f.Content+f.FromFile+f.FromDir != "", "content, fromFile or fromDir")
		v.optional(p, f.Optional, f.FromFile+f.FromDir+f.FromSecret)
		if f.FromDir != "" {
			v.fileDir(p, f)
		}
	}
}
