package builtin

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// ConnectionURL returns the URL at which clients reach the database of a process through hostPort. It never contains a
// password. It returns hostPort itself for software other than PostgreSQL, MariaDB and Redis. declared may be nil.
func ConnectionURL(e spec.Exec, declared *spec.Configuration, hostPort string) string {
	b := ByBaseName(e.Image)
	if b == nil {
		return hostPort
	}

	u := url.URL{Host: hostPort}
	var database string
	switch b.database {
	case postgresDatabase:
		user := cmp.Or(publicValue(e.Env, "USER", "POSTGRES_USER"), "postgres")
		database = cmp.Or(publicValue(e.Env, "DATABASE", "POSTGRES_DB"), user)
		if declared != nil && len(declared.Logins) > 0 { // the declared access rules may reject the superuser
			user = declared.Logins[0].Name
			owned, _ := xslices.Find(declared.Databases, func(d spec.Database) bool { return d.Owner == user })
			database = cmp.Or(owned.Name, database)
		}
		u.Scheme, u.User = "postgresql", url.User(user)
	case mariadbDatabase:
		user := cmp.Or(publicValue(e.Env, "USER", "MARIADB_USER", "MYSQL_USER"), "root")
		database = publicValue(e.Env, "DATABASE", "MARIADB_DATABASE", "MYSQL_DATABASE")
		u.Scheme, u.User = "mysql", url.User(user)
	case redisDatabase:
		u.Scheme = "redis"
	default:
		return hostPort
	}

	u.Path = database
	return u.String()
}

// SecureURL returns a result of ConnectionURL for a server with TLS. MariaDB's drivers have no common parameter for that.
func SecureURL(plain string) string {
	if rest, ok := strings.CutPrefix(plain, "redis://"); ok {
		return "rediss://" + rest
	}
	if strings.HasPrefix(plain, "postgresql://") {
		return plain + "?sslmode=verify-full&sslrootcert=ca.crt"
	}
	return plain
}

// publicValue returns the value of the first of the variables that is set, or "". It returns the placeholder if the value
// comes from a secret, a file or a template, or is hidden from the reader.
func publicValue(env spec.Env, placeholder string, names ...string) string {
	for _, name := range names {
		for _, v := range slices.Backward(env) {
			indirect := v.FromSecret != "" || v.FromFile != "" || v.Value == spec.HiddenValue || strings.Contains(v.Value, "${")
			switch {
			case v.Name == name+"_FILE", v.Name == name && indirect:
				return placeholder
			case v.Name == name && v.Value != "":
				return v.Value
			}
		}
	}
	return ""
}
