package client

import (
	"errors"
	"io/fs"
	"os"
	"os/user"
	"strconv"
	"syscall"
)

// dialAdvice returns a sentence that suggests how to fix a failed connection.
func dialAdvice(addr string, cause error) string {
	_, socket, err := parseAddr(addr)
	if err != nil || socket == "" || !errors.Is(cause, fs.ErrPermission) {
		return "Check that the daemon is running"
	}
	if group := groupOf(socket); group != "" {
		return "Only root and group " + group + " can use the socket. Use sudo, or join the group (sudo usermod -aG " + group + " USER) and log in again"
	}
	return "Only root and the daemon's user can use the socket. Use sudo, or set socket_group in the supd configuration"
}

// groupOf returns the group of a file, or "" if the group is root or cannot be determined.
func groupOf(path string) string {
	info, err := os.Stat(path)
	if err != nil {
		return ""
	}
	st, ok := info.Sys().(*syscall.Stat_t)
	if !ok || st.Gid == 0 {
		return ""
	}
	id := strconv.Itoa(int(st.Gid))
	if g, err := user.LookupGroupId(id); err == nil {
		return g.Name
	}
	return id
}
