package postgres

import (
	"maps"
	"slices"
	"strings"
	"time"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/xslices"
)

// Settings has values of the server's settings by name.
type Settings map[string]string

// baseSettings override the user's defaults in all of supd's sessions. A standby, for example, refuses every serializable
// transaction. The scripts repeat them in override_defaults.
var baseSettings = Settings{
	"statement_timeout": "0", "lock_timeout": "0", "idle_in_transaction_session_timeout": "0", "idle_session_timeout": "0", "transaction_timeout": "0",
	"search_path": "pg_catalog", "role": "none", "jit": "off", "default_transaction_isolation": "read committed",
}

// receiverSettings are for the sessions of a replica's own server. They are fewer, because it truncates primary_conninfo at 1 KiB.
var receiverSettings = Settings{
	"wal_sender_timeout": "5s", "tcp_user_timeout": "0", "statement_timeout": "0", "idle_session_timeout": "0", "transaction_timeout": "0",
}

// receiverDefaults are libpq's defaults for the parameters with which a variable could keep a replica from connecting. The server
// must keep those variables for the user's subscriptions and foreign tables. An empty require_auth would refuse every method.
var receiverDefaults = Settings{
	"sslmode": "prefer", "sslrootcert": "''", "sslcrl": "''", "sslcrldir": "''", "sslcertmode": "allow", "sslnegotiation": "postgres",
	"gssencmode": "prefer", "channel_binding": "prefer", "require_auth": "!sspi", "password": "''", "target_session_attrs": "any",
}

// inheritedParameters lists the parameters that supd's clients take from the user's variables. The user's rules may demand a
// certificate of the replicas, and replicas that verify their primary with the user's own CA must not silently stop doing so.
func inheritedParameters(env manager.Env) []string {
	parameters := []string{"sslcert", "sslkey"}
	if strings.HasPrefix(env.Get("PGSSLMODE"), "verify-") && strings.HasPrefix(env.Get("PGSSLROOTCERT"), "/") {
		parameters = append(parameters, "sslmode", "sslrootcert", "sslcrl", "sslcrldir")
	}
	return parameters
}

// receiverParameters returns receiverDefaults without the inherited ones.
func receiverParameters(env manager.Env) Settings {
	parameters := maps.Clone(receiverDefaults)
	for _, name := range inheritedParameters(env) {
		delete(parameters, name)
	}
	return parameters
}

// firstVersions has the settings that an older server would reject.
var firstVersions = map[string]int{
	"idle_in_transaction_session_timeout": 10, "jit": 11, "idle_session_timeout": 14, "transaction_timeout": 17, "event_triggers": 17,
	"require_auth": 16, "sslcertmode": 16, "sslnegotiation": 17,
}

// assignments returns NAME=VALUE for the settings that a version knows.
func (s Settings) assignments(version int) []string {
	names := xslices.Filter(slices.Sorted(maps.Keys(s)), func(name string) bool { return version >= firstVersions[name] })
	return xslices.Map(names, func(name string) string { return name + "=" + strings.ReplaceAll(s[name], " ", `\ `) })
}

// options returns the assignments in the form of PGOPTIONS.
func (s Settings) options(version int) string {
	return "-c " + strings.Join(s.assignments(version), " -c ")
}

// purpose is how one kind of session differs from the others.
type purpose struct {
	loginLimit time.Duration
	overrides  Settings
}

func (p purpose) options(version int) string {
	return baseSettings.options(version) + " " + p.overrides.options(version)
}

var (
	// The manager must notice what applications suffer, so it keeps their read-only default, their libraries and their triggers.
	// Only a superuser may set lc_messages, so the login of a role fails once it has lost that attribute.
	forManager = purpose{5 * time.Second, Settings{"lc_messages": "C"}}

	// A declaration commits without a replica. It loads no library, so that it can withdraw one that does not exist.
	forDeclarations = purpose{startLimit, Settings{
		"lc_messages": "C", "client_encoding": "UTF8", "lock_timeout": "10s", "default_transaction_read_only": "off", "synchronous_commit": "local",
		"session_preload_libraries": "", "local_preload_libraries": "",
	}}

	// An archive commits without a replica too, and the user's triggers must not fail the test of a restored copy.
	forArchives = purpose{10 * time.Second, Settings{"default_transaction_read_only": "off", "synchronous_commit": "local", "event_triggers": "off"}}
)
