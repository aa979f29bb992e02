package system

import (
	"context"
	"fmt"
	"net"

	"supd/supervisor/test/labtest"
)

// dialIn connects to addr, an IP address and a port, from the network namespace of a process.
func dialIn(ctx context.Context, pid int, addr string) (c net.Conn, err error) {
	err = labtest.InNetwork(fmt.Sprintf("/proc/%d/ns/net", pid), func() error {
		c, err = new(net.Dialer).DialContext(ctx, "tcp", addr)
		return err
	})
	return c, err
}
