package builtin_test

import (
	"testing"

	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
)

func TestConnectionURLHasNoPassword(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		image string
		env   spec.Env
		want  string
	}{
		{"postgres:17", spec.Env{{Name: "POSTGRES_PASSWORD", Value: "hunter2"}}, "postgresql://postgres@db:1/postgres"},
		{"postgres", spec.Env{{Name: "POSTGRES_USER", Value: "shop"}}, "postgresql://shop@db:1/shop"},
		{"postgres", spec.Env{{Name: "POSTGRES_USER", Value: "a@b"}, {Name: "POSTGRES_DB", Value: "c d"}}, "postgresql://a%40b@db:1/c%20d"},
		{"postgres", spec.Env{{Name: "POSTGRES_USER", FromSecret: "pg/user"}}, "postgresql://USER@db:1/USER"},
		{"postgres", spec.Env{{Name: "POSTGRES_DB", Value: spec.HiddenValue}}, "postgresql://postgres@db:1/DATABASE"},
		{"postgres", spec.Env{{Name: "POSTGRES_DB_FILE", Value: "/run/db"}}, "postgresql://postgres@db:1/DATABASE"},
		{"mariadb", spec.Env{{Name: "MARIADB_ROOT_PASSWORD", Value: "hunter2"}}, "mysql://root@db:1"},
		{"mariadb", spec.Env{{Name: "MYSQL_USER", Value: "app"}, {Name: "MARIADB_DATABASE", Value: "${set.name}"}}, "mysql://app@db:1/DATABASE"},
		{"valkey/valkey", spec.Env{{Name: "PROGRAM_PASSWORD", Value: "hunter2"}}, "redis://db:1"},
		{"nats", nil, "db:1"},
		{"", nil, "db:1"},
	} {
		if got := builtin.ConnectionURL(spec.Exec{Image: c.image, Env: c.env}, nil, "db:1"); got != c.want {
			t.Errorf("image %q with %v: got %s, want %s", c.image, c.env, got, c.want)
		}
	}
}

func TestConnectionURLNamesTheFirstDeclaredLoginAndItsDatabase(t *testing.T) {
	t.Parallel()
	declared := &spec.Configuration{
		Logins:    []spec.Login{{Name: "shop"}, {Name: "app"}},
		Databases: []spec.Database{{Name: "app", Owner: "app"}, {Name: "orders", Owner: "shop"}},
	}
	const want = "postgresql://shop@db:1/orders"
	if got := builtin.ConnectionURL(spec.Exec{Image: "postgres"}, declared, "db:1"); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
