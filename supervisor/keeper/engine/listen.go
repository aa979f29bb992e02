package engine

import (
	"fmt"
	"net"
	"os"

	"golang.org/x/sys/unix"

	"supd/supervisor/sys/unixsock"
)

// listenSocket recreates the socket, accessible only to the keeper's user. The caller holds the directory's lock, so an
// existing socket belongs to a dead keeper.
func listenSocket(path string) (*net.UnixListener, error) {
	if err := os.Remove(path); err != nil && !os.IsNotExist(err) {
		return nil, err
	}
	short, done, err := unixsock.ShortPath(path)
	if err != nil {
		return nil, err
	}
	defer done()
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: short, Net: "unix"})
	if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(false) // its path may lead through a descriptor that is closed by then
	if err := os.Chmod(path, modePrivate); err != nil {
		l.Close()
		return nil, err
	}
	return l, nil
}

// peerAllowed refuses everyone but root and the keeper's own user.
func peerAllowed(c *net.UnixConn) error {
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	var cred *unix.Ucred
	var cerr error
	if err := raw.Control(func(fd uintptr) {
		cred, cerr = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
	}); err != nil {
		return err
	}
	if cerr != nil {
		return cerr
	}
	if cred.Uid != 0 && int(cred.Uid) != os.Geteuid() {
		return fmt.Errorf("user %d is not allowed to connect to the keeper", cred.Uid)
	}
	return nil
}
