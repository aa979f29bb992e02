package redis

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	declared "supd/supervisor/programs/dbmanager/settings"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// normalizeSettings keeps the underscores in the names of modules' settings, which have a dot.
func normalizeSettings(values declared.Values) declared.Values {
	words := map[string]string{"true": "yes", "false": "no"}
	normalized := declared.Values{}
	for name, value := range values {
		name = strings.ToLower(name)
		if !strings.Contains(name, ".") {
			name = strings.ReplaceAll(name, "_", "-")
		}
		normalized[name] = cmp.Or(words[value], value)
	}
	return normalized
}

// listDirectives take several words.
var listDirectives = []string{
	"save", "client-output-buffer-limit", "oom-score-adj-values", "latency-tracking-info-percentiles", "shutdown-on-sigint", "shutdown-on-sigterm",
}

// directivesFor returns the lines of a configuration file that override all earlier values.
func directivesFor(values declared.Values) (lines []string) {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		words := []string{values[name]}
		if fields := strings.Fields(values[name]); slices.Contains(listDirectives, name) && len(fields) > 0 {
			words = fields
		}
		if name == "save" { // each of these lines adds to the earlier ones
			lines = append(lines, `save ""`)
		}
		lines = append(lines, name+" "+strings.Join(xslices.Map(words, quoteWord), " "))
	}
	return lines
}

func quoteWord(word string) string {
	var quoted strings.Builder
	for _, b := range []byte(word) {
		if b < ' ' || b > '~' || b == '"' || b == '\\' {
			fmt.Fprintf(&quoted, `\x%02x`, b)
		} else {
			quoted.WriteByte(b)
		}
	}
	return `"` + quoted.String() + `"`
}

// directivesNamed returns the lines of a configuration that have one of the names, in any spelling.
func directivesNamed(configuration string, names ...string) []string {
	keys := xslices.Map(names, spec.RedisSettingKey)
	return xslices.Filter(strings.Split(configuration, "\n"), func(line string) bool {
		name, _, _ := strings.Cut(line, " ")
		return slices.Contains(keys, spec.RedisSettingKey(name))
	})
}

// reasonIn returns the cause from the output of a server that has not started.
func reasonIn(output string) string {
	lines := strings.Split(strings.TrimSpace(output), "\n")
	if at := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, ">>> ") }); at >= 0 {
		return strings.TrimPrefix(strings.Join(lines[at:], ": "), ">>> ")
	}

	const most = 3
	var warnings []string
	for _, line := range lines {
		if _, message, isWarning := strings.Cut(line, " # "); isWarning {
			warnings = append(warnings, strings.TrimSpace(message))
		}
	}
	return cmp.Or(strings.Join(warnings[max(0, len(warnings)-most):], " "), lines[len(lines)-1])
}

// listeningHost returns an address on which a server with that bind directive listens. self is the member's own.
func listeningHost(bind, self string) string {
	addresses := strings.Fields(strings.NewReplacer(`"`, "", "'", "").Replace(bind))
	coversSelf := func(address string) bool {
		return slices.Contains([]string{self, "0.0.0.0", "*", "::*", "::"}, strings.TrimPrefix(address, "-"))
	}
	if len(addresses) == 0 || slices.ContainsFunc(addresses, coversSelf) {
		return self
	}
	return strings.TrimPrefix(addresses[0], "-")
}

// singleChanges orders the values so that no limit on memory applies under a policy for which it was not meant.
func singleChanges(values declared.Values) (changes []setting) {
	const limit = "maxmemory"
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if name != limit {
			changes = append(changes, setting{name: name, value: values[name]})
		}
	}
	if value, changesLimit := values[limit]; changesLimit {
		return slices.Concat([]setting{{name: limit, value: "0"}}, changes, []setting{{name: limit, value: value}})
	}
	return changes
}
