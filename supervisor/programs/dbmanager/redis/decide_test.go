package redis

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	redigo "github.com/gomodule/redigo/redis"

	"supd/supervisor/programs/dbmanager/manager"
)

// healthy returns the INFO of a working server, changed by NAME:VALUE words.
func healthy(words string) info {
	const defaults = "# Persistence loading:0 aof_enabled:1 aof_last_write_status:ok aof_last_bgrewrite_status:ok rdb_last_bgsave_status:ok "
	return parseInfo(strings.Join(strings.Fields(defaults+words), "\r\n"))
}

func expect[T comparable](t *testing.T, name string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", name, got, want)
	}
}

func TestAnyAnswerProvesThatTheServerIsAlive(t *testing.T) {
	t.Parallel()
	for answer, want := range map[string]manager.Refusal{
		"BUSY Redis is busy":                {Word: "busy"},
		"BUSYKEY name exists":               {Word: "error", Message: "BUSYKEY name exists"},
		"WRONGPASS invalid pair":            {Word: "password"},
		"NOPERM no permission":              {Word: "password"},
		"ERR max number of clients reached": {Word: "connections"},
		"DENIED Redis is protected":         {Word: "error", Message: "DENIED Redis is protected"},
	} {
		expect(t, answer, refusalOf(fmt.Errorf("login: %w", redigo.Error(answer))), want)
	}
	expect(t, "server that is gone", refusalOf(errors.New("WRONGPASS in a path")), manager.Refusal{})
	expect(t, "running rewrite", isAlreadyRewriting(redigo.Error("ERR Background append only file rewriting already in progress")), true)
}

func TestTheSessionDoesNotHideAServerThatRefusesConnections(t *testing.T) {
	t.Parallel()
	expect(t, "success", loginRefusal(nil).Word, "")
	expect(t, "slow login", loginRefusal(manager.ErrNoAnswer).Word, "")
	expect(t, "changed password", loginRefusal(redigo.Error("WRONGPASS")).Word, "password")
	expect(t, "closed port", loginRefusal(errors.New("refused")), manager.Refusal{Word: "error", Message: "refused"})
	expect(t, "full server", healthy("connected_clients:8 connected_slaves:2 maxclients:10").isFull(), true)
}

func TestAServerThatLacksItsOrderedRoleSaysSo(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		ordered    manager.Role
		info, want string
		plays      bool
	}{
		{manager.Primary, "role:master", "role=primary", true},
		{manager.Detached, "role:slave", "role=replica", true},
		{manager.Primary, "role:slave", "role=replica replicas=0 blocked=read-only", false},
		{manager.Replica, "role:master", "role=primary streaming=false broken=promoted", false},
		{manager.Replica, "role:slave loading:1 loading_loaded_bytes:3 loading_total_bytes:9", "role=replica streaming=false syncing=loading progress=3/9", false},
	} {
		report, plays := describeRole(healthy(c.info), c.ordered)
		expect(t, c.want, report.String(), c.want)
		expect(t, c.want, plays, c.plays)
	}
}

func TestMembersAreToldFromOtherReplicas(t *testing.T) {
	t.Parallel()
	members := manager.Replicas{Known: true, IPs: []string{"a", "b"}}
	for _, c := range []struct {
		name, replicas string
		members        manager.Replicas
		want           string
	}{
		{"two members", "ip=a,lag=5 ip=b,lag=4", members, "2 [] true"},
		{"silent member", "ip=a,lag=6", members, "0 [] false"},
		{"member that is still copying", "ip=a,state=send_bulk", members, "0 [] false"},
		{"outsider beside a quick member", "ip=a,lag=2 ip=x,lag=9", members, "1 [x] true"},
		{"outsider beside a slow member", "ip=a,lag=3 ip=x", members, "1 [x] false"},
		{"outsider with a member's address", "ip=a ip=a", members, "1 [a] true"},
		{"backup", "ip=a ip=x,offset=0", members, "1 [] true"},
		{"daemon that lists no members", "ip=x ip=y ip=z,lag=6", manager.Replicas{}, "2 [] true"},
	} {
		replicas := strings.Fields(c.replicas)
		text := fmt.Sprint("connected_slaves:", len(replicas))
		for n, replica := range replicas {
			text += fmt.Sprintf(" slave%d:state=online,offset=7,lag=0,%s", n, replica)
		}
		count := countReplicas(healthy(text), c.members, 1)
		expect(t, c.name, fmt.Sprint(count.streaming, count.outsiders, count.keepUp()), c.want)
	}
}

