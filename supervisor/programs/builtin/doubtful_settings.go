package builtin

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"

	"supd/supervisor/spec"
)

// doubtAbout explains why an accepted setting will probably not work as intended, or returns "". Each key belongs to one database.
func doubtAbout(set *spec.StatefulSetSpec, key, value string) string {
	value = strings.ToLower(strings.TrimSpace(value))
	if isQuoted(key, value) {
		return "the outer quotes become part of the value, because supd quotes it for the server. Remove them, unless you mean that"
	}

	switch key {
	case "shared_buffers":
		const blockSize = 8192
		return doubtAboutMemory(set, bytesIn(value, blockSize))
	case "innodb_buffer_pool_size", "key_buffer_size", "aria_pagecache_buffer_size":
		return doubtAboutMemory(set, bytesIn(value, 1))
	case "maxmemory":
		const emptyServer = 1 << 20
		if bytes := bytesIn(value, 1); bytes > 0 && bytes < emptyServer {
			return "an empty server needs more memory, so it would evict every key or refuse every write. Add a unit, such as mb"
		}
		return doubtAboutMemory(set, bytesIn(value, 1))
	case "maxmemory_policy":
		if set.Restore != nil && value != "noeviction" {
			return "the server will evict the restored keys that exceed maxmemory. Make sure that the limit has room for the backup"
		}
	case "default_transaction_read_only", "read_only", "innodb_read_only", "tx_read_only", "transaction_read_only":
		if !matchesAny(postgresOff, value) {
			return "every member, including the primary, will refuse the applications' writes. Remove the setting, unless you mean that"
		}
	case "max_wal_senders", "max_replication_slots":
		return doubtAboutReplicas(set, value)
	case "max_join_size":
		const enoughRows = 1_000_000
		if rows, err := strconv.Atoi(value); err == nil && rows < enoughRows && (hasFailover(set) || hasArchive(set)) {
			return "mariadb-backup and mariadb-dump obey this limit too, so backups and new replicas can fail. Set it in your application's sessions instead"
		}
	case "replica_ignore_maxmemory":
		if hasFailover(set) && value != "yes" && value != "true" {
			return "failover keeps this setting on, because a change of primary would lose the keys that a replica has evicted. Remove it"
		}
	case "dual_channel_replication_enabled":
		if hasFailover(set) && value != "no" && value != "false" {
			return "failover keeps this setting off, because the replicas could not copy the primary with it. Remove it"
		}
	}
	return ""
}

var (
	singleQuoted = regexp.MustCompile(`^'([^']|'')*'$`)
	doubleQuoted = regexp.MustCompile(`^"[^"]*"$`)
	byteCount    = regexp.MustCompile(`^(\d+(?:\.\d+)?) *([kmgt]?)(b?)$`)
)

// isQuoted reports whether a value has the quotes of a configuration file. In PostgreSQL's lists, double quotes enclose one name.
func isQuoted(key, value string) bool {
	isOneName := matchesAny(`search_path temp_tablespaces .*_libraries`, key) && !strings.Contains(value, ",")
	return singleQuoted.MatchString(value) || (doubleQuoted.MatchString(value) && !isOneName)
}

// bytesIn returns the size in a lowercase value, or 0. plainUnit applies to a number without a unit.
func bytesIn(value string, plainUnit float64) float64 {
	match := byteCount.FindStringSubmatch(value)
	if match == nil {
		return 0
	}

	number, _ := strconv.ParseFloat(match[1], 64) // too many digits give infinity
	if match[2]+match[3] == "" {
		return number * plainUnit
	}
	return math.Ldexp(number, 10*strings.Index(" kmgt", match[2]))
}

func doubtAboutMemory(set *spec.StatefulSetSpec, bytes float64) string {
	main := set.Processes[0]
	if main.Limits == nil {
		return ""
	}
	limit, err := main.Limits.Memory.Bytes()
	if err != nil || limit == 0 || bytes < float64(limit) { // validation reports the error
		return ""
	}
	return fmt.Sprintf("process %s has a memory limit of %s, so the kernel will kill the server before it has used this much. Lower the value, or raise the limit",
		main.Name, main.Limits.Memory)
}

func doubtAboutReplicas(set *spec.StatefulSetSpec, value string) string {
	limit, err := strconv.Atoi(value)
	if err != nil || !hasFailover(set) || set.Replicas == nil || limit >= *set.Replicas {
		return ""
	}
	return fmt.Sprintf("a set of %d members needs one for each replica, and one more during a copy. "+
		"With fewer, the primary may not start, or replicas cannot connect. Raise the value to at least %[1]d", *set.Replicas)
}
