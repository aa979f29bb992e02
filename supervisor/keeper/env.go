package keeper

import (
	"slices"
	"strings"
)

// MergeEnv returns a copy of env with the variables in set, which replace those of the same name.
func MergeEnv(env, set []string) []string {
	out := slices.DeleteFunc(slices.Clone(env), func(kv string) bool {
		name, _, _ := strings.Cut(kv, "=")
		return slices.ContainsFunc(set, func(s string) bool { return strings.HasPrefix(s, name+"=") })
	})
	return append(out, set...)
}
