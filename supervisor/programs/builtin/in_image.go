package builtin

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// An official image's entry point knows nothing of replication, certificates, archives or declared settings. A set that runs
// such an image and uses one of those features gets the built-in Program's scripts inside the image instead.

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

// StaysInImage reports whether a set has its Program for the sake of its configuration, now or earlier. Such a set keeps the
// Program, so that removing the last setting neither restarts the members nor changes where they look for their data.
func StaysInImage(set *spec.StatefulSetSpec, t *spec.Template) bool {
	runsInImage := len(t.Processes) > 0 && t.PullsImages() && Of(t.Processes[0].Exec) != nil
	return runsInImage && (featureOf(set) == "" || set.HasConfiguration())
}

// InImage returns the built-in Program that runs inside the image of a set's main process, or nil if the image's own entry
// point runs. stays is the result of StaysInImage for the set's earlier definition. The error explains why the set needs a
// Program that does not suit its image.
func InImage(set *spec.StatefulSetSpec, stays bool) (*BuiltIn, error) {
	image, feature, fields := set.Processes[0].Image, featureOf(set), configurationFields(set)
	b := For(image)
	isNeeded := feature != "" || len(fields) > 0 || stays
	if !isNeeded || !b.isDatabase() {
		return nil, nil
	}

	var needs string
	switch {
	case feature != "" && feature != "tls": // any process can use the certificate's files
		needs = "the " + feature + " block"
	case len(fields) > 0:
		needs = "the field " + fields[0]
	}

	switch isSuited := b.Name() != "mysql" && !isAlpine(image); {
	case isSuited:
		return b, nil
	case needs == "":
		return nil, nil
	case b.Name() == "mysql":
		return nil, fmt.Errorf("%s supports MariaDB, but not MySQL, whose replication and tools differ. Use the image mariadb, or remove it", needs)
	}
	return nil, fmt.Errorf("%s needs bash and GNU coreutils, which Alpine variants lack. Use the image %s", needs, debianVariant(image))
}

var alpineSuffix = regexp.MustCompile(`[-:]alpine[\d.]*(@.*)?$`)

func debianVariant(image string) string { return alpineSuffix.ReplaceAllString(image, "") }

// SpecInImage is SpecFor for a Program that runs inside an image. The image decides where its programs and data are.
func (b *BuiltIn) SpecInImage(image spec.Image, set *spec.StatefulSetSpec, earlier *spec.Template) *spec.ProgramSpec {
	p := b.specFor(image.Name, set, nil)
	p.Env = append(p.Env, b.bufferEnv(set, earlier)...)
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
