package mariadb

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"

	"supd/supervisor/sys/boottime"
)

// STOP SLAVE tries for a second to reach the primary, and since 11.4 it first waits for the IO thread's own attempt to connect.
// An election would wait for both. A replica that has lost its primary therefore parks its link before the election begins: the manager
// stops the IO thread, and starts it again when the primary's port accepts a connection. The SQL thread keeps the relay log meanwhile.

const (
	// quietAfter is two missed heartbeats. The IO thread begins to reconnect after five.
	quietAfter = 1900 * time.Millisecond
	// knockLimit is short, because an order waits for the status command.
	knockLimit = 200 * time.Millisecond
	// parkLimit returns the link to the server, in case the network is slower than knockLimit.
	parkLimit = time.Minute
)

// parkLink stops the IO thread if the primary is gone, and STOP SLAVE would not have to wait for an attempt to connect.
func (m *member) parkLink(ctx context.Context, l link) error {
	isQuiet := l.isStreaming() && len(m.SilentPeers()) > 0 && boottime.Now()-m.silence.Since >= quietAfter
	isRetrying := l["Slave_IO_Running"] == "Connecting" && row(l).number("Last_IO_Errno") == cannotConnect
	if !m.IsResident() || (!isQuiet && !isRetrying) { // without the manager, nothing would start the thread while supd is down
		return nil
	}

	err := knock(ctx, l)
	if isGone := (isQuiet && err != nil) || errors.Is(err, syscall.ECONNREFUSED); !isGone {
		return nil
	}
	m.server.ParkedAt = boottime.Now()
	m.TrySave()
	return m.run(ctx, "STOP SLAVE IO_THREAD")
}

// unparkLink starts a parked link whose primary is back, and reports whether the link was parked.
func (m *member) unparkLink(ctx context.Context, l link) (bool, error) {
	if m.server.ParkedAt == 0 || !l.ioStopped() || l.sqlStopped() {
		m.server.ParkedAt = 0
		return false, nil
	}
	if boottime.Now()-m.server.ParkedAt < parkLimit && knock(ctx, l) != nil {
		return true, nil
	}
	m.server.ParkedAt = 0
	return true, m.startThreads(ctx, ioThread)
}

// knock fails unless the primary's port accepts a connection.
func knock(ctx context.Context, l link) error {
	conn, err := (&net.Dialer{Timeout: knockLimit}).DialContext(ctx, "tcp", net.JoinHostPort(l["Master_Host"], l["Master_Port"]))
	if err != nil {
		return err
	}
	return conn.Close()
}
