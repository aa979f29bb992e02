package spec

import (
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
)

// Env is an ordered list of variables. In JSON it is a list of {name, value} or {name, fromFile} items, or an object,
// which is read in sorted key order.
type Env []EnvVar

// UnmarshalJSON accepts both forms.
func (e *Env) UnmarshalJSON(b []byte) error {
	var list []EnvVar
	listErr := json.Unmarshal(b, &list)
	if listErr == nil {
		*e = list
		return nil
	}
	var obj map[string]string
	if err := json.Unmarshal(b, &obj); err != nil {
		return fmt.Errorf("expected a list of {name, value} items or a map of strings: %v", listErr)
	}
	*e = nil
	for _, n := range slices.Sorted(maps.Keys(obj)) {
		*e = append(*e, EnvVar{Name: n, Value: obj[n]})
	}
	return nil
}

// SearchPath returns the directories of a program's PATH, whose default is value. It returns nil if they depend on a
// template, a secret or the working directory.
func (e Env) SearchPath(value string) []string {
	for _, v := range e {
		if v.Name == "PATH" || (v.Name == "" && strings.HasPrefix("PATH", v.Prefix)) {
			value = v.Value // empty for a secret
		}
	}
	dirs := strings.Split(value, ":")
	if strings.Contains(value, "$") || slices.ContainsFunc(dirs, func(dir string) bool { return !path.IsAbs(dir) }) {
		return nil
	}
	return dirs
}
