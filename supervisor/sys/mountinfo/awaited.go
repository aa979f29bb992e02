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
// the root directory.
func Awaited(host fs.FS, dir string) (string, error) {
	points, err := configuredPoints(host)
	if err != nil {
		return "", err
	}
	text, err := fs.ReadFile(host, "proc/self/mountinfo")
	if err != nil {
		return "", err
	}

	mounts := Parse(string(text))
	for _, point := range points {
		if strings.HasPrefix(dir+"/", point+"/") && PointOf(mounts, point) != point {
			return point, nil
		}
	}
	return "", nil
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
