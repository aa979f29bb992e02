// Package shell decides which shell runs the sh scripts of a container. It parses the scripts and never executes them.
package shell

import (
	"path"
	"regexp"
	"slices"
	"strings"

	"supd/supervisor/spec"
)

// Needs describes what a member's scripts require of sh.
type Needs struct {
	// Bash means that a script uses a feature that dash lacks.
	Bash bool
	// Dash means that a script does something that bash rejects, such as assigning to UID.
	Dash bool
	// MaybeBash means that a script cannot be inspected, or that it is valid in dash but was probably written for bash.
	MaybeBash bool
	// Unread means that a command may run a script that was not found, such as one on standard input.
	Unread bool
}

// Shell is a program that can serve as sh.
type Shell string

// The shells that Choose selects from. Their names are stored, so they never change.
const (
	Dash Shell = spec.ShellDash
	Bash Shell = spec.ShellBash
	// UnreservedBash is bash with UID, EUID and GROUPS as ordinary variables.
	UnreservedBash Shell = "unreserved bash"
)

// Choose returns the shell for a container with the given image that has never run.
func (n Needs) Choose(image string) Shell {
	switch {
	case n.Bash && n.Dash:
		return UnreservedBash
	case n.Dash:
		return Dash
	case n.Bash || n.MaybeBash || !hasDash(image):
		return Bash
	default:
		return Dash
	}
}

// Revise returns the shell for a container that has run with last, and whose scripts may have changed. It never returns
// from bash to dash, because no inspection can prove that a script gives the same results there.
func (n Needs) Revise(last Shell) Shell {
	wantsBash := n.Bash || (n.MaybeBash && !n.Dash)
	switch {
	case last == Dash && !wantsBash:
		return Dash
	case last == UnreservedBash || n.Dash:
		return UnreservedBash
	default:
		return Bash
	}
}

// ChooseForSession returns the shell for a user's command with these needs, in a container whose own scripts get member.
func (n Needs) ChooseForSession(member Shell) Shell {
	mayNeedBash := (n.MaybeBash || n.Unread) && !n.Dash
	switch {
	case member == Dash && (n.Bash || mayNeedBash):
		return UnreservedBash
	case member == Bash && n.Dash:
		return UnreservedBash
	default:
		return member
	}
}

var (
	otherBase  = regexp.MustCompile(`alpine|busybox|oracle|\bubi\d*\b`)
	debianBase = regexp.MustCompile(
		`\b(debian|ubuntu|bitnami(legacy)?|slim|jessie|stretch|buster|bullseye|bookworm|trixie|forky|xenial|bionic|focal|jammy|noble)\d*\b`)
	// debianImages are based on Debian or Ubuntu unless their tag names another base.
	debianImages = strings.Fields(`buildpack-deps cassandra couchdb eclipse-temurin elixir erlang gcc golang haproxy httpd influxdb
		kubernetes-zookeeper mariadb memcached mongo neo4j nginx node perl pgvector php postgis postgres python rabbitmq redis ruby rust solr
		tomcat valkey wordpress zookeeper`)
)

// hasDash reports whether the name of an image shows that its sh is dash.
func hasDash(image string) bool {
	if otherBase.MatchString(image) {
		return false
	}
	return debianBase.MatchString(image) || slices.Contains(debianImages, path.Base(spec.Repository(image)))
}
