package redis

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"supd/supervisor/programs/dbmanager/manager"
)

// silence is the number of seconds after which a streaming peer counts as unreachable.
const silence = 5

// describeRole returns the first words of the report. playsRole is true if the server has loaded its data, and is what supd has ordered.
func describeRole(seen info, ordered manager.Role) (report manager.Report, playsRole bool) {
	isPrimary := seen["role"] == "master"
	report = manager.Report{"role=replica"}
	if isPrimary {
		report = manager.Report{"role=primary"}
	}
	withoutPeers := "streaming=false"
	if ordered == manager.Primary {
		withoutPeers = "replicas=0"
	}

	switch {
	case seen.isLoading():
		return append(report, withoutPeers, "syncing=loading", "progress="+seen.loadProgress().String()), false
	case ordered == manager.Primary && !isPrimary:
		return append(report, withoutPeers, "blocked=read-only"), false
	case ordered != manager.Primary && isPrimary:
		return append(report, withoutPeers, "broken=promoted"), false
	}
	return report, true
}

// replicaCount describes the replicas of a primary.
type replicaCount struct {
	// streaming is the number of members that stream and answer, and leastLag the seconds since the last answer of one.
	streaming int
	leastLag  int64
	outsiders []string
	// missing has the addresses of the other members.
	missing []string
}

// countReplicas tells members from other replicas by the address that each announces. Any other replica satisfies WAIT and
// min-replicas-to-write too, unless it has never acknowledged an offset, as with a backup.
func countReplicas(seen info, members manager.Replicas, required int64) replicaCount {
	count := replicaCount{leastLag: silence}
	unseen := slices.Clone(members.IPs)

	for n := range seen.number("connected_slaves") {
		replica := parseReplica(seen["slave"+strconv.FormatInt(n, 10)])
		ip, lag := replica["ip"], replica.number("lag")
		isMember := !members.Known || slices.Contains(members.IPs, ip)
		if replica["state"] != "online" || (isMember && lag > silence) {
			continue
		}

		switch i := slices.Index(unseen, ip); {
		case i >= 0:
			unseen = slices.Delete(unseen, i, i+1)
			fallthrough
		case !members.Known:
			count.streaming++
			count.leastLag = min(count.leastLag, lag)
		case replica.number("offset") > 0 && required > 0:
			count.outsiders = append(count.outsiders, ip)
		}
	}
	count.missing = unseen
	return count
}

// parseReplica takes the value of a field such as slave0.
func parseReplica(text string) info {
	fields := info{}
	for pair := range strings.SplitSeq(text, ",") {
		name, value, _ := strings.Cut(pair, "=")
		fields[name] = value
	}
	return fields
}

// keepUp gives the members less time than usual while another replica could answer for them. A replica answers once a second.
func (c replicaCount) keepUp() bool {
	const lagBesideOutsider = 2
	return c.streaming > 0 && (len(c.outsiders) == 0 || c.leastLag <= lagBesideOutsider)
}

// gateSurcharge is what a closed gate adds to min-replicas-to-write, so that a user's higher value returns when the gate opens.
const gateSurcharge = 1_000_000

func gateSetting(current int64, open bool) int64 {
	if open {
		return current % gateSurcharge
	}
	return current%gateSurcharge + gateSurcharge
}

// whyBlocked returns the reason why a primary refuses writes, or "".
func whyBlocked(seen info, current settings) string {
	stopsAfterFailedSave := current["save"] != "" && current["stop-writes-on-bgsave-error"] == "yes"
	_, countsReplicas := seen["min_slaves_good_slaves"]

	switch {
	case seen.lastWriteFailed(), stopsAfterFailedSave && seen["rdb_last_bgsave_status"] != "ok":
		return "persistence"
	case isOutOfMemory(seen, current):
		return "memory"
	case countsReplicas && seen.number("min_slaves_good_slaves") < current.minReplicas():
		return "replicas"
	}
	return ""
}

// isOutOfMemory reports whether the server is above maxmemory, and has no keys that it may evict.
func isOutOfMemory(seen info, current settings) bool {
	milliseconds := seen.number("current_eviction_exceeded_time")
	switch policy := current["maxmemory-policy"]; {
	case current["maxmemory"] == "0": // without a limit, the server never resets that time
		return false
	case policy == "noeviction":
		return milliseconds > 0
	default:
		return strings.HasPrefix(policy, "volatile-") && milliseconds > silence*1000
	}
}

// primaryRepairs leaves the settings of a primary alone if it needs no replica anyway.
func primaryRepairs(current settings, required int64, appendfsync string) []setting {
	if required == 0 {
		return nil
	}
	repairs := current.differing(setting{"min-replicas-max-lag", strconv.Itoa(silence)}, setting{"repl-ping-replica-period", "1"})
	return append(repairs, current.appendfsyncRepair(appendfsync)...)
}