func TestTheGateKeepsTheUsersValue(t *testing.T) {
	t.Parallel()
	closed := gateSetting(2, false)
	expect(t, "closed twice", gateSetting(closed, false), 1_000_002)
	expect(t, "opened", gateSetting(closed, true), 2)
}

func TestEachCauseOfFailedWritesHasAName(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, info string
		settings   settings
		want       string
	}{
		{"healthy", "min_slaves_good_slaves:1", settings{minReplicas: "1"}, ""},
		{"failed append", "aof_last_write_status:err", nil, "persistence"},
		{"failed snapshot", "rdb_last_bgsave_status:err", settings{"save": "1 1", "stop-writes-on-bgsave-error": "yes"}, "persistence"},
		{"failed snapshot without a schedule", "rdb_last_bgsave_status:err", settings{"stop-writes-on-bgsave-error": "yes"}, ""},
		{"above the limit", "current_eviction_exceeded_time:1", settings{"maxmemory": "1", "maxmemory-policy": "noeviction"}, "memory"},
		{"limit that was removed", "current_eviction_exceeded_time:1", settings{"maxmemory": "0", "maxmemory-policy": "noeviction"}, ""},
		{"no key to evict", "current_eviction_exceeded_time:5001", settings{"maxmemory": "1", "maxmemory-policy": "volatile-lru"}, "memory"},
		{"running eviction", "current_eviction_exceeded_time:5001", settings{"maxmemory": "1", "maxmemory-policy": "allkeys-lru"}, ""},
		{"closed gate", "min_slaves_good_slaves:1", settings{minReplicas: "1000001"}, "replicas"},
	} {
		expect(t, c.name, whyBlocked(healthy(c.info), c.settings), c.want)
	}
}

func TestWeakenedSettingsAreRestored(t *testing.T) {
	t.Parallel()
	primary := settings{"min-replicas-max-lag": "600", "repl-ping-replica-period": "1", "appendfsync": "everysec"}
	expect(t, "primary", fmt.Sprint(primaryRepairs(primary, 1, "always")), "[{min-replicas-max-lag 5} {appendfsync always}]")
	expect(t, "primary that commits alone", len(primaryRepairs(primary, 0, "always")), 0)

	replica := settings{"replica-read-only": "no", ignoreMaxmemory: "yes", "masteruser": manager.Account, "masterauth": "other", "appendfsync": "always"}
	expect(t, "replica", fmt.Sprint(replicaRepairs(replica, manager.Account, "own", "everysec")), "[{replica-read-only yes} {masterauth own}]")
}

func TestAReplicaHasNoPositionUntilItHasSavedItsData(t *testing.T) {
	t.Parallel()
	copying := healthy("master_sync_in_progress:1 master_sync_read_bytes:4 master_sync_total_bytes:-1")
	expect(t, "copy", describeCopy(copying).String(), "streaming=false syncing=copying progress=4")
	expect(t, "timeout during a copy", replicaTimeout(copying, "60"), "60")
	expect(t, "rewrite", describeUnsavedReplica(8).String(), "streaming=false durable=false syncing=saving progress=8")

	saved := healthy("master_repl_offset:9 master_replid:h master_link_status:up master_last_io_seconds_ago:6")
	expect(t, "silent primary", describeSavedReplica(saved).String(), "position=9 received=9 history=h streaming=false")
	expect(t, "timeout afterward", replicaTimeout(saved, "60"), "5")
}

func TestUsersThatOnlyExistInMemoryAreReported(t *testing.T) {
	t.Parallel()
	expect(t, "configured user", usersNotice([]string{"default"}, []string{"default", "reader"}), "")
	expect(t, "created user", usersNotice([]string{"default", "clerk"}, []string{"default"}), "acl")
}

func TestAReplicaUsesTLSIfBothMembersHaveIt(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		tlsPort          string
		offers, requires bool
		want             string
	}{
		{"2", false, false, "replicaof a 1"},
		{"2", true, false, "replicaof a 2|tls-replication yes"},
		{"", true, false, "replicaof a 1|tls-replication no"},
		{"", true, true, ""},
	} {
		directives, err := followDirectives(memberAddress{ip: "a", port: "1", tlsPort: c.tlsPort}, c.offers, c.requires)
		expect(t, c.want, strings.Join(directives, "|"), c.want)
		expect(t, c.want, err != nil, c.want == "")
	}
}

