package hostcheck

import (
	"strings"
	"testing"
)

func TestPoliciesThatConfineMembersAreReported(t *testing.T) {
	t.Parallel()
	const enabled, loaded, selinux = "sys/module/apparmor/parameters/enabled", "sys/kernel/security/apparmor/profiles", "sys/fs/selinux/enforce"
	const warning = "warning confinement"
	for _, c := range []struct {
		name          string
		changed       files
		want, message string
	}{
		{"no security module", nil, "", "Neither"},
		{"profiles of other programs", files{enabled: "Y\n", loaded: "/usr/bin/man (enforce)\nmariadbd///usr/bin/dash (enforce)\n"}, "", "Neither"},
		{"a profile that only complains", files{enabled: "Y\n", loaded: "mariadbd (complain)\n"}, "", "Neither"},
		{"a profile with a server's name", files{enabled: "Y\n", loaded: "man (enforce)\nmariadbd (enforce)\n"}, warning, "mariadbd would confine"},
		{"a profile with a server's path", files{enabled: "Y\n", loaded: "/usr/bin/redis-server (kill)\n"}, warning, "redis-server would confine"},
		{"a confined child of a member", files{
			enabled: "Y\n", loaded: "named (enforce)\n",
			"proc/7/attr/apparmor/current": "unconfined\n", "proc/7/task/7/children": "8 9 ", "proc/9/attr/apparmor/current": "named (enforce)\n",
		}, warning, "named confines default/db-0"},
		{"profiles that cannot be listed", files{enabled: "Y\n"}, "skipped confinement", "Not checked"},
		{"permissive SELinux", files{selinux: "0"}, "", "Neither"},
		{"enforcing SELinux", files{selinux: "1"}, warning, "SELinux is enforcing"},
	} {
		all := JudgePolicies(ReadPolicies(hostWith(c.changed)))
		if got := summary(t, all); got != c.want || len(all) != 1 || !strings.Contains(all[0].Message, c.message) {
			t.Errorf("%s: got %+v, want %q with the text %q", c.name, all, c.want, c.message)
		}
	}
}
