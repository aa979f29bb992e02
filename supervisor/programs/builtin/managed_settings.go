package builtin

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"supd/supervisor/spec"
)

// settingRules describes the settings of one database that a definition cannot declare.
type settingRules struct {
	// key returns the form in which all spellings of a name are equal.
	key func(name string) string
	// inArguments returns the keys of the settings in the server's arguments.
	inArguments func(args []string) []string
	// managed is searched in order.
	managed []managedSettings
}

// managedSettings is a group of settings that are refused for the same reason.
type managedSettings struct {
	reason settingReason
	// keys has regular expressions, separated by white space.
	keys string
	// values is a regular expression for the lowercase values that are refused, or "" for all values.
	values string
}

// settingReason applies to the sets for which holds is true, or to all sets if it is nil.
type settingReason struct {
	holds func(*spec.StatefulSetSpec) bool
	// format takes the setting's name.
	format string
}

func hasFailover(set *spec.StatefulSetSpec) bool { return set.Failover != nil }
func hasTLS(set *spec.StatefulSetSpec) bool      { return set.TLS != nil }
func hasArchive(set *spec.StatefulSetSpec) bool  { return set.Archive != nil }

var (
	ofProgram = settingReason{nil, "%s decides how the Program starts, finds or reaches the server, so it cannot be in settings. " +
		"If you need another value, put it into args or a configuration file"}
	ofData = settingReason{nil, "%s decides which data the server can load, so it cannot change under a running set. " +
		"Put it into args or a configuration file"}
	ofSecrets = settingReason{nil, "%s holds a password, and settings are not secret. Set the variable PROGRAM_PASSWORD from a secret instead"}

	ofFailover     = settingReason{hasFailover, "failover manages %s. Remove that setting"}
	breaksFailover = settingReason{hasFailover, "failover cannot protect the data with this value of %s. Remove that setting"}
	ofTLS          = settingReason{hasTLS, "the tls block manages %s. Remove that setting"}
	ofArchive      = settingReason{hasArchive, "the archive block manages %s. Remove that setting"}
	breaksArchive  = settingReason{hasArchive, "the archive cannot work with this value of %s. Remove that setting"}
)

// postgresOff matches PostgreSQL's spellings of false, which include unique prefixes.
const postgresOff = `off?|f|fa|fal|fals|false|no?|0`

func settingRulesOf(db *database) settingRules {
	switch db {
	case postgresDatabase:
		return settingRules{key: spec.SettingKey, inArguments: postgresArguments, managed: []managedSettings{
			{reason: ofProgram, keys: `data_directory config_file hba_file ident_file listen_addresses port unix_socket_directories supd\..*`},
			{reason: ofFailover, keys: `hot_standby wal_log_hints wal_retrieve_retry_interval recovery_min_apply_delay recovery_target.*
				primary_conninfo primary_slot_name synchronous_standby_names restore_command recovery_end_command promote_trigger_file
				sync_replication_slots synchronized_standby_slots`},
			{reason: breaksFailover, keys: `fsync full_page_writes synchronous_commit`, values: postgresOff + `|local|remote_write`},
			{reason: breaksFailover, keys: `wal_level max_wal_senders max_replication_slots`, values: `minimal|0`},
			{reason: ofTLS, keys: `ssl ssl_cert_file ssl_key_file`},
			{reason: ofArchive, keys: `archive_mode archive_command archive_library archive_timeout`},
			{reason: breaksArchive, keys: `wal_level`, values: `minimal`},
		}}

	case mariadbDatabase:
		return settingRules{key: mariadbKey, inArguments: longOptions(mariadbKey), managed: []managedSettings{
			{reason: ofFailover, keys: `server_id log_bin relay_log(_index|_recovery|_purge)? log_slave_updates binlog_format gtid_(strict_mode|domain_id)
				sync_binlog innodb_flush_log_at_trx_commit slave_net_timeout rpl_semi_sync_.* max_connect_errors init_rpl_role slave_start
				read_only (tx|transaction)_read_only report_host init_connect`},
			{reason: breaksFailover, keys: `(binlog|replicate)_(wild_)?(do|ignore|rewrite)_.* slave_skip_errors`},
			{reason: ofProgram, keys: `datadir basedir chroot user socket pid_file port bind_address networking grant_tables init_file ignore_db_dirs
				defaults_.* (no|print)_defaults help verbose version bootstrap log_bin(_index)? log_basename`},
			{reason: ofData, keys: spec.SettingKey(strings.Join(mariadbOptions, " ")) + ` innodb_data_file_path innodb_page_size innodb_undo_tablespaces
				aria_block_size lower_case_table_names .*_key_management.*`},
			{reason: ofTLS, keys: `ssl ssl_cert ssl_key require_secure_transport`},
		}}
	}

	return settingRules{key: spec.RedisSettingKey, inArguments: longOptions(spec.RedisSettingKey), managed: []managedSettings{
		{reason: ofFailover, keys: `appendonly replicaof masteruser masterauth replica_read_only replica_announce_(ip|port) min_replicas_(to_write|max_lag)
			repl_(timeout|diskless_sync_delay|ping_replica_period|backlog_ttl)`},
		{reason: ofTLS, keys: `tls_(port|cert_file|key_file|ca_cert_file|auth_clients|replication|cluster)`},
		{reason: ofSecrets, keys: `requirepass masterauth`},
		{reason: ofData, keys: `dir dbfilename appendonly appendfilename appenddirname databases cluster_(enabled|config_file) loadmodule`},
		{reason: ofProgram, keys: `port tls_port bind bind_source_addr protected_mode unixsocket.* daemonize supervised pidfile logfile
			user aclfile rename_command replicaof sentinel`},
	}}
}

