// Package build reports the version and commit that a program was built from.
package build

import "runtime/debug"

// The linker sets these (make build). After a plain go build, Go's own build information is used instead.
var version, commit string

// Version returns the release number or, if none was set, a single word that identifies the build.
func Version() string {
	if version != "" {
		return version
	}
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "" && info.Main.Version != "(devel)" {
		return info.Main.Version
	}
	return "dev"
}

// Commit returns the source commit, with the suffix -dirty if files were modified. Without a repository it is "unknown".
func Commit() string {
	if commit != "" {
		return commit
	}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "unknown"
	}
	settings := map[string]string{}
	for _, s := range info.Settings {
		settings[s.Key] = s.Value
	}
	return commitOf(settings)
}

func commitOf(settings map[string]string) string {
	revision := settings["vcs.revision"]
	if revision == "" {
		return "unknown"
	}
	revision = revision[:min(12, len(revision))]
	if settings["vcs.modified"] == "true" {
		revision += "-dirty"
	}
	return revision
}

// Words formats the version and commit for display: "1.2.0 (commit 0123456789ab)".
func Words() string { return Version() + " (commit " + Commit() + ")" }
