package unit

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"supd/supervisor/spec"
	"supd/supervisor/sys/filetext"
)

// Host reads the files of the host that runs the service. Its zero value is this host.
type Host struct {
	// Root is the directory that stands for /.
	Root string
}

// stat returns nil for a path that is missing or hidden from this user.
func (h Host) stat(name string) fs.FileInfo {
	info, err := os.Stat(h.Root + name)
	if err != nil {
		return nil
	}
	return info
}

// resolve follows the symbolic links in a path, if it exists.
func (h Host) resolve(name string) string {
	resolved, err := filepath.EvalSymlinks(h.Root + name)
	if err != nil {
		return name
	}
	return strings.TrimPrefix(resolved, h.Root)
}

// read returns a file's content. It refuses a pipe or a device, which could block.
func (h Host) read(name string) (string, error) {
	if info := h.stat(name); info != nil && !info.Mode().IsRegular() && h.resolve(name) != os.DevNull {
		return "", fmt.Errorf("%s is not a regular file", name)
	}
	text, err := filetext.Read(h.Root + name)
	return string(text), err
}

// list returns the names in a directory. A missing directory is empty.
func (h Host) list(dir string) (names []string, _ error) {
	entries, err := os.ReadDir(h.Root + dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, entry := range entries {
		names = append(names, entry.Name())
	}
	return names, err
}

// glob returns the paths that match a pattern, or else the pattern, so that reading it reports the cause.
func (h Host) glob(pattern string) []string {
	names, err := filepath.Glob(h.Root + pattern)
	if err != nil || len(names) == 0 {
		return []string{pattern}
	}
	for i := range names {
		names[i] = strings.TrimPrefix(names[i], h.Root)
	}
	isHidden := func(name string) bool { return path.Base(name)[0] == '.' }
	return slices.DeleteFunc(names, func(name string) bool { return isHidden(name) && !isHidden(pattern) })
}

// isPublic reports whether every user can read a file.
func (h Host) isPublic(name string) bool {
	needed := fs.FileMode(0o044)
	for name = h.resolve(name); path.Dir(name) != name; name = path.Dir(name) {
		if info := h.stat(name); info == nil || info.Mode()&needed != needed {
			return false
		}
		needed = 0o011
	}
	return true
}

// fact returns the group of a pattern in the first line of a file that matches it, or "" if this host does not tell.
func (h Host) fact(file, pattern string) string {
	text, err := h.read(file)
	match := regexp.MustCompile("(?m)^" + pattern).FindStringSubmatch(text)
	if err != nil || match == nil {
		return ""
	}
	return match[1]
}

// entry returns the fields of the line for a name or an ID in /etc/passwd or /etc/group.
func (h Host) entry(file, who string) []string {
	who = regexp.QuoteMeta(strings.ToValidUTF8(who, ""))
	return strings.Split(h.fact(file, `((?:`+who+`|[^:\n]*:[^:\n]*:`+who+`):.*)`), ":")
}

func (h Host) specifierValues() map[byte]string {
	hostname := h.fact("/proc/sys/kernel/hostname", `(.+)`)
	short, _, _ := strings.Cut(hostname, ".")
	return map[byte]string{
		'H': hostname,
		'l': short,
		'm': h.fact("/etc/machine-id", `(.+)`),
		'v': h.fact("/proc/sys/kernel/osrelease", `(.+)`),
		'o': h.fact("/etc/os-release", `ID="?([\w.-]+)`),
		'w': h.fact("/etc/os-release", `VERSION_ID="?([\w.-]+)`),
		'a': strings.Replace(runtime.GOARCH, "amd64", "x86-64", 1),
		's': h.account("root").shell,
	}
}

// withholds reports whether even root lacks a capability, as it does in many containers.
func (h Host) withholds(capability string) bool {
	bounding, err := strconv.ParseUint(h.fact("/proc/self/status", `CapBnd:\s+(\w+)`), 16, 64)
	return err == nil && bounding&(1<<slices.Index(spec.CapabilityNames(), capability)) == 0
}

// program returns the path at which systemd finds a program. It does not use the unit's PATH.
func (h Host) program(name string) string {
	for dir := range strings.SplitSeq(spec.DefaultPath, ":") {
		if found := path.Join(dir, name); !path.IsAbs(name) && h.stat(found) != nil {
			return found
		}
	}
	return name
}

// linkAt returns the target of a symbolic link, or "" for any other path.
func (c *conversion) linkAt(name string) string {
	target, err := os.Readlink(c.Host.Root + name)
	if err != nil {
		return ""
	}
	return target
}
