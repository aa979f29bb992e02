package copier

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"

	"supd/supervisor/spec"
)

// possibleSubPaths returns the parts of root that a mount may show. A subPathExpr can depend on facts that have changed or
// are gone, such as the UID of a removed member, so every existing path of its form counts.
func possibleSubPaths(root string, m spec.Mount, env spec.Env) []string {
	if m.SubPathExpr == "" {
		return []string{m.SubPath}
	}
	matches, err := fs.Glob(os.DirFS(root), path.Clean(globOf(m.SubPathExpr, env)))
	if err != nil || len(matches) == 0 { // the whole directory has all of the data
		return []string{""}
	}
	return matches
}

var (
	// templatePart matches an expression, or a character that is special in a glob.
	templatePart = regexp.MustCompile(`\$\{[^}]*\}|[*?[\\]`)
	envReference = regexp.MustCompile(`^\$\{env\.(\w+)\}$`)
)

// maxGlob stops variables that repeat each other from growing a glob without limit.
const maxGlob = 4096

// globOf returns a pattern for the results of a template. Variables are expanded, because their values may contain slashes.
func globOf(template string, env spec.Env) string {
	globs := map[string]string{}
	convert := func(text string) string {
		return templatePart.ReplaceAllStringFunc(text, func(part string) string {
			if !strings.HasPrefix(part, "$") {
				return `\` + part
			}
			if reference := envReference.FindStringSubmatch(part); reference != nil {
				if glob, known := globs[reference[1]]; known {
					return glob
				}
			}
			return "*"
		})
	}

	for _, variable := range env { // each can refer only to earlier ones
		if glob := convert(variable.Value); !variable.IsSecret() && len(glob) <= maxGlob {
			globs[variable.Name] = glob
		}
	}
	return convert(template)
}
