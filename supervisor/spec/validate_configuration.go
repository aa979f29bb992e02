package spec

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

const (
	// maxIdentifier is the length at which PostgreSQL truncates a name.
	maxIdentifier = 63
	// maxLine bounds the value of a setting, and an access rule.
	maxLine = 8 << 10
	// ownRolePrefix begins the names of the roles that supd creates for itself.
	ownRolePrefix = "supd_"
)

var settingName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_.-]{0,127}$`)

// SettingKey returns a setting's name in the form in which two spellings of it are equal.
func SettingKey(name string) string { return strings.ReplaceAll(strings.ToLower(name), "-", "_") }

// redisSynonyms replaces the words for which Redis and Valkey accept a second spelling.
var redisSynonyms = strings.NewReplacer("slave", "replica", "primary", "master", "ziplist", "listpack", "lua_time_limit", "busy_reply_threshold")

// RedisSettingKey is SettingKey for Redis and Valkey.
func RedisSettingKey(name string) string { return redisSynonyms.Replace(SettingKey(name)) }

// configuration checks what holds for every database. The set's Program checks the rest (see builtin.CheckConfiguration).
func (v *validator) configuration(s *StatefulSetSpec) {
	fits := v.atMost("spec.settings", len(s.Settings), maxItems) && v.atMost("spec.access", len(s.Access), maxItems) &&
		v.atMost("spec.logins", len(s.Logins), maxItems) && v.atMost("spec.databases", len(s.Databases), maxItems)
	if !fits {
		return
	}

	v.settings(s.Settings)
	v.access(s.Access, s.TLS.Mode())
	v.logins(s.Logins)
	v.databases(s.Databases)
}

func (v *validator) settings(settings map[string]string) {
	spellings := map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		at, key := "spec.settings."+name, SettingKey(name)
		switch {
		case !settingName.MatchString(name):
			v.bad("spec.settings", "%.140q is not a valid name for a setting (use up to 128 letters, digits, '_', '-' and '.', and start with a letter)", name)
			continue
		case key == "include" || key == "include_dir" || key == "include_if_exists":
			v.bad(at, "%s is a directive of configuration files, not a setting. List the settings themselves", name)
		case spellings[key] != "":
			v.bad(at, "%s and %s are the same setting. Remove one of them", spellings[key], name)
		}
		spellings[key] = name
		v.oneLine(at, settings[name])
	}
}

// oneLine reports whether text can be part of one line of a configuration file.
func (v *validator) oneLine(at, text string) bool {
	switch {
	case len(text) > maxLine:
		v.bad(at, "the text is too long (%d bytes, maximum %d)", len(text), maxLine)
	case hasControlCharacter(strings.ReplaceAll(text, "\t", " ")):
		v.bad(at, "the text must be one line of UTF-8, without control characters")
	default:
		return true
	}
	return false
}

func hasControlCharacter(text string) bool {
	return !utf8.ValidString(text) || strings.ContainsFunc(text, unicode.IsControl)
}

func (v *validator) access(rules []string, tls TLSMode) {
	for i, text := range rules {
		at := indexed("spec.access", i)
		if !v.oneLine(at, text) {
			continue
		}

		switch rule, err := parseAccessRule(text); {
		case err != nil:
			v.err(at, err)
		case rule.method == "reject":
		case tls == TLSRequired && rule.connection != "hostssl":
			v.bad(at, "the set requires TLS, but a %s rule admits connections without it. Use hostssl", rule.connection)
		case tls == TLSOff && rule.connection == "hostssl":
			v.warn(at, "a hostssl rule admits only connections with TLS, but the set has no tls block. Add the block, or use host")
		}
	}
}

func (v *validator) logins(logins []Login) {
	seen := map[string]bool{}
	for i, login := range logins {
		at := indexed("spec.logins", i)
		v.roleName(at+".name", login.Name)
		if strings.HasPrefix(login.Name, "pg_") {
			v.bad(at+".name", "PostgreSQL reserves the names that begin with pg_. Choose another name")
		}
		if seen[login.Name] {
			v.bad(at+".name", "duplicate login %q", login.Name)
		}
		seen[login.Name] = true

		if login.PasswordSecret == "" {
			v.bad(at+".passwordSecret", "a login needs the secret that holds its password, as NAME/KEY")
			continue
		}
		_, err := parseSecretRef(login.PasswordSecret)
		v.err(at+".passwordSecret", err)
	}
}

func (v *validator) databases(databases []Database) {
	seen := map[string]bool{}
	for i, database := range databases {
		at := indexed("spec.databases", i)
		v.identifier(at+".name", database.Name)
		if database.Name == "template0" {
			v.bad(at+".name", "template0 must stay as PostgreSQL has created it. Choose another name")
		}
		if seen[database.Name] {
			v.bad(at+".name", "duplicate database %q", database.Name)
		}
		seen[database.Name] = true

		if database.Owner != "" {
			v.roleName(at+".owner", database.Owner)
		}
		if v.atMost(at+".extensions", len(database.Extensions), maxItems) {
			for j, extension := range database.Extensions {
				v.identifier(indexed(at+".extensions", j), extension)
			}
		}
	}
}

func (v *validator) roleName(at, name string) {
	v.identifier(at, name)
	switch {
	case strings.HasPrefix(name, ownRolePrefix):
		v.bad(at, "supd reserves the names that begin with %s for its own roles. Choose another name", ownRolePrefix)
	case name == "public" || name == "none":
		v.bad(at, "PostgreSQL reserves the name %s. Choose another name", name)
	}
}

// identifier checks the name of an object in PostgreSQL. It is always quoted, so it may contain any printable character.
func (v *validator) identifier(at, name string) {
	switch {
	case name == "":
		v.bad(at, "a name is required")
	case len(name) > maxIdentifier:
		v.bad(at, "the name is too long (%d bytes, maximum %d)", len(name), maxIdentifier)
	case hasControlCharacter(name):
		v.bad(at, "the name must be one line of UTF-8, without control characters")
	}
}
