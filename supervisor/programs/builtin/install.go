package builtin

import (
	"io/fs"
	"strings"
)

// Installer is the command with which a host installs packages. The zero value stands for Apt.
type Installer string

// The installers that supd's advice knows.
const (
	Apt Installer = "apt-get"
	DNF Installer = "dnf"
)

// rpmNames maps Debian's packages to those of Red Hat's distributions, where the names differ.
var rpmNames = map[string]string{
	"postgresql": "postgresql-server", "redis-server": "redis", "valkey-server": "valkey", "etcd-server": "etcd", "etcd-client": "",
	"nginx-light": "nginx", "iputils-ping": "iputils", "netcat-openbsd": "nmap-ncat", "ncat": "nmap-ncat", "bind9-dnsutils": "bind-utils",
	"gettext-base": "gettext",
}

// InstallerOf returns the installer of the host with this root file system.
func InstallerOf(root fs.FS) Installer {
	_, aptErr := fs.Stat(root, "usr/bin/apt-get")
	_, dnfErr := fs.Stat(root, "usr/bin/dnf")
	if aptErr != nil && dnfErr == nil {
		return DNF
	}
	return Apt
}

// Command returns the command that installs packages, given their names in Debian, separated by spaces.
func (i Installer) Command(packages string) string {
	if i != DNF {
		return "apt-get install " + packages
	}

	words := []string{"dnf", "install"}
	for name := range strings.FieldsSeq(packages) {
		if rpm, differs := rpmNames[name]; differs {
			name = rpm
		}
		if name != "" {
			words = append(words, name)
		}
	}
	return strings.Join(words, " ")
}
