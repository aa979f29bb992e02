package build

// Release is an earlier version, with which this source must stay compatible.
type Release struct {
	Version string
	// Commit also names the release's saved scripts, data directories, archives and commands.
	Commit string
	// Fields is the release's state.Level.Fields.
	Fields int
	// UserAgent is the release's client.UserAgent, or "" if its client sends Go's default.
	UserAgent string
}

// Releases returns all releases, oldest first. make save-release adds one.
func Releases() []Release {
	return []Release{
		{"0.1.0", "58a1537", 49, ""},
		{"0.2.0", "9afc05b", 149, ""},
		{"0.3.0", "c4f07b1", 209, "supd-client"},
		{"0.4.0", "51a01025", 270, "supd-client/2"},
		{"0.5.0", "ceedfa67", 289, "supd-client/3"},
		{"0.6.0", "de65b335", 306, "supd-client/4"},
		{"0.7.0", "c2812f7b", 327, "supd-client/5"},
		{"0.8.0", "333c511d", 336, "supd-client/5"},
		{"0.9.0", "437bac9e", 337, "supd-client/5"},
	}
}

// LastRelease returns the newest release.
func LastRelease() Release {
	all := Releases()
	return all[len(all)-1]
}

// CommitsSince returns the commits of the release with this version and of all later ones.
func CommitsSince(version string) (commits []string) {
	for _, r := range Releases() {
		if r.Version == version || len(commits) > 0 {
			commits = append(commits, r.Commit)
		}
	}
	if len(commits) == 0 {
		panic("there is no release " + version + ". Use a version from Releases")
	}
	return commits
}
