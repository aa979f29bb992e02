package builtin

import (
	"regexp"
	"slices"
	"strings"
)

// taggedVersion matches the major and minor version at the start of an image's tag.
var taggedVersion = regexp.MustCompile(`^[^@]*:v?(\d+(?:\.\d+)?)(?:[.-][^/:@]*)?(?:@.*)?$`)

// TaggedVersion returns the part of the image's tag that names a release series of the Program's server, such as "16" or
// "10.11". It returns "" if the tag names none.
func (b *BuiltIn) TaggedVersion(image string) string {
	match := taggedVersion.FindStringSubmatch(image)
	if match == nil {
		return ""
	}

	switch b.Name() {
	case "mysql": // the server is MariaDB, and apply warns about that
		return ""
	case tutorialZooKeeper().Name(): // the tag starts with the version of the tutorial
		return ""
	case "postgres": // the second number is a patch release
		major, _, _ := strings.Cut(match[1], ".")
		return major
	}
	return match[1]
}

// HasSeries reports whether one of the installed versions belongs to a release series.
func HasSeries(installed []string, series string) bool {
	return slices.ContainsFunc(installed, func(version string) bool { return strings.HasPrefix(version+".", series+".") })
}
