package mariadb

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/procnet"
	"supd/supervisor/sys/xslices"
)

// The commands and states in the process list, which the server does not translate.
const (
	dumpCommand   = "Binlog Dump"
	awaitsReplica = "Waiting for semi-sync ACK"
	awaitsLock    = "Waiting for backup lock"
	awaitsSpace   = "Waiting for someone to free space"
)

// After these times, a commit that waits for a replica closes the gate, may have lost its acknowledgement, and blocks the primary.
// Each is shorter than a whole number of seconds, so that it ends with a check.
const (
	stalledAfter = 900 * time.Millisecond
	releaseAfter = 1900 * time.Millisecond
	blockedAfter = 4900 * time.Millisecond
)

// deadlockAfter is longer than the scripts and the manager wait for any lock that they can do without.
const deadlockAfter = 20 * time.Second

// dump is a connection through which a client replicates.
type dump struct {
	id, host string
	port     int64
	// isAdmitted means that the client has the account of a member that may acknowledge commits.
	isAdmitted bool
}

// sessions describes the sessions of a primary.
type sessions struct {
	dumps []dump
	// waitingCommit is the query ID of the commit that waits for a replica, or "". Later commits queue behind that one.
	waitingCommit           string
	awaitsLock, awaitsSpace bool
	// copyIsBlocked means that a session for a copy has been waiting for deadlockAfter.
	copyIsBlocked bool
}

// isBlockedCopy takes a row of the process list. The server has no state for some waits, such as that for the lock of a GRANT. Any long
// statement of the account that receives copies therefore counts, unless it is sending rows.
func isBlockedCopy(session row) bool {
	state := session["state"]
	if time.Duration(session.number("time"))*time.Second < deadlockAfter || session["command"] != "Query" {
		return false
	}
	if session["user"] == adminAccount { // it runs mariadb-backup, but also statements that wait for a replica on purpose
		return strings.HasSuffix(state, " lock") || strings.HasSuffix(state, " flush")
	}
	return session["user"] == manager.Account && state != "Sending data" && state != "Writing to net"
}

func parseSessions(rows []row, admitted []string) (s sessions) {
	for _, session := range rows {
		s.copyIsBlocked = s.copyIsBlocked || isBlockedCopy(session)

		switch state := session["state"]; {
		case session["command"] == dumpCommand:
			d := dump{id: session["id"], host: session["host"], isAdmitted: slices.Contains(admitted, session["user"])}
			if host, port, hasPort := strings.CutLast(d.host, ":"); hasPort {
				d.host, d.port = host, number(port)
			}
			s.dumps = append(s.dumps, d)
		case strings.HasPrefix(state, awaitsReplica):
			if s.waitingCommit == "" || session.number("query_id") < number(s.waitingCommit) {
				s.waitingCommit = session["query_id"]
			}
		case state == awaitsLock:
			s.awaitsLock = s.awaitsLock || (session["user"] != adminAccount && session["user"] != archiveAccount) // a backup waits for tables too
		case state == awaitsSpace:
			s.awaitsSpace = s.awaitsSpace || !session.is("is_select")
		}
	}

	slices.SortFunc(s.dumps, func(a, b dump) int { return cmp.Compare(number(a.id), number(b.id)) })
	return s
}

// dumpLinks describes the TCP connections of the clients that stream with the members' accounts.
type dumpLinks struct {
	// answering counts those of the connected clients that TCP reaches without much delay.
	connected, answering int
	// dead has the IDs of the sessions to which TCP keeps retransmitting.
	dead []string
}

