package programs

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// An official image's entry point knows nothing of replication, certificates or archives. A set that runs such an image and
// uses one of those features gets the built-in Program's scripts inside the image instead.

// featureOf returns the first block of a definition that needs the Program of its main process, or "". A process with its
// own replication commands needs none for failover.
func featureOf(set *spec.StatefulSetSpec) string {
	switch main := set.Processes[0]; {
	case set.Failover != nil && (main.Replication == nil || len(main.Replication.Promote) == 0):
		return "failover"
	case set.Archive != nil:
		return "archive"
	case set.Restore != nil:
		return "restore"
	case set.TLS != nil:
		return "tls"
	}
	return ""
}

// InImage returns the built-in Program that runs inside the image of a set's main process, or nil if the image's own entry
// point runs. The error explains why the set needs a Program that does not suit its image.
func InImage(set *spec.StatefulSetSpec) (*BuiltIn, error) {
	image, feature := set.Processes[0].Image, featureOf(set)
	b := For(image)
	if feature == "" || b == nil || databases[b.script].files == nil {
		return nil, nil
	}

	var unsuited error
	switch {
	case b.Name() == "mysql":
		unsuited = fmt.Errorf("the %s block supports MariaDB, but not MySQL, whose replication and tools differ. Use the image mariadb, or remove the block", feature)
	case isAlpine(image):
		unsuited = fmt.Errorf("the %s block needs bash and GNU coreutils, which Alpine variants lack. Use the image %s", feature, debianVariant(image))
	default:
		return b, nil
	}
	if feature == "tls" { // any process can use the certificate's files
		return nil, nil
	}
	return nil, unsuited
}

var alpineSuffix = regexp.MustCompile(`[-:]alpine[\d.]*(@.*)?$`)

func debianVariant(image string) string { return alpineSuffix.ReplaceAllString(image, "") }

// SpecInImage is SpecFor for a Program that runs inside an image. The image decides where its programs and data are.
func (b *BuiltIn) SpecInImage(image spec.Image, set *spec.StatefulSetSpec) *spec.ProgramSpec {
	p := b.SpecFor(image.Name, set, nil)
	p.Directories = slices.DeleteFunc(p.Directories, func(dir string) bool { return dir == initDir }) // the image may have init scripts
	p.Env = append(p.Env, env("PROGRAM_IN_IMAGE=true")...)

	for _, name := range spec.ProgramVariables() {
		if value, ok := image.Config.Env[name]; ok && !(name == "PGDATA" && missesVolume(set, value)) {
			p.Env = slices.DeleteFunc(p.Env, func(v spec.EnvVar) bool { return v.Name == name })
			p.Env = append(p.Env, spec.EnvVar{Name: name, Value: spec.EscapeTemplate(value)})
		}
	}
	return p
}

// missesVolume reports whether an image's data directory is in no mount, while the set has one at the traditional path.
func missesVolume(set *spec.StatefulSetSpec, data string) bool {
	mounts := set.MountPaths(set.Processes[0].Exec)
	isMounted := func(dir string) bool {
		return slices.ContainsFunc(mounts, func(mount string) bool { return spec.Covers(mount, dir) })
	}
	return !isMounted(data) && isMounted(postgresData)
}

// FSGroup returns the fsGroup of a revision that runs its image's own entry point. A manifest's fsGroup becomes the group of
// the volumes, with mode 2770, and a supplementary group of the processes. A built-in Program's database may refuse that mode.
func FSGroup(volumes []spec.VolumeSpec, t *spec.Template) (gid int, ok bool) {
	if !t.PullsImages() || Of(t.Processes[0].Exec) != nil {
		return 0, false
	}
	if groups := t.Processes[0].SupplementaryGroups; len(volumes) == 0 && len(groups) > 0 { // the fsGroup comes last
		gid, err := strconv.Atoi(groups[len(groups)-1])
		return gid, err == nil
	}
	for _, v := range volumes {
		_, group, _ := strings.Cut(v.Owner, ":")
		gid, err := strconv.Atoi(group)
		if err == nil && v.Mode == "2770" && slices.Contains(t.Processes[0].SupplementaryGroups, group) {
			return gid, true
		}
	}
	return 0, false
}

// ImageTools returns the programs that an image needs for the members of a revision, besides the server's own.
func (b *BuiltIn) ImageTools(t *spec.Template) []string {
	tools := b.ToolsFor(t)
	if t.Replication() != nil && b.FailoverPackages != "" {
		tools = xslices.AppendNew(tools, b.FailoverPackages)
	}
	return tools
}
