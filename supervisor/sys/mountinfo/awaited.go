package mountinfo

import (
	"errors"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

// Awaited returns a mount point at or above dir that the host's configuration names and that has no mount, or "". host is
// the root directory, and resolve removes the symbolic links from a path.
func Awaited(host fs.FS, dir string, resolve func(string) string) (string, error) {
	points, err := configuredPoints(host)
	if err != nil {
		return "", err
	}
	mounts, err := read(host, "self")
	if err != nil {
		return "", err
	}
	outside, err := read(host, "1")
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) { // /proc can hide other users' processes
		return "", err
	}

	// A Btrfs subvolume at its own path looks like the work of a sandbox, except that it also exists outside.
	isMounted := func(point string) bool {
		isHostMount := func(m Mount) bool { return m.Point == point && slices.ContainsFunc(outside, m.showsSame) }
		return PointOf(mounts, point) == point || slices.ContainsFunc(mounts, isHostMount)
	}
	for _, point := range slices.DeleteFunc(points, isMounted) { // resolving a mounted one could hang
		if target := resolve(point); strings.HasPrefix(dir+"/", target+"/") && !isMounted(target) {
			return point, nil
		}
	}
	return "", nil
}

func (m Mount) showsSame(other Mount) bool {
	return m.Device == other.Device && m.Root == other.Root && m.Point == other.Point
}

// PointOf returns the mount point of the file system that holds dir. It ignores directories that are mounted on themselves,
// as in a systemd sandbox.
func PointOf(mounts []Mount, dir string) string {
	point := "/"
	for _, m := range mounts {
		if strings.HasPrefix(dir+"/", m.Point+"/") && len(m.Point) > len(point) && !slices.ContainsFunc(mounts, m.repeats) {
			point = m.Point
		}
	}
	return point
}

// repeats reports whether m shows what a mount further up already has at that path.
func (m Mount) repeats(outer Mount) bool {
	below, isBelow := strings.CutPrefix(m.Point, strings.TrimSuffix(outer.Point, "/")+"/")
	return isBelow && m.Device == outer.Device && m.Root == path.Join(outer.Root, below)
}

// configuredPoint matches the mount point in a line of fstab or of a systemd mount unit.
var configuredPoint = regexp.MustCompile(`(?m)^[ \t]*(?:Where=(/.*)|[^#\s]\S*[ \t]+(/\S*)[ \t])`)

// mountUnits matches the administrator's units, generated ones, and those of packages if they are enabled.
var mountUnits = []string{"etc/systemd/system/*.mount", "run/systemd/system/*.mount", "run/systemd/generator*/*.mount", "etc/systemd/system/*/*.mount"}

func configuredPoints(host fs.FS) (points []string, _ error) {
	files := []string{"etc/fstab"}
	for _, pattern := range mountUnits {
		units, _ := fs.Glob(host, pattern) // the patterns are valid
		files = append(files, units...)
	}

	for _, file := range files {
		text, err := fs.ReadFile(host, file)
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) {
			return nil, err
		}
		if strings.Contains(string(text), "\nSourcePath=/etc/fstab\n") {
			continue // the unit outlasts its line in fstab until systemd reloads
		}
		for _, match := range configuredPoint.FindAllStringSubmatch(string(text), -1) {
			point := match[1]
			if file == "etc/fstab" {
				point = escapes.Replace(match[2])
			}
			points = append(points, path.Clean(point))
		}
	}
	return points, nil
}