func TestTheRecordedExtentShowsLostData(t *testing.T) {
	t.Parallel()
	base, files := parseManifest("file old seq 1 type h\nfile base seq 2 type b\nfile tail seq 7 type i\n")
	expect(t, "manifest", fmt.Sprint(base, files), "2 [base tail]")

	known, err := parseExtent(extent{base: 2, size: 100}.String())
	expect(t, "error", err, nil)
	for found, want := range map[extent]bool{{2, 100}: true, {3, 0}: true, {2, 99}: false, {1, 500}: false, {2, unknownSize}: false} {
		expect(t, fmt.Sprint("files with ", found), found.reaches(known), want)
	}

	none, err := parseExtent("")
	expect(t, "missing files without a record", err == nil && extent{size: unknownSize}.reaches(none), true)
	expect(t, "failed write", healthy("aof_last_write_status:err aof_buffer_length:5").unwrittenBytes(), 5)
	expect(t, "ordinary buffer", healthy("aof_buffer_length:5").unwrittenBytes(), 0)
}

func TestADamagedAppendOnlyFileIsRewritten(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, info                string
		intact, writeFailed, want bool
	}{
		{"intact", "", true, false, false},
		{"lost data", "", false, false, true},
		{"lost data during a rewrite", "aof_rewrite_in_progress:1", false, false, false},
		{"lost data after a failed rewrite", "aof_last_bgrewrite_status:err", false, false, false},
		{"disk that is still full", "aof_last_write_status:err", true, true, false},
		{"disk that has room again", "", true, true, true},
	} {
		expect(t, c.name, reasonToRewrite(healthy(c.info), c.intact, c.writeFailed) != "", c.want)
	}
	expect(t, "first rewrite that is scheduled", healthy("aof_rewrite_scheduled:1").appends(), false)
	expect(t, "same rewrite", rewriteWasInterrupted(healthy("aof_rewrites:1"), healthy("aof_rewrites:1")), false)
	expect(t, "another rewrite", rewriteWasInterrupted(healthy("aof_rewrites:1"), healthy("aof_rewrites:2")), true)
}

func TestAReplicaThatNeverReachedThePrimaryHasReceivedNothing(t *testing.T) {
	t.Parallel()
	received := func(downSince, second string) string {
		return receivedOffset(info{"master_repl_offset": "9", "master_link_down_since_seconds": downSince, "second_repl_offset": second})
	}
	expect(t, "never connected", received("-1", "-1"), "0")
	expect(t, "disconnected", received("0", "-1"), "9")
	expect(t, "promoted by a user in between", received("-1", "5"), "9")
}

func TestOnlyADefaultBacklogIsResized(t *testing.T) {
	t.Parallel()
	const mib = 1 << 20
	for name, c := range map[string]struct {
		version         string
		size, own, want int64
	}{
		"the default of Redis":        {size: mib, want: 32 * mib},
		"the default of Valkey 7":     {version: "valkey_version:7.2.5", size: mib, want: 32 * mib},
		"the default of Valkey 9":     {version: "valkey_version:9.1.0", size: 10 * mib, want: 32 * mib},
		"an earlier choice of supd":   {size: 2 * mib, own: 2 * mib, want: 32 * mib},
		"the user's choice":           {size: 10 * mib},
		"the user's choice in Valkey": {version: "valkey_version:9.1.0", size: mib},
	} {
		current := settings{backlogSize: fmt.Sprint(c.size)}
		expect(t, name, wantedBacklog(healthy(c.version), current, c.own, 1024*mib), c.want)
	}
}

func TestASmallMaxmemoryLimitsTheBacklog(t *testing.T) {
	t.Parallel()
	const mib = 1 << 20
	current := settings{backlogSize: fmt.Sprint(32 * mib), "maxmemory": fmt.Sprint(64 * mib)}
	expect(t, "Redis", wantedBacklog(healthy(""), current, 32*mib, 1024*mib), 2*mib)
	expect(t, "Valkey keeps its default", wantedBacklog(healthy("valkey_version:9.1.0"), current, 32*mib, 1024*mib), 10*mib)
}
