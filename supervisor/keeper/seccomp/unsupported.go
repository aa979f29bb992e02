//go:build !amd64 && !arm64

package seccomp

import "errors"

// Install fails, because there is no list of calls for this architecture.
func Install() error {
	return errors.New("the system call filter requires amd64 or arm64. Remove the seccomp field, or use another node")
}
