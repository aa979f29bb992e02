// Package proc finds, watches and signals the host's processes through /proc and pidfds.
//
// PIDs are reused, so a process is identified by a Stat: PID and start time together are unique within a boot.
package proc
