package builtin

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"supd/supervisor/spec"
)

// Effect is what apply does with a container that a Row describes.
type Effect string

const (
	// Supported means that the Program behaves like the image.
	Supported Effect = "supported"
	// Warning means that the Program differs from the image.
	Warning Effect = "warning"
	// Refused means that the difference could lose data, drop authentication or change results.
	Refused Effect = "refused"
)

// Row is one result of comparing a built-in Program with its official image. The rows of a Program determine the warnings
// and refusals of apply, and the tables in the manual. Each has a manifest in testdata/rows.
type Row struct {
	// ID names the row's manifest.
	ID     string
	Effect Effect
	// Text is the manual's description, and the message of a warning or refusal.
	Text string
	// Variables and Files are patterns (see matcher), separated by spaces. If the row is Supported, they list what the
	// Program reads. Otherwise the row applies to a process that has one of them.
	Variables, Files string

	// when reports whether the row applies to a process. It is nil if the row is Supported, or has Variables or Files.
	when func(*process) bool
}

var patternSyntax = strings.NewReplacer(`\{`, "(", ",", "|", `\}`, ")", `\[`, "(", `\]`, ")?", `\*\*`, ".*", `\*`, "[^/]*", " ", "|")

// matcher compiles patterns in which {a,b} is a choice, [a] is optional, * is any part of a name, and ** is any part of a path.
func matcher(patterns string) *regexp.Regexp {
	return regexp.MustCompile("^(" + patternSyntax.Replace(regexp.QuoteMeta(patterns)) + ")$")
}

// listed matches the variables or files that the Program's rows list.
func (b *BuiltIn) listed(field func(Row) string) *regexp.Regexp {
	var all []string
	for _, r := range b.rows {
		all = append(all, strings.Fields(field(r))...)
	}
	return matcher(strings.Join(all, " "))
}

// differences returns the rows that apply to a process. p is nil if the definition is too large to examine. A variable
// that the definition's own texts refer to does not count, because its author does not rely on the image to read it.
func (b *BuiltIn) differences(env spec.Env, texts string, p *process) []Row {
	return slices.DeleteFunc(slices.Concat(b.rows, commonRows), func(r Row) bool {
		switch {
		case r.Effect == Supported:
			return true
		case r.when != nil:
			return p == nil || !r.when(p)
		case r.Files != "":
			return p == nil || !p.hasFile(r.Files)
		}
		names := matcher(r.Variables)
		return !slices.ContainsFunc(env, func(v spec.EnvVar) bool {
			return (v.Value != "" || v.IsSecret()) && names.MatchString(v.Name) && !strings.Contains(texts, v.Name)
		})
	})
}

// mentions returns a condition that holds if the process's command, values or files match a pattern outside a comment.
func mentions(pattern string) func(*process) bool {
	return func(p *process) bool {
		return regexp.MustCompile(`(?m)^[^#\n]*(` + pattern + `)`).MatchString(p.ownText())
	}
}

// ownText joins the process's command, its values, and as many of its files as fit into maxBytes. The files of init steps
// belong to the first process.
func (p *process) ownText() string {
	all := slices.Concat(p.exec.Command, p.exec.Args)
	for _, v := range p.exec.Env {
		all = append(all, v.Value)
	}
	seen, size := map[*spec.File]bool{}, 0
	for _, name := range slices.Sorted(maps.Keys(p.files)) {
		if f := p.files[name]; !seen[f] && size+len(f.Content) <= maxBytes && (p.index == 0 || !strings.HasPrefix(name, volumeRoot)) {
			seen[f], size = true, size+len(f.Content)
			all = append(all, f.Content)
		}
	}
	return strings.Join(all, "\n")
}

// runs returns a condition that holds if the process's command or one of its probes matches a pattern.
func runs(pattern string) func(*process) bool {
	return func(p *process) bool {
		commands := []string{strings.Join(slices.Concat(p.exec.Command, p.exec.Args), " ")}
		for _, k := range p.set.Processes[p.index].Probes() {
			if *k.At != nil {
				commands = append(commands, strings.Join((*k.At).Exec, " "))
			}
		}
		return slices.ContainsFunc(commands, regexp.MustCompile(pattern).MatchString)
	}
}

// hasFile reports whether the definition mounts a file that matches patterns (see matcher).
func (p *process) hasFile(patterns string) bool {
	if len(p.files) == 0 {
		return false
	}
	names := matcher(patterns)
	for name := range p.files {
		if names.MatchString(name) {
			return true
		}
	}
	return false
}

var tagVersion = regexp.MustCompile(`:(\d{1,3})(?:[.-][^/]*|(?:beta|rc)\d[^/]*)?$`)

// majorVersion returns the number with which an image's tag starts, or 0.
func majorVersion(image string) int {
	image, _, _ = strings.Cut(image, "@")
	if m := tagVersion.FindStringSubmatch(image); m != nil {
		if n, err := strconv.Atoi(m[1]); err == nil {
			return n
		}
	}
	return 0
}

var sedDigit = regexp.MustCompile(`\bsed\s[^|\n]*\\d`)

var commonRows = []Row{
	{
		ID: "chown", Effect: Supported,
		Text: "in a container with a built-in Program, chown treats the image's user name and ID as the user that runs the server",
	},
	{
		ID: "gosu", Effect: Supported,
		Text: "the commands gosu and su-exec switch from root to the server's user, and have no effect if the container already runs as that user",
	},
	{
		ID: "grep", Effect: Supported,
		Text: "in a container with a built-in Program and an Alpine tag, grep treats \\d as a digit, as it does in the image",
	},
	{
		ID: "sed", Effect: Warning,
		Text: "the definition uses \\d in a sed command. It matches a digit in Alpine images, but not with the node's sed. Use [0-9] instead",
		when: func(p *process) bool { return isAlpine(p.exec.Image) && sedDigit.MatchString(p.texts) },
	},
	{
		ID: "chown-elsewhere", Effect: Warning,
		Text: "an init step without a built-in Program gives a volume to the image's user ID, so the server of a new set runs with that ID. " +
			"The ID may belong to another account on the node. To use the package's user instead, remove the chown command",
		when: func(p *process) bool { return p.exec.User == "" && p.program.chownedTo(p.set) != "" },
	},
	{
		ID: "install", Effect: Warning,
		Text: "the container installs packages, but it uses the node's file system and does not run as root by default. " +
			"Install the packages on the nodes, and remove the command",
		when: runs(`\b(apt(-get)?|apk|yum|microdnf|dnf)\s+(-\S+\s+)*(install|add|update)\b`),
	},
}
