// Package keeper defines the protocol and the client of the keeper, the parent process of all member processes on a
// host.
//
// The server is in package engine. Both build on launch (which turns an Exec into a child process), cgroup, memberlog
// and proc.
package keeper
