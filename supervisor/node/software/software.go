// Package software finds out which versions of the built-in Programs' servers are installed on a host.
package software

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"supd/supervisor/sys/xslices"
)

// askTimeout limits a server's answer to the question about its version. An apply is waiting for that answer.
const askTimeout = time.Second

// source says where a host shows the versions of a server.
type source struct {
	// patterns match files whose paths contain a version in place of the asterisk.
	patterns []string
	// flag makes the server print its version and exit, or is "".
	flag string
	// substitute is the server that the Program runs if this one is not installed, or "".
	substitute string
}

// sources lists the servers by name. No other program is ever run, whatever a request names.
var sources = map[string]source{
	"postgres":        {patterns: []string{"usr/lib/postgresql/*/bin/postgres", "usr/pgsql-*/bin/postgres"}, flag: "--version"},
	"pgbackrest":      {flag: "version"},
	"mariadbd":        {flag: "--version"},
	"redis-server":    {flag: "--version", substitute: "valkey-server"},
	"valkey-server":   {flag: "--version"},
	"etcd":            {flag: "--version"},
	"memcached":       {flag: "-V"},
	"nats-server":     {flag: "-v"},
	"nginx":           {flag: "-v"},
	"rabbitmq-server": {patterns: []string{"usr/lib/rabbitmq/lib/rabbitmq_server-*"}},
	"zookeeper":       {patterns: []string{"usr/share/java/zookeeper-*.jar"}},
}

// IsKnown reports whether a program is a server or tool of a built-in Program.
func IsKnown(program string) bool {
	_, isKnown := sources[program]
	return isKnown
}

// searchPath has the directories in which the Programs look for a server by default.
var searchPath = []string{"usr/local/sbin", "usr/local/bin", "usr/sbin", "usr/bin"}

var (
	printedVersion = regexp.MustCompile(`\d+(\.\d+)+`)
	wholeVersion   = regexp.MustCompile(`^\d+(\.\d+)*$`)
)

// Host is a host with its root directory.
type Host struct{ Root string }

// Versions returns the installed versions of a server. It returns none if they are unknown. The versions of a substitute
// follow its name.
func (h Host) Versions(ctx context.Context, server string) []string {
	source := sources[server]
	if versions := h.inPaths(source.patterns); len(versions) > 0 || source.flag == "" {
		return versions
	}

	for _, dir := range searchPath {
		if program, err := exec.LookPath(filepath.Join(h.Root, dir, server)); err == nil {
			return ask(ctx, program, source.flag)
		}
	}

	if source.substitute == "" {
		return nil
	}
	return xslices.Map(h.Versions(ctx, source.substitute), func(version string) string { return source.substitute + " " + version })
}

// DataVersions returns the versions of those processes that are PostgreSQL servers from a versioned directory. A node can have
// several of those, and runs the one that wrote the data.
func (h Host) DataVersions(pids []int) map[int]string {
	versions := map[int]string{}
	for _, pid := range pids {
		command, _ := os.ReadFile(filepath.Join(h.Root, "proc", strconv.Itoa(pid), "cmdline")) // the process may have exited
		program, _, _ := strings.Cut(string(command), "\x00")
		for _, pattern := range sources["postgres"].patterns {
			if version, found := versionInPath("/"+pattern, program); found {
				versions[pid] = version
			}
		}
	}
	return versions
}

func versionInPath(pattern, path string) (version string, found bool) {
	prefix, suffix, _ := strings.Cut(pattern, "*")
	version = strings.TrimSuffix(strings.TrimPrefix(path, prefix), suffix)
	return version, wholeVersion.MatchString(version)
}

func (h Host) inPaths(patterns []string) (versions []string) {
	for _, pattern := range patterns {
		pattern = filepath.Join(h.Root, pattern)
		paths, _ := filepath.Glob(pattern) // the patterns are valid
		for _, path := range paths {
			if version, found := versionInPath(pattern, path); found {
				versions = append(versions, version)
			}
		}
	}
	slices.Sort(versions)
	return slices.Compact(versions)
}

// ask returns the version that a program prints. If the program fails, its version stays unknown.
func ask(ctx context.Context, program, flag string) []string {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	command := exec.CommandContext(ctx, program, flag)
	command.Env = []string{}
	command.WaitDelay = askTimeout

	output, err := command.CombinedOutput()
	version := printedVersion.FindString(strings.ReplaceAll(string(output), program, ""))
	if err != nil || version == "" {
		return nil
	}
	return []string{version}
}
