package redis

import (
	"strings"

	"supd/supervisor/programs/dbmanager/manager"
)

// noticeMemory means that the server will soon refuse writes.
const noticeMemory = "memory"

// noticeSnapshot means that the last snapshot has failed.
const noticeSnapshot = "snapshot-failed"

// canEvict is false for a policy that evicts only keys with an expiry, if no key has one.
func (i info) canEvict() bool {
	policy := i["maxmemory_policy"]
	if !strings.HasPrefix(policy, "volatile-") {
		return policy != "noeviction"
	}

	for field, counts := range i {
		if strings.HasPrefix(field, "db") && strings.Contains(counts, ",expires=") && !strings.Contains(counts, ",expires=0,") {
			return true
		}
	}
	return false
}

// decideLimits takes the default sections of INFO. Versions before 6.2 omit maxclients.
func (i info) decideLimits(notices manager.Notices) {
	clients := i.number("connected_clients") + i.number("connected_slaves") + i.number("cluster_connections")
	notices.NoteUsage(manager.NoticeConnections, manager.Usage{Used: clients, Limit: i.number("maxclients")})

	var memory manager.Usage
	if !i.canEvict() {
		memory = manager.Usage{Used: i.number("used_memory") - i.number("mem_not_counted_for_evict"), Limit: i.number("maxmemory")}
	}
	notices.NoteUsage(noticeMemory, memory)
	notices.Set(noticeSnapshot, i["rdb_last_bgsave_status"] == "err")
}
