package redis

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	redigo "github.com/gomodule/redigo/redis"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/boottime"
	"supd/supervisor/sys/retry"
	"supd/supervisor/sys/stoptime"
)

// A primary that stops pauses writes, waits until its replicas have acknowledged everything, syncs its append-only file, and saves a
// snapshot. No member accepts writes meanwhile. This file shortens that time, but leaves the wait and the sync to the server, so a
// failure here loses no write.

// A replica is asked for an acknowledgement once in each promptPeriod, until the manager exits with the server or promptSpan has passed.
const promptPeriod, promptSpan = 10 * time.Millisecond, 30 * time.Second

// checkpoint precedes the stop of a primary.
func (m *member) checkpoint(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 3*quickLimit) // a hung server must not delay its own stop
	defer cancel()

	seen, err := m.needInfo(ctx)
	if err != nil {
		return err
	}
	replicas := countReplicas(seen, m.Replicas, 0)
	if replicas.streaming == 0 { // the only member of a set may lose its failover block next, and then load the snapshot
		return nil
	}

	current, err := m.readSettings(ctx)
	if err != nil {
		return err
	}
	isOutdated := manager.Exists(m.logPath(outdatedMark)) || manager.Exists(m.logPath(firstRewrite))
	if !isOutdated && maySkipSnapshot(seen, current) {
		if err := m.configure(ctx, shutdownMode, "nosave force"); err != nil {
			return err
		}
	}
	if err := m.configure(ctx, "hz", "100"); err != nil { // the server looks for the acknowledgements only this often
		return err
	}

	for _, ip := range m.Replicas.IPs {
		if !slices.Contains(replicas.missing, ip) {
			m.Tolerate(m.promptReplica(ctx, ip), "cannot ask the replica at "+ip+" for acknowledgements, so the stop may take a second longer")
		}
	}
	return nil
}

func (m *member) awaitsStop() bool { return boottime.Now() < m.server.StopBy }

// endWrites closes the gate for the server's stop. Writes would otherwise continue between the final status and the stop signal.
// A primary whose writes need no replica has no successor, so it keeps its gate open.
func (m *member) endWrites(ctx context.Context) error {
	required, err := m.requiredReplicas()
	if err != nil || required == 0 {
		return err
	}
	m.server.StopBy = boottime.Now() + stoptime.FinalStretch // the gate opens again if supd fails before it sends the signal
	return m.configure(ctx, minReplicas, fmt.Sprint(gateSetting(required, false)), "min-replicas-max-lag", fmt.Sprint(silence))
}

// promptReplica makes a replica report its offset to the primary frequently, also after the command has returned. The primary asks only
// once, and the answer omits the bytes of that request, so the primary would wait up to a second for the next periodic report.
func (m *member) promptReplica(ctx context.Context, ip string) error {
	address := memberAddress{ip: ip, port: m.Env.Get("SUP_PORT_REDIS")}
	if m.OffersTLS() {
		address.tlsPort = cmp.Or(m.Env.Get("SUP_PORT_REDIS_TLS"), address.port)
		address.port = address.tlsPort
	}
	conn, err := m.dialMember(ctx, address)
	if err != nil {
		return err
	}

	// With I/O threads, another thread may own the replica's connection to the primary.
	threads, err := redigo.StringMap(redigo.DoContext(conn, ctx, m.named("CONFIG")[0], "GET", "io-threads"))
	if err != nil || threads["io-threads"] != "1" {
		return cmp.Or(err, conn.Close())
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), promptSpan)
	context.AfterFunc(ctx, func() { conn.Close() })
	go func() {
		defer cancel()
		for retry.Pause(ctx, promptPeriod) {
			if cmp.Or(conn.Send("REPLCONF", "GETACK", "*"), conn.Flush()) != nil { // this command has no reply
				return // the replica has stopped, which its own node reports
			}
		}
	}()
	return nil
}
