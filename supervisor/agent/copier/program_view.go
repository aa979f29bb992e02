package copier

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"supd/raftstore/state"
	"supd/supervisor/agent/render"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
	"supd/volumes"
)

// programView models the file system as one of a member's programs sees it. It is built from the definition, because the
// member may be stopped. Where the model is inexact, it errs towards reporting a path as writable.
type programView struct {
	user   render.Account
	mounts []keeper.Mount
	// own matches the present and former host paths of the volumes that are copied, and the files in them.
	own *regexp.Regexp
	// incidental are the host's paths of the member's hostPaths, and of its scratch and temporary directories.
	incidental state.OutsidePaths
	// writable caches the results of search.
	writable map[string]bool
}

// noData are the directories of the kernel and of installed software. Even a member that runs as root keeps no data there.
var noData = state.OutsidePaths{
	"/proc", "/sys", "/bin", "/sbin", "/lib", "/lib64", "/usr/bin", "/usr/sbin", "/usr/lib", "/usr/lib64", "/usr/libexec", "/usr/share/zoneinfo",
}

// temporaryDirs are the directories whose contents no program can expect to last.
var temporaryDirs = []string{"/tmp", "/var/tmp", "/run", "/dev/shm"}

// programViews returns the views of a member's programs, with s as the directory of vol.
func programViews(rd render.Renderer, vol *state.Volume, s volumes.Source) (views []*programView) {
	dirs := map[string]volumes.Dir{}
	claims := []string{regexp.QuoteMeta(vol.ClaimName())}
	for _, other := range rd.Part.Volumes {
		dirs[other.Template] = volumes.Dir{Data: other.Path}
		claims = append(claims, regexp.QuoteMeta(other.ClaimName()))
	}
	dirs[vol.Template] = s.Dir
	own := regexp.MustCompile("/" + regexp.QuoteMeta(vol.Namespace) + "/(" + strings.Join(claims, "|") + `)\.[^/]+/data(/|$)`)

	owner := ownerAccount(rd.Host, s)
	add := func(user render.Account, mounts []keeper.Mount) {
		view := &programView{user: user, mounts: mounts, own: own, writable: map[string]bool{}}
		view.incidental = view.incidentalDirs(rd)
		views = append(views, view)
	}
	for _, process := range rd.Part.Template.Processes {
		user, err := rd.AccountOf(process.Exec, process.User, process.Group, process.SupplementaryGroups)
		if err != nil { // the user has been removed since the process ran
			user = owner
		}
		add(user, append(mountsOf(rd, process.Exec, process.Privileges, dirs), layerMount(rd, process.Exec, process.Name)...))
	}
	for _, step := range rd.Part.Template.Init { // many run as root only to prepare the volumes for their owner
		add(owner, append(mountsOf(rd, step.Exec, step.Privileges, dirs), layerMount(rd, step.Exec, "")...))
	}
	if len(views) == 0 { // a retained volume whose definition is unknown
		add(owner, mountsOf(rd, spec.Exec{}, spec.Privileges{}, dirs))
	}
	return views
}

// incidentalDirs returns the value of the field incidental.
func (p *programView) incidentalDirs(rd render.Renderer) state.OutsidePaths {
	dirs := state.OutsidePaths{canonical(rd.Scratch(""))}
	for _, f := range hostPathFindings(rd.Part.Template) {
		dirs = append(dirs, canonical(f.path))
	}
	for _, dir := range temporaryDirs {
		hostPath, _ := p.onHost(canonical(dir))
		dirs = append(dirs, hostPath)
	}
	return dirs
}

// layerMount models the root file system of a program in an image. Only the files that the process has written count,
// because the image's own are on every node. process is "" for an init step, whose files do not last.
func layerMount(rd render.Renderer, program spec.Exec, process string) []keeper.Mount {
	if program.Runtime() != spec.PulledImage {
		return nil
	}
	return []keeper.Mount{{Source: filepath.Join(rd.LayerDir(program, render.ProcessLayer, process), keeper.LayerFiles), Target: "/"}}
}

