package hostcheck

import (
	"io/fs"
	"slices"
)

// hasRsync searches the directories that systemd puts in a service's PATH.
func hasRsync(root fs.FS) bool {
	return slices.ContainsFunc([]string{"usr/local/sbin", "usr/local/bin", "usr/sbin", "usr/bin", "sbin", "bin"}, func(dir string) bool {
		return exists(root, dir+"/rsync")
	})
}

func (h Host) judgeRsync() []Finding {
	if h.rsync {
		return []Finding{found(Rsync, OK, "rsync is installed.")}
	}
	fix := "dnf install rsync"
	if h.debian {
		fix = "apt-get install rsync"
	}
	return []Finding{found(Rsync, Warning, "rsync is not installed, so members with volumes cannot move to or from this host.").fixedBy(fix)}
}
