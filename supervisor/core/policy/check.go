package policy

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"supd/supervisor/spec"
)

// Check returns the template's violations of the rules on users, capabilities, paths and hosts.
func (r Rules) Check(set *spec.StatefulSetSpec, t spec.Template) []spec.Problem {
	if r.Privileged {
		return nil
	}

	c := &checker{Rules: r}
	c.artifacts(t.Artifacts)
	c.images(t)
	c.repositories(t)
	for i, vol := range set.Volumes {
		c.at, c.what = fmt.Sprintf("spec.volumes[%d]", i), "volume "+vol.Name
		c.owner(vol.Owner)
	}

	for i, s := range t.Init {
		c.at, c.what = "spec.processes", "a Program's init step "+s.Name
		if own := i - (len(t.Init) - len(set.Init)); own >= 0 { // the steps of Programs come first
			c.at, c.what = fmt.Sprintf("spec.init[%d]", own), "init step "+s.Name
		}
		c.exec(s.Exec, s.Privileges)
		c.limits(s.Limits)
	}

	for i, p := range t.Processes {
		c.at, c.what = fmt.Sprintf("spec.processes[%d]", i), "process "+p.Name
		c.exec(p.Exec, p.Privileges)
		c.limits(p.Limits)
		c.requests(p)
		for _, f := range p.Files {
			c.reads("files", f.FromFile, f.FromDir)
		}
		for _, user := range p.MountUsers {
			if !c.AllowsUser(user) {
				c.bad("mountUsers", "gives user "+user+" access to its directories", c.allowedIDs("users", c.Users))
			}
		}
	}

	for i, b := range t.Backups() {
		c.atBackup(t, i, b.Name)
		c.limits(b.Limits)
	}
	return c.problems
}

// CheckShare returns what keeps a set from being placed on the namespace's nodes, or counted against its quota.
func (r Rules) CheckShare(set *spec.StatefulSetSpec, t spec.Template) []spec.Problem {
	c := &checker{Rules: r, at: "spec.placement", what: "the set"}
	for _, key := range slices.Sorted(maps.Keys(r.NodeSelector)) {
		if value, ok := set.Placement.NodeSelector[key]; ok && value != r.NodeSelector[key] {
			c.bad("nodeSelector", "selects nodes with "+key+"="+value, Allows("nodeSelector", key+"="+r.NodeSelector[key]))
		}
	}

	for i, vol := range set.Volumes {
		c.at, c.what = fmt.Sprintf("spec.volumes[%d]", i), "volume "+vol.Name
		if n, err := vol.Size.Bytes(); r.Quota.Storage != "" && (err != nil || n == 0) {
			c.bad("size", "has no size", requiredByQuota("storage", string(r.Quota.Storage)))
		}
	}

	for i, p := range t.Processes {
		c.at, c.what = fmt.Sprintf("spec.processes[%d]", i), "process "+p.Name
		c.countable(p.Limits)
	}
	for i, b := range t.Backups() {
		c.atBackup(t, i, b.Name)
		c.countable(b.Limits)
	}
	return c.problems
}

// countable checks that a program has the limits that the quota counts.
func (c *checker) countable(l *spec.Limits) {
	l = cmp.Or(l, &spec.Limits{})
	if c.Quota.CPU != "" && l.CPU == "" {
		c.bad("limits.cpu", "has no CPU limit", requiredByQuota("cpu", c.Quota.CPU))
	}
	if c.Quota.Memory != "" && l.Memory == "" {
		c.bad("limits.memory", "has no memory limit", requiredByQuota("memory", string(c.Quota.Memory)))
	}
}

func requiredByQuota(resource, limit string) string {
	return "a limit is required because the namespace sets quota." + resource + " to " + limit
}

// checker collects problems. at is the path of the part that is being checked, and what is its name in messages.
type checker struct {
	Rules
	at, what string
	problems []spec.Problem
}

func (c *checker) bad(field, does, rule string) {
	c.problems = append(c.problems, spec.Problem{Path: c.at + "." + field, Message: c.what + " " + does + ", but " + rule})
}

func (c *checker) allowedIDs(rule string, ids []string) string {
	return Allows(rule, append(slices.Clone(ids), c.OwnUser()+" (the namespace's own ID)")...)
}

func (c *checker) owner(owner string) {
	user, group, _ := strings.Cut(owner, ":")
	if user != "" && !c.AllowsUser(user) {
		c.bad("owner", "is owned by user "+user, c.allowedIDs("users", c.Users))
	}
	c.group("owner", group)
}