// mountsOf returns the mounts of one program that decide where it can write.
func mountsOf(rd render.Renderer, program spec.Exec, privileges spec.Privileges, dirs map[string]volumes.Dir) (mounts []keeper.Mount) {
	add := func(m keeper.Mount) {
		if filepath.IsAbs(m.Source) && filepath.IsAbs(m.Target) {
			m.Source, m.Target = canonical(m.Source), canonical(m.Target)
			mounts = append(mounts, m)
		}
	}

	for _, path := range append([]string{render.ArtifactsDir(rd.DataDir)}, privileges.ReadOnly...) {
		add(keeper.Mount{Source: path, Target: path, ReadOnly: true})
	}
	if privileges.PrivateTmp {
		add(keeper.Mount{Source: filepath.Join(rd.TmpDir(), "tmp"), Target: "/tmp"})
		add(keeper.Mount{Source: filepath.Join(rd.TmpDir(), "var-tmp"), Target: "/var/tmp"})
	}
	for name, dir := range dirs {
		add(keeper.Mount{Source: dir.Data, Target: dir.Data})
		add(keeper.Mount{Source: dir.Data, Target: rd.Part.Template.VolumeMounts[name]})
	}
	for _, scratch := range rd.Part.Template.Scratch {
		add(keeper.Mount{Source: rd.Scratch(scratch.Name), Target: rd.Scratch(scratch.Name)})
		add(keeper.Mount{Source: rd.Scratch(scratch.Name), Target: scratch.MountPath})
	}
	for _, m := range program.Mounts {
		root, ok := rd.MountSource(m, dirs)
		if !ok {
			continue
		}
		for _, subPath := range possibleSubPaths(root, m, program.Env) {
			add(keeper.Mount{Source: filepath.Join(root, subPath), Target: m.MountPath, ReadOnly: m.ReadOnly})
		}
	}
	return mounts
}

// canonical resolves the symbolic links in the part of an absolute path that exists on the host.
func canonical(path string) string {
	path = filepath.Clean(path)
	if resolved, err := filepath.EvalSymlinks(path); err == nil || path == filepath.Dir(path) {
		return cmp.Or(resolved, path)
	}
	return filepath.Join(canonical(filepath.Dir(path)), filepath.Base(path))
}

// within reports whether path is dir or is below it. Both must be clean.
func within(dir, path string) bool { return dir == "/" || strings.HasPrefix(path+"/", dir+"/") }

// pathsOf returns the paths at which the program sees a file of a volume. A relative link can lead elsewhere from each.
func (p *programView) pathsOf(hostPath string) (paths []string) {
	for _, m := range p.mounts {
		if within(m.Source, hostPath) {
			paths = xslices.AppendNew(paths, filepath.Join(m.Target, strings.TrimPrefix(hostPath, m.Source)))
		}
	}
	return paths
}

// onHost returns the host's path for a path of the program that has no symbolic links. If a mount has several possible
// sources, it prefers one in which the path exists.
func (p *programView) onHost(path string) (hostPath string, readOnly bool) {
	through := func(m keeper.Mount) string { return filepath.Join(m.Source, strings.TrimPrefix(path, m.Target)) }

	var innermost keeper.Mount
	for _, m := range p.mounts {
		if !within(m.Target, path) || len(m.Target) < len(innermost.Target) {
			continue
		}
		if m.Target != innermost.Target || !render.IsMissing(through(m)) {
			innermost = m
		}
	}
	return through(innermost), innermost.ReadOnly
}

// maxLinks is how many symbolic links the kernel follows in one path.
const maxLinks = 40

