package render

import (
	"errors"
	"os/user"
	"slices"
	"strings"
	"testing"

	"supd/supervisor/spec"
)

func TestMissingUserNamesItsPackage(t *testing.T) {
	t.Parallel()
	nobody := func(string) (Account, error) { return Account{}, errors.New("no such user") }
	tpl := &spec.Template{Processes: []spec.Process{{Exec: spec.Exec{Image: "mysql:8", User: "mysql"}}}}
	if err := missingPackage(tpl, RootFS{}, nobody); err == nil || !strings.Contains(err.Error(), "apt-get install mariadb-server") {
		t.Errorf("got %v, want the command that installs the package", err)
	}
	tpl.Processes[0].Replication = &spec.Replication{}
	if err := missingPackage(tpl, RootFS{}, nobody); err == nil || !strings.HasSuffix(err.Error(), " mariadb-server mariadb-backup") {
		t.Errorf("with failover: got %v, want both packages", err)
	}
	tpl.Processes[0].User = "other"
	if err := missingPackage(tpl, RootFS{}, nobody); err != nil {
		t.Errorf("got %v for a user that no package creates, want no error", err)
	}
}

func TestValkeyUserSubstitutesForRedis(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ accounts, name, want string }{
		{"redis valkey", "redis", "redis"},
		{"valkey", "redis", "valkey"},
		{"mysql", "redis", ""},
		{"redis", "valkey", ""},
		{"valkey", "mysql", ""},
	} {
		found, err := findUser(c.name, func(name string) (*user.User, error) {
			if !slices.Contains(strings.Fields(c.accounts), name) {
				return nil, user.UnknownUserError(name)
			}
			return &user.User{Username: name}, nil
		})
		got := ""
		if err == nil {
			got = found.Username
		}
		if got != c.want {
			t.Errorf("%s among %s: got %q, want %q", c.name, c.accounts, got, c.want)
		}
	}
}
