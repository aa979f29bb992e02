package render

import (
	"fmt"
	"slices"
	"strings"

	"supd/supervisor/agent/failure"
	"supd/supervisor/core/policy"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// A node checks each start against the current rules of its namespace. It also checks what the leader cannot: what
// names and paths resolve to on this host. A rule never stops a running member.

func (rd Renderer) notAllowed(format string, args ...any) error {
	who := rd.Part.Rules.WhoChanges()
	return failure.Newf(spec.ReasonNotAllowed, "%s. %s", fmt.Sprintf(format, args...), strings.ToUpper(who[:1])+who[1:])
}

// checkRules refuses a start that the namespace does not allow. It runs before anything is created or read for the start.
func (rd Renderer) checkRules() error {
	p := rd.Part
	if !p.Ruled() {
		return nil
	}

	if problems := p.Rules.Check(&p.Set.Spec, *p.Template); len(problems) > 0 {
		return rd.notAllowed("%s", problems[0].Message)
	}

	// The leader has checked the definition. Only this node knows what its names and paths resolve to.
	for _, e := range p.Template.Execs() {
		if err := rd.checkAccount(e); err != nil {
			return err
		}
	}

	paths, err := hostPathsOf(p.Key.Namespace, p.Template)
	if err != nil {
		return failure.Newf(spec.ReasonSecretMissing, "%v", err)
	}
	for _, path := range paths {
		if err := rd.checkHostPath(path); err != nil {
			return err
		}
	}
	return nil
}

// hostPathsOf lists the files of the host that are read or mounted for a template.
func hostPathsOf(namespace string, t *spec.Template) ([]string, error) {
	var paths, dirs []string
	for _, s := range t.SecretSources() {
		if s.Dir != "" {
			dirs = append(dirs, s.Dir)
		} else {
			paths = append(paths, s.NodePath(namespace))
		}
	}
	for _, e := range t.Execs() {
		for _, m := range e.Mounts {
			paths = append(paths, m.HostPath)
		}
	}

	for _, dir := range dirs {
		keys, err := secretKeys(dir, true)
		if err != nil {
			return nil, err
		}
		for _, key := range append([]string{"*"}, keys...) { // "*" stands for the files that come later
			paths = append(paths, dir+"/"+key)
		}
	}
	return slices.DeleteFunc(paths, func(path string) bool { return path == "" }), nil
}

// checkAccount refuses an allowed user name that this host maps to root or to the daemon's user, who is an admin.
func (rd Renderer) checkAccount(e spec.Exec) error {
	acc, err := rd.FindAccount(e.User, e.Group, e.SupplementaryGroups)
	switch r := rd.Part.Rules; {
	case err != nil || r.AllowsUser("root"):
		return err
	case acc.UID == 0 || !acc.Set:
		return rd.notAllowed("on this node, user %s is either root or the same user as supd, but the namespace's users rule does not allow root", e.User)
	case (acc.GID == 0 || slices.Contains(acc.Groups, 0)) && !r.AllowsGroup("root"):
		return rd.notAllowed("on this node, user %s is in group root, but the namespace's groups rule does not allow that group", e.User)
	}
	return nil
}

// checkHostPath refuses a path that resolves outside what the namespace may read, or could be redirected there.
func (rd Renderer) checkHostPath(path string) error {
	to, err := resolveFixed(path)
	if err != nil {
		return failure.Newf(spec.ReasonNotAllowed, "cannot use %s: %v", path, err)
	}
	allowed := append(slices.Clone(rd.Part.Rules.HostPaths), rd.Part.Rules.Secrets())
	for _, dir := range allowed {
		if dir, err := resolveFixed(dir); err == nil && policy.Below(to, dir) {
			return nil
		}
	}
	return rd.notAllowed("%s resolves to %s, but %s", path, to, policy.Allows("hostPaths", allowed...))
}

// systemDirs are where an empty file or directory can change what the host does, as /etc/nologin would.
var systemDirs = strings.Fields("/bin /boot /dev /etc /home /lib /lib64 /root /run /sbin /usr /var/lib/dpkg /var/lib/systemd /var/spool")

// CheckMountPoints refuses mounts that would make root create a file or directory where the namespace is not allowed to.
// It takes the rendering, because paths may be templates.
func (rd Renderer) CheckMountPoints(r *Rendering) error {
	if !rd.Part.Ruled() {
		return nil
	}
	for _, mounts := range r.Views() {
		for _, m := range mounts {
			inAnother := slices.ContainsFunc(mounts, func(o keeper.Mount) bool {
				return policy.Below(m.Target, o.Target) && !policy.Below(o.Target, m.Target)
			})
			if m.IfPossible || m.Source == m.Target || slices.Contains(r.Hiding, m) || inAnother { // the first three are supd's own
				continue
			}
			if err := rd.checkMountPoint(m.Target); err != nil {
				return err
			}
		}
	}
	return nil
}

func (rd Renderer) checkMountPoint(target string) error {
	allowed := rd.Part.Rules.MountPaths
	if policy.Below(target, allowed...) || isProgramDirectory(target) {
		return nil
	}

	there, rest, err := existingPart(target)
	if err != nil {
		return failure.Newf(spec.ReasonCannotStart, "cannot check mount point %s: %v", target, err)
	}
	data, _, err := existingPart(rd.DataDir)
	if err != nil {
		return failure.Newf(spec.ReasonCannotStart, "cannot check the data directory: %v", err)
	}
	classes, err := rd.classDirsToHide()
	if err != nil {
		return failure.Newf(spec.ReasonCannotStart, "cannot check the storage classes: %v", err)
	}

	switch {
	case policy.Below(target, "/proc", "/sys"), policy.Below(there, "/proc", "/sys", data), policy.Below(there, classes...):
		return rd.notAllowed("mount point %s is in a directory reserved for the kernel or supd, and %s", target, policy.Allows("mountPaths", allowed...))
	case rest != "" && (policy.Below(there+"/"+rest, systemDirs...) || !openToAll(there)):
		return rd.notAllowed("mount point %s would have to be created on the node, but %s", target, policy.Allows("mountPaths", allowed...))
	}
	return nil
}