// resolve follows the symbolic links in path as the kernel would for the program. It returns "" if they lead nowhere.
func (p *programView) resolve(path string) (string, error) {
	at, rest := "/", strings.Split(path, "/")
	for links := 0; len(rest) > 0; {
		at, rest = filepath.Join(at, rest[0]), rest[1:]
		if slices.ContainsFunc(p.mounts, func(m keeper.Mount) bool { return within(at, m.Target) }) {
			continue // the directories that lead to a mount need not exist on the host
		}
		if within("/proc", at) || links > maxLinks { // /proc/self would describe supd
			return "", nil
		}

		hostPath, _ := p.onHost(at)
		info, err := os.Lstat(hostPath)
		switch {
		case err != nil:
			return "", ignoreUnreachable(err)
		case info.IsDir() && !p.may(unix.X_OK, hostPath, info):
			return "", nil
		case info.Mode().Type() != fs.ModeSymlink:
			continue
		}

		target, err := os.Readlink(hostPath)
		if err != nil {
			return "", ignoreUnreachable(err)
		}
		links++
		at, rest = filepath.Dir(at), append(strings.Split(target, "/"), rest...)
		if filepath.IsAbs(target) {
			at = "/"
		}
	}
	return at, nil
}

// ignoreUnreachable returns nil for an error which shows that a path leads to no file.
func ignoreUnreachable(err error) error {
	unreachable := []error{unix.ENOENT, unix.ENOTDIR, unix.ENAMETOOLONG}
	if os.Geteuid() != 0 { // the member has the same permissions as supd
		unreachable = append(unreachable, unix.EACCES)
	}
	if slices.ContainsFunc(unreachable, func(target error) bool { return errors.Is(err, target) }) {
		return nil
	}
	return err
}

// outsideTarget returns the host's path of a link's target if the program can write data there that is in none of its
// volumes. Otherwise it returns "". A target that cannot be examined counts as writable. The only error is that of ctx.
func (p *programView) outsideTarget(ctx context.Context, link string) (string, error) {
	target, err := p.resolve(link)
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		return failed.Path, nil
	}

	writable, known := p.writable[target]
	if !known {
		writable = p.search(ctx, target, map[string]bool{})
		p.writable[target] = writable
	}
	if !writable {
		return "", ctx.Err()
	}
	hostPath, _ := p.onHost(target)
	return hostPath, nil
}

// search reports whether the program can write data outside its volumes at or below path, which is a result of resolve.
func (p *programView) search(ctx context.Context, path string, seen map[string]bool) bool {
	if path == "" || seen[path] || ctx.Err() != nil {
		return false
	}
	seen[path] = true
	hostPath, readOnly := p.onHost(path)
	if readOnly || p.own.MatchString(hostPath) {
		return false
	}

	info, err := os.Lstat(hostPath)
	if err != nil {
		return ignoreUnreachable(err) != nil
	}
	installed := noData.Cover(hostPath) && info.Sys().(*syscall.Stat_t).Uid == 0
	switch {
	case installed || !storesData(info.Mode()):
		return false
	case p.may(unix.W_OK, hostPath, info):
		return true
	case !info.IsDir():
		return false
	}

	entries, err := os.ReadDir(hostPath)
	if err != nil {
		return ignoreUnreachable(err) != nil
	}
	return slices.ContainsFunc(entries, func(entry fs.DirEntry) bool {
		below, err := p.resolve(filepath.Join(path, entry.Name()))
		return err != nil || p.search(ctx, below, seen)
	})
}

// may reports whether the mode of a file gives the program an access, which is unix.W_OK or unix.X_OK.
func (p *programView) may(access uint32, hostPath string, info fs.FileInfo) bool {
	st := info.Sys().(*syscall.Stat_t)
	owner := st.Mode >> 6
	group := st.Mode >> 3
	other := st.Mode
	switch {
	case p.user.UID == 0:
		return true
	case p.user.UID == st.Uid:
		return owner&access != 0
	case p.user.GID == st.Gid || slices.Contains(p.user.Groups, st.Gid):
		return group&access != 0
	}

	if _, err := unix.Lgetxattr(hostPath, "system.posix_acl_access", nil); err == nil {
		other |= group // with an ACL, these bits are the most that any named user has
	}
	return other&access != 0
}