// ArgumentsSet reports whether the arguments of a database server give a setting a value, in any spelling.
func (b *BuiltIn) ArgumentsSet(args []string, setting string) bool {
	rules := settingRulesOf(b.database)
	return slices.Contains(rules.inArguments(args), rules.key(setting))
}

// refusal explains why a set cannot have a setting, or returns "".
func (r settingRules) refusal(set *spec.StatefulSetSpec, name, value string) string {
	key, value := r.key(name), strings.ToLower(strings.TrimSpace(value))
	for _, m := range r.managed {
		applies := m.reason.holds == nil || m.reason.holds(set)
		if applies && matchesAny(m.keys, key) && (m.values == "" || matchesAny(m.values, value)) {
			return fmt.Sprintf(m.reason.format, name)
		}
	}
	return ""
}

// matchesAny reports whether one of the regular expressions in a list matches the whole text.
func matchesAny(patterns, text string) bool {
	return regexp.MustCompile("^(" + strings.Join(strings.Fields(patterns), "|") + ")$").MatchString(text)
}

// mariadbPrefixes matches the words that MariaDB accepts before the name of any option.
var mariadbPrefixes = regexp.MustCompile(`^((loose|skip|enable|disable|autoset)_)+`)

func mariadbKey(name string) string {
	return mariadbPrefixes.ReplaceAllString(spec.SettingKey(name), "")
}

// longOptions returns a function that finds the arguments of the form --NAME and --NAME=VALUE. Redis also accepts a name and
// its value in one argument.
func longOptions(key func(string) string) func([]string) []string {
	option := regexp.MustCompile(`^--([\w.-]+)`)
	return func(args []string) (keys []string) {
		for _, word := range args {
			if match := option.FindStringSubmatch(word); match != nil {
				keys = append(keys, key(match[1]))
			}
		}
		return keys
	}
}

var (
	// postgresAssignment matches --NAME=VALUE, -cNAME=VALUE, and the argument after -c.
	postgresAssignment = regexp.MustCompile(`^(?:--|-c *)?(\w[\w.-]*)=`)
	// postgresLetters has the settings that have a short option of their own.
	postgresLetters = map[string]string{
		"-B": "shared_buffers", "-N": "max_connections", "-S": "work_mem", "-F": "fsync", "-l": "ssl", "-e": "datestyle", "-d": "log_min_messages",
	}
)

func postgresArguments(args []string) (keys []string) {
	for _, word := range args {
		if match := postgresAssignment.FindStringSubmatch(word); match != nil {
			keys = append(keys, spec.SettingKey(match[1]))
		} else if key := postgresLetters[word[:min(2, len(word))]]; key != "" {
			keys = append(keys, key)
		}
	}
	return keys
}
