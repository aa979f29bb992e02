package builtin

import (
	"strings"
	"testing"

	"supd/supervisor/spec"
)

func TestServersWithoutAuthenticationAreFound(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		image, args, env, file string
		open                   bool
	}{
		{"redis", "--appendonly yes", "", "", true},
		{"redis", "", "REDIS_PASSWORD=ignored", "", true},
		{"redis", "", "PROGRAM_PASSWORD=", "", true},
		{"redis", "", "PROGRAM_PASSWORD=a", "", false},
		{"redis", "--requirepass a", "", "", false},
		{"redis", "--bind 127.0.0.1", "", "", false},
		{"redis", "--bind 127.0.0.1 10.0.0.1", "", "", true},
		{"redis", "/etc/a.conf", "", "# requirepass a\nmasterauth a", true},
		{"redis", "/etc/a.conf", "", "requirepass a", false},
		{"redis", "/data/generated.conf", "", "", false},
		{"redis", "redis-cli monitor", "", "", false},
		{"postgres", "", "POSTGRES_HOST_AUTH_METHOD=trust", "", true},
		{"postgres", "", "POSTGRES_PASSWORD=a", "host all all 0.0.0.0/0 trust", true},
		{"postgres", "", "POSTGRES_PASSWORD=a", "local all all trust", false},
		{"mysql", "", "MYSQL_ALLOW_EMPTY_PASSWORD=1", "", true},
		{"mariadb", "--skip-grant-tables", "MARIADB_ROOT_PASSWORD=a", "", true},
		{"mariadb", "", "", "", false},
		{"etcd", "--listen-client-urls=http://0.0.0.0:2379 --peer-client-cert-auth", "", "", true},
		{"etcd", "--listen-client-urls=https://0.0.0.0:2379", "ETCD_CLIENT_CERT_AUTH=true", "", false},
		{"rabbitmq", "", "", "", true},
		{"rabbitmq", "", "RABBITMQ_DEFAULT_PASS=a", "", false},
		{"zookeeper", "", "", "", true},
		{"memcached", "-m 64", "", "", true},
		{"memcached", "-Y /etc/users", "", "", false},
		{"nats", "", "", "", true},
		{"nats", "--auth a", "", "", false},
		{"nginx", "", "", "", false},
	} {
		set := &spec.StatefulSetSpec{Processes: []spec.Process{{
			Exec:  spec.Exec{Image: c.image, Args: strings.Fields(c.args), Env: env(strings.Fields(c.env)...)},
			Files: []spec.File{{Path: "/etc/a.conf", Content: c.file}},
		}}}
		if _, open := For(c.image).OpenServer(set, 0); open != c.open {
			t.Errorf("%+v: got open = %t, want %t", c, open, c.open)
		}
	}
}
