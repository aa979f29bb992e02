// Package launch starts a child process from an Exec, which describes the program, its user, its limits and its
// private mount namespace. It also reaps its children, and restores mounts that a mount namespace loses when the host
// changes.
//
// A Launcher uses the first of three methods that supports everything in the Exec:
//
//	direct    the keeper forks and execs the program
//	thread    the same, from a thread that has its own namespaces, umask, priority and capabilities, and that is
//	          reset or discarded afterwards
//	stage     the keeper forks its own binary, which applies per-process settings (rlimits, and the cgroup if the
//	          kernel cannot fork into one) and then execs the program. A program in an image always uses this method
package launch
