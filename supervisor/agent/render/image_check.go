package render

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// CheckImage returns the reason why an unpacked image cannot run the programs of a revision on this node, or nil. It runs
// before any member stops for that revision.
func (h Host) CheckImage(namespace string, t *spec.Template, digest string) error {
	check := func(e spec.Exec, p spec.Privileges, files []spec.File, mustRun bool) error {
		if e.ImageDigest != digest {
			return nil
		}
		image := h.imageIn(namespace, e)
		acc, err := image.account(e.User, e.Group, e.SupplementaryGroups)
		if err == nil {
			err = cmp.Or(checkNonRoot(e, p, acc), image.checkKernelDirs(), image.checkTools(t, e))
		}
		if err == nil && mustRun {
			err = cmp.Or(image.checkCommand(t, e, files), image.checkDirs(t, e))
		}
		return err
	}

	err := checkLayerDisk(RunDir(h.DataDir))
	for _, p := range t.Processes {
		err = cmp.Or(err, check(p.Exec, p.Privileges, p.Files, true))
	}
	for _, step := range t.Init {
		err = cmp.Or(err, check(step.Exec, step.Privileges, t.Processes[0].Files, !step.Once))
	}
	return err
}

// checkLayerDisk refuses the file systems that cannot hold the writable layer of an overlay.
func checkLayerDisk(dir string) error {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return &fs.PathError{Op: "statfs", Path: dir, Err: err}
	}
	if kind := map[int64]string{unix.OVERLAYFS_SUPER_MAGIC: "an overlay file system", unix.NFS_SUPER_MAGIC: "NFS"}[int64(st.Type)]; kind != "" {
		return fmt.Errorf("%s is on %s, which cannot hold the writable layer of an image. Put supd's data directory on a local disk", dir, kind)
	}
	return nil
}

// checkKernelDirs refuses an image that would redirect the kernel's file systems.
func (im imageFS) checkKernelDirs() error {
	for _, dir := range []string{"/dev", "/proc", "/sys"} {
		if info, err := os.Lstat(im.root() + dir); err == nil && !info.IsDir() {
			return fmt.Errorf("%s in the image is not a directory. Rebuild the image", dir)
		}
	}
	return nil
}

// searchPath returns the directories in which e finds commands. It returns nil if they are not known before the start.
func (im imageFS) searchPath(e spec.Exec) ([]string, error) {
	env, err := im.environment()
	value := spec.DefaultPath
	for _, v := range env {
		if v.Name == "PATH" {
			value = v.Value
		}
	}
	return e.Env.SearchPath(value), err
}

// lacksProgram reports whether none of the paths leads to an executable file.
func (im imageFS) lacksProgram(paths []string) bool {
	return !slices.ContainsFunc(paths, func(p string) bool {
		info, err := im.stat(p)
		return err == nil && info.Mode().IsRegular() && info.Mode()&0o111 != 0
	})
}

func inEach(dirs []string, name string) []string {
	return xslices.Map(dirs, func(dir string) string { return path.Join(dir, name) })
}

// checkCommand refuses a command that is certainly missing.
func (im imageFS) checkCommand(t *spec.Template, e spec.Exec, files []spec.File) error {
	if len(e.Command) == 0 || strings.ContainsAny(e.Command[0], "$%") {
		return nil
	}
	dirs, err := im.searchPath(e)
	if err != nil {
		return err
	}

	var paths []string
	switch name := e.Command[0]; {
	case path.IsAbs(name):
		paths = []string{name}
	case !strings.Contains(name, "/"):
		paths = inEach(dirs, name)
	}
	mayBeMounted := func(p string) bool {
		isFile := func(f spec.File) bool { return spec.Covers(f.Path, p) || strings.Contains(f.Path, "{") }
		return t.IsMounted(e, p) || slices.ContainsFunc(files, isFile)
	}
	if len(paths) > 0 && !slices.ContainsFunc(paths, mayBeMounted) && im.lacksProgram(paths) {
		return fmt.Errorf("the command %.100s is not in the image, or is not executable. Correct the command or the image", e.Command[0])
	}
	return nil
}

// checkDirs refuses an image that has a file where a program needs a directory.
func (im imageFS) checkDirs(t *spec.Template, e spec.Exec) error {
	isFile := func(p string) bool {
		info, err := im.stat(p)
		return errors.Is(err, unix.ENOTDIR) || (err == nil && !info.IsDir())
	}
	if path.IsAbs(e.WorkingDir) && !t.IsMounted(e, e.WorkingDir) && isFile(e.WorkingDir) {
		return fmt.Errorf("the working directory %.100s is not a directory in the image. Correct the working directory or the image", e.WorkingDir)
	}

	points := t.MountPaths(e)
	for _, point := range points {
		mayBeFile := slices.ContainsFunc(e.Mounts, func(m spec.Mount) bool {
			return m.MountPath == point && (m.HostPath != "" || m.SubPath != "" || m.SubPathExpr != "")
		})
		isNested := slices.ContainsFunc(points, func(outer string) bool { return outer != point && spec.Covers(outer, point) })
		if !mayBeFile && !isNested && isFile(point) {
			return fmt.Errorf("the mount point %.100s is not a directory in the image. Correct the mount or the image", point)
		}
	}
	return nil
}

// checkTools refuses an image that lacks a program which the scripts of a built-in Program need.
func (im imageFS) checkTools(t *spec.Template, e spec.Exec) error {
	b := builtin.Of(e)
	if b == nil {
		return nil
	}
	if _, err := im.stat("/lib/apk/db"); err == nil || im.lacksProgram([]string{"/bin/bash"}) {
		return errors.New("failover, TLS and archives need bash and GNU coreutils in the image. Use a variant that is based on Debian or Ubuntu")
	}

	dirs, err := im.searchPath(e)
	if err != nil || dirs == nil {
		return err
	}
	missing := xslices.Filter(b.ImageTools(t), func(tool string) bool {
		paths := inEach(append(dirs, "/usr/sbin", "/usr/bin"), tool)
		isOwn := func(p string) bool { return !spec.Covers(spec.ScriptDir, p) && t.IsMounted(e, p) }
		return im.lacksProgram(paths) && !slices.ContainsFunc(paths, isOwn)
	})
	if len(missing) > 0 {
		return fmt.Errorf("the set needs %s, which the image lacks. Build an image that adds the Debian packages of the same names", strings.Join(missing, " and "))
	}
	return nil
}
