// Package mountinfo parses the kernel's list of mounts, /proc/PID/mountinfo.
package mountinfo

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Mount is one line of the list. Its paths have no escapes.
type Mount struct {
	ID string
	// Device is MAJOR:MINOR.
	Device string
	// Root is the directory of the file system that is visible at Point.
	Root, Point string
	Options     []string
	// Source is what was mounted, such as the path of a block device.
	Type, Source string
}

// Has reports whether the mount has an option, such as "ro".
func (m Mount) Has(option string) bool { return slices.Contains(m.Options, option) }

var escapes = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// Parse returns the mounts in the order of the list. It skips incomplete lines.
func Parse(text string) (mounts []Mount) {
	for line := range strings.Lines(text) {
		// Only a space separates fields. Other white space, such as a no-break space, can be part of a path.
		before, after, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " - ")
		own, fileSystem := strings.Split(before, " "), strings.Split(after, " ")
		if len(own) < 6 || len(fileSystem) < 2 {
			continue
		}

		mounts = append(mounts, Mount{
			ID: own[0], Device: own[2], Root: escapes.Replace(own[3]), Point: escapes.Replace(own[4]), Options: strings.Split(own[5], ","),
			Type: fileSystem[0], Source: escapes.Replace(fileSystem[1]),
		})
	}
	return mounts
}

// Own returns the mounts that this process sees.
func Own() ([]Mount, error) { return read(os.DirFS("/"), "self") }

func read(host fs.FS, process string) ([]Mount, error) {
	text, err := fs.ReadFile(host, "proc/"+process+"/mountinfo")
	return Parse(string(text)), err
}

// Aliases returns the other paths at which mounts of the same file system may show dir. A later mount can hide any of them.
func Aliases(mounts []Mount, dir string) (aliases []string) {
	for _, holder := range mounts {
		onDisk, isHeld := rebase(dir, holder.Point, holder.Root)
		if !isHeld {
			continue
		}
		for _, m := range mounts {
			if alias, isShown := rebase(onDisk, m.Root, m.Point); isShown && m.Device == holder.Device && alias != dir {
				aliases = append(aliases, alias)
			}
		}
	}
	return aliases
}

// rebase replaces the directory from at the start of a path, and reports whether the path is in that directory.
func rebase(path, from, to string) (string, bool) {
	below, isBelow := strings.CutPrefix(path+"/", strings.TrimSuffix(from, "/")+"/")
	return filepath.Join(to, below), isBelow
}
