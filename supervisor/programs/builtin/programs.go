// Package builtin provides the built-in Programs, which run well-known images from the distribution's packages. Each is
// an ordinary Program, whose scripts replace the image's entry point and commands.
package builtin

import (
	"embed"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

//go:embed scripts
var scripts embed.FS

const (
	entrypoint = "docker-entrypoint.sh"
	// runDir is where the scripts keep their own files.
	runDir = "/opt/supd-program/run"
)

// BuiltIn describes one built-in Program.
type BuiltIn struct {
	// Images are the repositories that it serves, without a registry. The first is its name.
	Images []string `json:"images"`
	// Packages lists the Debian or Ubuntu packages that a host needs.
	Packages string `json:"packages"`
	// User is the account that the packages create.
	User string `json:"user"`
	// Data is where it keeps data by default, or "".
	Data string `json:"data,omitempty"`
	// FailoverPackages lists the packages that a set with failover also needs.
	FailoverPackages string `json:"failoverPackages,omitempty"`
	// ArchivePackages lists the packages that a set with an archive or a restore also needs. Each has a program of the same name.
	ArchivePackages string `json:"archivePackages,omitempty"`

	// script is its file of shell functions. commands maps each command on the PATH to a call of one of them.
	script   string
	commands map[string]string
	server   Server
	// database is nil for software without failover.
	database *database
	// checksSeries is true if its scripts refuse the files of a later release series, because the server itself would open them.
	checksSeries bool
	password     initialPassword
	// rows compare it with the image. Variables that match family are meant for this software, and have no effect unless a
	// row lists them.
	rows   []Row
	family string
	// ids are the IDs that the variants of the image give to its user. alias is that user's name, if it differs from User.
	ids   []string
	alias string
	// newSet returns the variables that override base in a set without data (see SpecFor). It may be nil.
	newSet func(image string, set *spec.StatefulSetSpec) spec.Env
	// released describes how a set without those variables differs from the image.
	released string
	// places finds where a process's server keeps data. It is nil for software that keeps none.
	places func(*process) []location
	// Mounted files that match settings are meant for this software. Those that a row lists are read by default.
	settings string
	// probePaths maps the first segment of an HTTP path that some packages lack to the path that probes request instead.
	probePaths map[string]string
	// base has the fields in which it differs from the others.
	base spec.ProgramSpec
}

// Name returns the image name that identifies the Program.
func (b *BuiltIn) Name() string { return b.Images[0] }

// PackagesFor returns the packages that a host should install for the members of a revision.
func (b *BuiltIn) PackagesFor(t *spec.Template) string {
	packages := strings.Fields(b.Packages)
	if t.Replication() != nil {
		packages = append(packages, strings.Fields(b.FailoverPackages)...)
	}
	for _, tool := range b.ToolsFor(t) {
		packages = xslices.AppendNew(packages, tool)
	}
	return strings.Join(packages, " ")
}

// HasDirectory reports whether the Program mounts a directory of its software at that path.
func (b *BuiltIn) HasDirectory(dir string) bool { return slices.Contains(b.base.Directories, dir) }

// For returns the built-in Program that serves an image, or nil.
func For(image string) *BuiltIn {
	b := ByBaseName(image)
	if b == nil {
		return nil
	}
	registry, name := spec.SplitRegistry(spec.Repository(image))
	dirs := strings.Split(path.Dir(name), "/")
	switch {
	case slices.Contains(b.Images, name), official(dirs[len(dirs)-1]), name == path.Base(name):
		return b
	case ofVendors(registry), slices.ContainsFunc(dirs, otherVendor):
		return nil
	}
	return b // a mirror, whose directories do not identify a vendor
}

// Of returns the built-in Program for the image that a process or init step emulates, or whose scripts it runs inside that
// image. Otherwise it returns nil.
func Of(e spec.Exec) *BuiltIn {
	runsScriptsInImage := e.Runtime() == spec.PulledImage && RefusalFile(e) != ""
	if e.Runtime() != spec.EmulatedImage && !runsScriptsInImage {
		return nil
	}
	return For(e.Image)
}

// ByBaseName returns the built-in Program whose image has the same base name, regardless of vendor, or nil.
func ByBaseName(image string) *BuiltIn {
	name := path.Base(spec.Repository(image))
	for _, b := range All() {
		if slices.ContainsFunc(b.Images, func(i string) bool { return path.Base(i) == name }) {
			return b
		}
	}
	return nil
}

// official reports whether a directory of this name holds the official images, or Kubernetes' own.
func official(dir string) bool {
	return slices.Contains([]string{"library", "google_containers", "google-containers", "google_samples", "google-samples", "e2e-test-images"}, dir)
}

// ofVendors reports whether directories in the registry identify the image's vendor, as in the public registries.
func ofVendors(registry string) bool {
	return registry == "" || strings.HasSuffix(registry, ".io")
}

// otherVendor reports whether images in a directory of this name use their own variables and paths.
func otherVendor(dir string) bool {
	vendors := "bitnami chainguard ubuntu linuxserver supabase opstree wurstmeister confluent pravega debezium sameersbn kubedb percona rhel sclorg"
	return slices.ContainsFunc(strings.Fields(vendors), func(v string) bool { return strings.HasPrefix(dir, v) })
}

// Spec returns the part of the Program's definition that is the same for all sets. The caller may change it.
func (b *BuiltIn) Spec() *spec.ProgramSpec {
	p := b.base.Clone()
	p.User, p.PrivateTmp = b.User, true
	p.Command = []string{entrypoint}
	p.Replication = b.replication()
	p.Archive = b.archive()
	p.TLS = b.tls()
	p.Env = append(p.Env, env("PROGRAM_LISTEN=${member.listen}", "PROGRAM_PACKAGES="+b.Packages)...)
	p.Directories = append(p.Directories, runDir)
	p.Startup = &spec.Probe{
		Exec: []string{"program-started"}, Period: new(spec.Duration(time.Second)), Timeout: new(spec.Duration(10 * time.Second)),
		FailureThreshold: 1_000_000, // never interrupt a long recovery
	}

	p.Scripts = []spec.Script{{Name: "common.sh", Content: text("common.sh")}, {Name: "program.sh", Content: text(b.script)}}
	commands := map[string]string{entrypoint: "entrypoint", "program-started": "started"}
	if len(b.ids) > 0 {
		users := "'" + strings.Join(slices.Concat([]string{b.User}, strings.Fields(b.alias), b.ids), "|") + "'"
		commands["chown"] = "change_owner " + users
		commands["gosu"] = "run_as " + users
		commands["su-exec"] = "run_as " + users
	}
	maps.Copy(commands, b.commands)
	for _, name := range slices.Sorted(maps.Keys(commands)) {
		p.Scripts = append(p.Scripts, spec.Script{
			Name:    name,
			Content: "#!/bin/bash\n. " + spec.ScriptDir + "/common.sh\n. $bin/program.sh\n" + commands[name] + " \"$@\"\n",
		})
	}
	return &p
}

// text returns an embedded script as a template.
func text(script string) string { return spec.EscapeTemplate(source(script)) }

func source(script string) string {
	b, err := scripts.ReadFile("scripts/" + script)
	if err != nil {
		panic("programs: script is not embedded: " + err.Error())
	}
	return string(b)
}

func env(pairs ...string) (out spec.Env) {
	for _, pair := range pairs {
		name, value, _ := strings.Cut(pair, "=")
		out = append(out, spec.EnvVar{Name: name, Value: value})
	}
	return out
}
