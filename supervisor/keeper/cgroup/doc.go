// Package cgroup creates, limits, kills and removes cgroups (v2), which it identifies by directory.
//
// A cgroup contains a process and all its descendants, so it shows whether any of them remain and can kill them all
// atomically.
package cgroup