// retransmissions finds the connection in the text of /proc/net/tcp. A server that resolves names shows only the client's port.
// The server's own IP decides between several matches, because other servers of the host can have the same port.
// server is the local address of the match, or zero without one.
func (d dump) retransmissions(sockets, ip string, port int64) (retries uint64, server netip.Addr) {
	const established = "01"
	clientPort := fmt.Sprintf(":%04X", d.port)
	clientIP, nameErr := netip.ParseAddr(d.host)

	for line := range strings.Lines(sockets) {
		if !strings.Contains(line, clientPort) {
			continue
		}
		fields := strings.Fields(line) // number, local and remote address, state, queues, timer, retransmissions
		if len(fields) < 7 || fields[3] != established {
			continue
		}

		local, remote := procnet.ParseAddress(fields[1]), procnet.ParseAddress(fields[2])
		isClient := int64(remote.Port()) == d.port && (nameErr != nil || remote.Addr() == clientIP.Unmap().WithZone(""))
		isServer := int64(local.Port()) == port && (!server.IsValid() || local.Addr().String() == ip)
		if count, err := strconv.ParseUint(fields[6], 16, 32); err == nil && isClient && isServer {
			retries, server = count, local.Addr()
		}
	}
	return retries, server
}

// hasAllSockets reports whether each connection has a match at the server's own IP, so that another table cannot have a better one.
func hasAllSockets(dumps []dump, sockets, ip string, port int64) bool {
	return !slices.ContainsFunc(dumps, func(client dump) bool {
		_, server := client.retransmissions(sockets, ip, port)
		return server.String() != ip
	})
}

// classifyDumps takes the text of /proc/net/tcp, and the server's address.
func classifyDumps(dumps []dump, sockets, ip string, port int64) (links dumpLinks) {
	const answeringRetries, connectedRetries = 1, 3
	for _, client := range dumps {
		switch retries, server := client.retransmissions(sockets, ip, port); {
		case !server.IsValid() || !client.isAdmitted:
		case retries > connectedRetries:
			links.dead = append(links.dead, client.id)
		case retries > answeringRetries:
			links.connected++
		default:
			links.connected++
			links.answering++
		}
	}
	return links
}

// replicaCount describes the clients that stream with the members' accounts.
type replicaCount struct {
	// streaming counts the members that stream, and registered those that have announced their addresses.
	streaming, registered int
	// surplus counts the other clients.
	surplus   int
	answering int
}

// countMembers takes the result of SHOW SLAVE HOSTS.
func countMembers(links dumpLinks, hosts []row, members manager.Replicas) replicaCount {
	registered := links.connected
	if members.Known {
		registered = xslices.Count(members.IPs, func(ip string) bool {
			return slices.ContainsFunc(hosts, func(host row) bool { return host["Host"] == ip })
		})
	}

	streaming := min(links.connected, registered)
	return replicaCount{streaming: streaming, registered: registered, surplus: links.connected - streaming, answering: links.answering}
}

// answer reports whether at least one of the clients that answer must be a member.
func (c replicaCount) answer() bool { return c.streaming > 0 && c.answering > c.surplus }

// mayAcknowledge returns how many semi-synchronous clients the members explain, given the connections with their account.
func (c replicaCount) mayAcknowledge(connections int64) int64 {
	if withoutSurplus := connections - int64(c.surplus); withoutSurplus >= int64(c.registered) {
		return withoutSurplus
	}
	return connections
}

// suspects returns the IDs and the hosts of the connections that may belong to clients outside the set. It names a member's address
// only if there is no other.
func suspects(dumps []dump, count replicaCount, members manager.Replicas) (ids string, hosts []string) {
	dumps = xslices.Filter(dumps, func(d dump) bool { return !d.isAdmitted || count.surplus > 0 })
	ids = strings.Join(xslices.Map(dumps, func(d dump) string { return d.id }), ",")

	hosts = xslices.Map(dumps, func(d dump) string { return d.host })
	if foreign := xslices.Filter(hosts, func(host string) bool { return !slices.Contains(members.IPs, host) }); len(foreign) > 0 {
		return ids, foreign
	}
	return ids, hosts
}

// hasAppliedQuery returns a query for whether a replica acknowledges commits, and has applied exactly these transactions.
func hasAppliedQuery(gtids string) string {
	condition := "@@" + acknowledges
	for id := range strings.FieldsFuncSeq(gtids, func(r rune) bool { return r == ',' }) {
		condition += " AND FIND_IN_SET(" + literal(id) + ", @@gtid_slave_pos)"
	}
	return "SELECT " + condition + " AS has_all"
}

// reservedConnections is the room for the sessions that copy a full primary, and for an administrator.
const reservedConnections = 16