// ignoreMaxmemory leaves evictions to the primary. A replica's position would not show the keys that it has evicted itself.
const ignoreMaxmemory = "replica-ignore-maxmemory"

func replicaRepairs(current settings, user, password, appendfsync string) []setting {
	repairs := current.differing(setting{"replica-read-only", "yes"}, setting{ignoreMaxmemory, "yes"}, setting{"masteruser", user}, setting{"masterauth", password})
	return append(repairs, current.appendfsyncRepair(appendfsync)...)
}

// replicaTimeout lets a replica notice a failed primary quickly, except during a copy, which would have to begin again.
func replicaTimeout(seen info, copyTimeout string) string {
	if seen.isCopying() || seen.isLoading() {
		return copyTimeout
	}
	return strconv.Itoa(silence)
}

const backlogSize = "repl-backlog-size"

// defaultBacklog returns the size that the server chooses itself.
func (i info) defaultBacklog() int64 {
	if major, _, _ := strings.Cut(i["valkey_version"], "."); number(major) >= 8 {
		return 10 << 20
	}
	return 1 << 20
}

// wantedBacklog returns a size with which a replica can continue after a short interruption, or 0 to keep the current one. own is
// supd's last choice. The backlog counts toward maxmemory, so it gets only a small share of that.
func wantedBacklog(seen info, current settings, own, memory int64) int64 {
	const most, share = 64 << 20, 32
	serverDefault := seen.defaultBacklog()
	if limit := number(current["maxmemory"]); limit > 0 {
		memory = min(memory, limit)
	}

	size, wanted := number(current[backlogSize]), max(serverDefault, min(memory/share, most))
	if isUsersChoice := size != serverDefault && size != own; isUsersChoice || size == wanted {
		return 0
	}
	return wanted
}

const shutdownMode = "shutdown-on-sigterm"

// maySkipSnapshot is true if the append-only file has the data, unless the user has chosen how the server stops.
func maySkipSnapshot(seen info, current settings) bool {
	isUsersChoice := current[shutdownMode] != "force" // see tolerate_failed_snapshots in the scripts
	return !isUsersChoice && seen.appends() && !seen.lastWriteFailed()
}

func describeCopy(seen info) manager.Report {
	progress := manager.Progress{Done: seen.number("master_sync_read_bytes"), Total: seen.number("master_sync_total_bytes")}
	return manager.Report{"streaming=false", "syncing=copying", "progress=" + progress.String()}
}

// describeUnsavedReplica has no position, so such a replica neither protects the primary nor wins an election.
func describeUnsavedReplica(rewritten int64) manager.Report {
	return manager.Report{"streaming=false", "durable=false", "syncing=saving", "progress=" + strconv.FormatInt(rewritten, 10)}
}

func describeSavedReplica(seen info) (report manager.Report) {
	report.Add("position", seen["master_repl_offset"])
	report.Add("received", receivedOffset(seen))
	report.Add("history", seen["master_replid"])
	if seen.number("unexpected_error_replies") > 0 { // its offset also counts the commands that it has rejected
		return append(report, "streaming=false", "broken=rejected-command")
	}
	report.Add("streaming", seen.isStreaming())
	return report
}

// receivedOffset is 0 for a server that has not completed a synchronization since its start. REPLICAOF NO ONE also resets
// the time of the last link, but leaves a second replication ID.
func receivedOffset(seen info) string {
	if seen["master_link_down_since_seconds"] == "-1" && seen["second_repl_offset"] == "-1" {
		return "0"
	}
	return seen["master_repl_offset"]
}

func usersNotice(users, known []string) string {
	if slices.ContainsFunc(users, func(user string) bool { return !slices.Contains(known, user) && !manager.IsOwnAccount(user) }) {
		return "acl"
	}
	return ""
}

// memberAddress has no tlsPort if the member runs without TLS. Redis cannot negotiate TLS, and the primary may run an older revision.
type memberAddress struct{ ip, port, tlsPort string }

// followDirectives returns the directives of a replica.
func followDirectives(primary memberAddress, offersTLS, requiresTLS bool) ([]string, error) {
	plain := "replicaof " + primary.ip + " " + primary.port
	switch {
	case !offersTLS:
		return []string{plain}, nil
	case primary.tlsPort != "":
		return []string{"replicaof " + primary.ip + " " + primary.tlsPort, "tls-replication yes"}, nil
	case requiresTLS:
		return nil, errors.New("cannot follow the primary, because it runs without TLS")
	}
	return []string{plain, "tls-replication no"}, nil
}
