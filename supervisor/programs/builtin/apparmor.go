package builtin

import (
	"path"
	"slices"

	"supd/supervisor/spec"
)

// PermittedDir is a directory in which the AppArmor profile of Debian and Ubuntu lets MariaDB read, write and lock files. A
// profile judges a file by its path, so the node mounts supd's directories there too. The mounts are no part of a revision.
const PermittedDir = "/var/lib/mariadb/.supd"

// NeedsPermittedDir reports whether a process or init step has MariaDB's scripts, which may be a user's copy under another name.
func NeedsPermittedDir(e spec.Exec) bool {
	return UsesDBManager(e) && slices.ContainsFunc(e.Env, func(v spec.EnvVar) bool { return v.Name == "MYSQL_UNIX_PORT" })
}

// HasServerFiles reports whether the scripts keep files for a server at a mount point.
func HasServerFiles(target string) bool { return target == runDir || target == spec.ArchiveTestDir }

// PermittedPath returns the second mount point of a directory, as for_server in mariadb.sh does.
func PermittedPath(dir string) string { return path.Join(PermittedDir, path.Base(dir)) }