func (c *checker) group(field, group string) {
	if group != "" && !c.AllowsGroup(group) {
		c.bad(field, "uses group "+group, c.allowedIDs("groups", c.Groups)+
			". To use the namespace's default Unix group, omit the group and fsGroup fields")
	}
}

func (c *checker) exec(e spec.Exec, p spec.Privileges) {
	if !c.AllowsUser(e.User) {
		c.bad("user", "runs as user "+cmp.Or(e.User, "root"), c.allowedIDs("users", c.Users))
	}
	c.group("group", e.Group)
	for _, g := range e.SupplementaryGroups {
		c.group("supplementaryGroups", g)
	}

	for _, v := range e.Env {
		c.reads("env", v.FromFile+v.FromEnvFile, v.FromDir)
	}
	for _, m := range e.Mounts {
		if m.HostPath != "" && !Below(m.HostPath, c.HostPaths...) {
			c.bad("mounts", "mounts "+m.HostPath, Allows("hostPaths", c.HostPaths...))
		}
	}

	names, _ := p.CapabilityList()
	for _, name := range names {
		c.capability("capabilities", "requests capability ", name)
	}
	// If a member mounts its own files over /etc, any setuid program on the host can make it root.
	if p.NoNewPrivs != nil && !*p.NoNewPrivs && !c.AllowsUser("root") {
		c.bad("noNewPrivileges", "can become root through setuid programs", c.allowedIDs("users", c.Users))
	}
}

func (c *checker) capability(field, does, name string) {
	if !c.allowsCapability(name) {
		c.bad(field, does+name, Allows("capabilities", c.Capabilities...))
	}
}

// reads checks a file of the node, or all files of a directory.
func (c *checker) reads(field, file, dir string) {
	if dir != "" {
		file = dir + "/*"
	}
	if file != "" && !c.allowsFile(file) {
		c.bad(field, "reads "+file, Allows("hostPaths", append(slices.Clone(c.HostPaths), c.Secrets()+"/NAME/KEY")...))
	}
}

// rlimitNeeds has the limits that protect a host's other processes, each with the capability that lifts it.
var rlimitNeeds = map[string]string{
	"nice": "SYS_NICE", "rtprio": "SYS_NICE", "memlock": "IPC_LOCK",
	"msgqueue": "SYS_RESOURCE", "nproc": "SYS_RESOURCE", "sigpending": "SYS_RESOURCE",
}

// defaultIOWeight is the I/O weight of a process that specifies none.
const defaultIOWeight = 100

// limits checks the settings that the keeper applies with root privileges.
func (c *checker) limits(l *spec.Limits) {
	if l == nil {
		return
	}
	const ahead = "requests priority over other processes, which requires capability "
	if l.Nice != nil && *l.Nice < 0 {
		c.capability("limits.nice", ahead, "SYS_NICE")
	}
	if l.IOWeight > defaultIOWeight {
		c.capability("limits.ioWeight", ahead, "SYS_NICE")
	}
	if l.OOMScore != nil && *l.OOMScore < 0 {
		c.capability("limits.oomScore", ahead, "SYS_RESOURCE")
	}
	for _, name := range slices.Sorted(maps.Keys(l.Rlimits)) {
		if needs := rlimitNeeds[name]; needs != "" {
			c.capability("limits.rlimits."+name, "overrides the host's "+name+" limit, which requires capability ", needs)
		}
	}
}

// ownHosts are the ways in which a probe or hook names its own member.
var ownHosts = []string{"", "localhost", "127.0.0.1", "::1", "${member.ip}", "${member.fqdn}"}

// requests checks the hosts that supd itself connects to for a process.
func (c *checker) requests(p spec.Process) {
	check := func(field, host string) {
		if !slices.Contains(ownHosts, host) && !slices.Contains(c.ProbeHosts, host) {
			c.bad(field, "has a probe or hook that connects to "+host, Allows("probeHosts", append(slices.Clone(c.ProbeHosts), "the member itself")...))
		}
	}

	for _, k := range p.Probes() {
		probe := cmp.Or(*k.At, &spec.Probe{})
		if probe.HTTP != nil {
			check(k.Name+".http.host", probe.HTTP.Host)
		}
		if probe.TCP != nil {
			check(k.Name+".tcp.host", probe.TCP.Host)
		}
	}
	for _, name := range spec.HookNames() {
		if h := p.Hooks[name].HTTP; h != nil {
			check("hooks."+name+".http.host", h.Host)
		}
	}
}
