package spec

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// maxProgramName limits the length of a Program's name, which is a key in the log and appears in URLs.
const maxProgramName = 255

var programName = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9._-]*[A-Za-z0-9])?([:/@][A-Za-z0-9_]([A-Za-z0-9._-]*[A-Za-z0-9])?)*$`)

// CheckProgramName returns an error if s is not a valid Program name. The name may be an image reference such as
// "mysql:5.7" or "registry.example:5000/db/mysql@sha256:12ab".
func CheckProgramName(s string) error {
	switch {
	case s == "":
		return fmt.Errorf("a name is required")
	case len(s) > maxProgramName:
		return fmt.Errorf("the name is too long (%d characters, maximum %d)", len(s), maxProgramName)
	case !programName.MatchString(s):
		return fmt.Errorf("%q is not a valid image or Program name (expected a name such as %q)", s, "mysql:5.7")
	}
	return nil
}

// MaxArgument is Linux's MAX_ARG_STRLEN.
const MaxArgument = 128 << 10

// argument rejects a string that Linux cannot pass to a program. Templates are not measured, as they may render shorter.
func (v *validator) argument(at, s string) {
	if len(s) >= MaxArgument && !strings.Contains(s, "${") && !strings.Contains(s, "%{") {
		v.bad(at, "the value is too long (%d bytes). "+
			"Linux requires each argument and environment variable to be smaller than %d KiB. Use a file instead", len(s), MaxArgument>>10)
	}
	if strings.ContainsRune(s, 0) {
		v.bad(at, "must not contain a NUL character")
	}
}

func (v *validator) arguments(at string, args []string) {
	for i, a := range args {
		v.argument(indexed(at, i), a)
	}
}

// octal checks a file mode or umask.
func (v *validator) octal(at, s string, most uint64) {
	n, err := ParseMode(s)
	if err != nil {
		v.err(at, err)
	} else if uint64(n) > most {
		v.bad(at, "%q is out of range (maximum %#o)", s, most)
	}
}

// ParseMode parses an octal mode or umask as written in a definition, such as "0700" or "750".
func ParseMode(s string) (uint32, error) {
	n, err := strconv.ParseUint(s, 8, 32)
	if err != nil || len(s) > 5 {
		return 0, fmt.Errorf("%q is not a valid octal mode (expected a value such as %q)", s, "0700")
	}
	return uint32(n), nil
}

var account = regexp.MustCompile(`^([a-z_][a-z0-9_.-]*\$?|[0-9]{1,10})$`)

// checkAccount checks the name or ID of a user or group.
func checkAccount(s string) error {
	if len(s) > 32 || !account.MatchString(s) {
		return fmt.Errorf("%q is not a valid user or group name or ID", s)
	}
	if n, err := strconv.ParseUint(s, 10, 64); err == nil && n > 1<<32-2 {
		return fmt.Errorf("%s is too large for a user or group ID", s)
	}
	return nil
}

func checkAbsolute(p string) error {
	switch {
	case p == "":
		return fmt.Errorf("a path is required")
	case !path.IsAbs(p):
		return fmt.Errorf("%q is not an absolute path", p)
	case strings.ContainsRune(p, 0), strings.Contains(p+"/", "/../"):
		return fmt.Errorf("path %q must not contain '..' or a NUL character", p)
	}
	return nil
}

// reservedTargets are the paths that cannot be used as mount points.
var reservedTargets = map[string]bool{
	"/": true, "/proc": true, "/sys": true, "/dev": true, "/etc": true, "/etc/hosts": true, "/etc/resolv.conf": true,
}

// programDirectories can be used as mount points only inside an image, where they are not the node's.
var programDirectories = []string{"/bin", "/sbin", "/lib", "/lib64", "/usr", "/usr/bin", "/usr/lib", "/usr/sbin"}

// mountPoint checks a mount point of a definition.
func (v *validator) mountPoint(at, p string) {
	belongsToImage := v.inImages && checkAbsolute(p) == nil && slices.Contains(programDirectories, path.Clean(p))
	if !belongsToImage {
		v.err(at, checkTarget(p))
	}
}

// checkTarget checks a mount point inside a member.
func checkTarget(p string) error {
	if err := checkAbsolute(p); err != nil {
		return err
	}
	clean := path.Clean(p)
	if reservedTargets[clean] || strings.HasPrefix(clean, "/proc/") || strings.HasPrefix(clean, "/sys/") {
		return fmt.Errorf("cannot mount over the system path %s", clean)
	}
	if slices.Contains(programDirectories, clean) {
		return fmt.Errorf("cannot mount over the system path %s, unless the definition has images = Pull and each process has an image", clean)
	}
	return nil
}

func checkSubPath(p string) error {
	if path.IsAbs(p) || strings.ContainsRune(p, 0) || strings.Contains("/"+p+"/", "/../") {
		return fmt.Errorf("%q must be a relative path without '..'", p)
	}
	return nil
}

// DidYouMean returns a suggestion to append to a message about a misspelled name, such as `. Did you mean "replicas"?`.
// It returns "" if no candidate is similar.
func DidYouMean(got string, candidates []string) string {
	if c := Nearest(got, candidates); c != "" {
		return fmt.Sprintf(". Did you mean %q?", c)
	}
	return ""
}

// maxComparisons limits the number of character comparisons in one call of Nearest.
const maxComparisons = 50_000

// Nearest returns the candidate that is most similar to got, or "" if none is close.
func Nearest(got string, candidates []string) string {
	best, bestDist := "", 1+max(1, len(got)/3)
	effort := 0
	for _, c := range candidates {
		if strings.EqualFold(c, got) {
			return c
		}
		if len(c)-len(got) >= bestDist || len(got)-len(c) >= bestDist {
			continue
		}
		if effort += 50 + len(c)*len(got); effort > maxComparisons {
			break
		}
		if d := distance(strings.ToLower(got), strings.ToLower(c)); d < bestDist {
			best, bestDist = c, d
		}
	}
	return best
}

// distance counts insertions, deletions, substitutions and swaps of adjacent characters.
func distance(a, b string) int {
	if len(a) > 64 || len(b) > 64 {
		return 64
	}

	// Each row of the table depends only on the two before it.
	prev2 := make([]int, len(b)+1)
	prev := make([]int, len(b)+1)
	cur := make([]int, len(b)+1)
	for j := range prev {
		prev[j] = j
	}

	for i := 1; i <= len(a); i++ {
		cur[0] = i
		for j := 1; j <= len(b); j++ {
			cost := 1
			if a[i-1] == b[j-1] {
				cost = 0
			}
			cur[j] = min(prev[j]+1, cur[j-1]+1, prev[j-1]+cost)
			swapped := i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1]
			if swapped {
				cur[j] = min(cur[j], prev2[j-2]+1)
			}
		}
		prev2, prev, cur = prev, cur, prev2
	}
	return prev[len(b)]
}
