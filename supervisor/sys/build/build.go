// Package build reports the version and commit that a program was built from.
package build

import "runtime/debug"

// release is the version of this source. The Makefile reads it, and CHANGELOG.md has a section for it.
const release = "0.10.0"

// The linker sets these (make build). After a plain go build, they are empty.
var version, commit string

// Version returns the version that the build was given, or else the version of the source.
func Version() string {
	if version != "" {
		return version
	}
	return release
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
