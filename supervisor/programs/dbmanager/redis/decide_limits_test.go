package redis

import (
	"maps"
	"testing"

	"supd/supervisor/programs/dbmanager/manager"
)

func TestLimitsBecomeNotices(t *testing.T) {
	tests := map[string]struct {
		seen info
		want string
	}{
		"a healthy server":                  {},
		"replicas count as connections":     {seen: info{"connected_clients": "88", "connected_slaves": "2"}, want: manager.NoticeConnections},
		"a version that omits maxclients":   {seen: info{"connected_clients": "99", "maxclients": ""}},
		"nearly full":                       {seen: info{"used_memory": "900"}, want: noticeMemory},
		"no maxmemory":                      {seen: info{"used_memory": "900", "maxmemory": "0"}},
		"buffers that do not count":         {seen: info{"used_memory": "990", "mem_not_counted_for_evict": "200"}},
		"a full cache":                      {seen: info{"used_memory": "999", "maxmemory_policy": "allkeys-lru"}},
		"full of keys that can expire":      {seen: info{"used_memory": "999", "maxmemory_policy": "volatile-lru", "db3": "keys=9,expires=4,avg_ttl=7"}},
		"full of keys that can never leave": {seen: info{"used_memory": "999", "maxmemory_policy": "volatile-lru"}, want: noticeMemory},
	}
	for name, test := range tests {
		seen := info{"maxclients": "100", "maxmemory": "1000", "maxmemory_policy": "noeviction", "db0": "keys=9,expires=0,avg_ttl=0"}
		maps.Copy(seen, test.seen)
		notices := manager.Notices{}

		seen.decideLimits(notices)
		if got := notices.String(); got != test.want {
			t.Errorf("%s: got the notices %q, want %q", name, got, test.want)
		}
	}
}

func TestAWrappedDatasetSizeIsUnknown(t *testing.T) {
	t.Parallel()
	for size, want := range map[string]bool{"52000": true, "18446744073709523488": false} {
		if got := datasetBytes.MatchString("used_memory_dataset:" + size + "\r\n"); got != want {
			t.Errorf("the size %s is known: got %v, want %v", size, got, want)
		}
	}
}
