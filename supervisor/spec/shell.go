package spec

import "strings"

// AnnotationShell chooses the sh of a set's containers, from each member's next start. Its value is ShellBash or ShellDash.
const AnnotationShell = "supd/shell"

// The values of AnnotationShell.
const (
	ShellBash = "bash"
	ShellDash = "dash"
)

// NamedShell returns the shell that a set's annotations choose, or "".
func NamedShell(annotations map[string]string) string {
	if name := strings.ToLower(annotations[AnnotationShell]); name == ShellBash || name == ShellDash {
		return name
	}
	return ""
}

func (v *validator) shell(annotations map[string]string) {
	if value := annotations[AnnotationShell]; value != "" && NamedShell(annotations) == "" {
		v.warn("metadata.annotations", "%s is ignored because its value %q is invalid. Use %s or %s", AnnotationShell, value, ShellBash, ShellDash)
	}
}
