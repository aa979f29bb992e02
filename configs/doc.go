// Package configs reads, validates and edits the daemon's configuration. Its directory also holds the files that ship
// with the programs: the manual, examples, systemd units and package scripts.
package configs