// reserveGuard precedes the user's init_connect, and keeps ordinary accounts out of the last connections. The server skips it for
// supd's accounts, as it does closedGate.
var reserveGuard = fmt.Sprintf("IF (SELECT variable_value + %d FROM information_schema.GLOBAL_STATUS WHERE variable_name = 'THREADS_CONNECTED')"+
	" > @@global.max_connections THEN SIGNAL SQLSTATE '08004' SET MESSAGE_TEXT = 'Too many connections'; END IF;", reservedConnections)

// connectionLimit is the limit of a server, which admits one administrator beyond max_connections.
type connectionLimit struct {
	allowed int64
	// original is the user's max_connections while supd has raised it, and otherwise 0.
	original int64
	// hasReserve means that reserveGuard is in effect.
	hasReserve bool
}

// crowding describes the connections of a server.
type crowding struct {
	connectionLimit
	connected int64
	// needsReplica means that a member may have to connect to or copy the primary.
	needsReplica bool
	// supdIsLast means that one of supd's permanent sessions has the administrator's place.
	supdIsLast bool
}

// limit returns the limit that the server should have. A pool, or clients whose commits wait, may never release their connections, and
// further clients would take any new ones, so the room for a replica is reserved. It grows only if privileged clients fill it.
// The user's value returns only when the sessions fit, because the administrator would be locked out otherwise.
func (c crowding) limit() connectionLimit {
	const most = 64
	own := cmp.Or(c.original, c.allowed)
	mayRise := c.connected > c.allowed && c.allowed < own+most

	switch {
	case c.hasReserve && c.original == 0: // the user has chosen a new value
		return connectionLimit{allowed: c.allowed}
	case c.needsReplica && !c.hasReserve && c.connected >= c.allowed, c.needsReplica && mayRise:
		return connectionLimit{allowed: c.connected + reservedConnections, original: own, hasReserve: true}
	case c.connected < own:
		return connectionLimit{allowed: own}
	case c.needsReplica:
		return c.connectionLimit
	case c.hasReserve, mayRise && c.supdIsLast:
		return connectionLimit{allowed: c.connected, original: own}
	}
	return c.connectionLimit
}

// statement returns the SQL that puts the limit into effect.
func (l connectionLimit) statement() string {
	guard := ""
	if l.hasReserve {
		guard = reserveGuard
	}
	return fmt.Sprintf("SET GLOBAL init_connect = CONCAT(%s, REPLACE(IFNULL(@@global.init_connect, ''), %s, '')), GLOBAL max_connections = %d",
		literal(guard), literal(reserveGuard), l.allowed)
}

// isFull reports whether the server refuses the new sessions of applications. It takes the result of variablesQuery.
func isFull(variables row) bool {
	allowed := variables.number("max_connections")
	if variables.is("has_reserve") {
		allowed -= reservedConnections
	}
	return variables.number("threads_connected") >= allowed
}

// hasTimedOut reports whether commits have stopped waiting for a replica although they should.
func hasTimedOut(variables row) bool {
	return variables.is(waitsForAcknowledgement) && variables["rpl_semi_sync_master_status"] == "OFF"
}

func refusesWrites(variables row) bool {
	return isOn(variables["read_only"]) || isOn(variables["tx_read_only"])
}

// primaryFacts decide the report of a primary.
type primaryFacts struct {
	position int64
	replicas int
	// waits means that commits wait for a replica.
	waits bool
	// readOnly means that a user has made the server read-only, and gateIsReadOnly that supd has.
	readOnly, gateIsReadOnly bool
	diskFull, locked         bool
}

func (f primaryFacts) report() (report manager.Report) {
	report.Add("position", f.position)
	report.Add("replicas", f.replicas)

	switch {
	case f.readOnly:
		report.Add("blocked", "read-only")
	case f.diskFull:
		report.Add("blocked", "disk")
	case f.waits && (f.replicas == 0 || f.gateIsReadOnly):
		report.Add("blocked", "replicas")
	case f.locked:
		report.Add("blocked", "lock")
	}
	return report
}
