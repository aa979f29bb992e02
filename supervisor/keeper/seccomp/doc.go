// Package seccomp installs the members' system call filter. The filter allows a subset of what the default profiles of
// Docker and containerd allow. Unlike them it also blocks ptrace, because a member may see unfiltered processes of its user.
//
// Nothing is computed until Install is called, so programs without the filter start no slower.
package seccomp
