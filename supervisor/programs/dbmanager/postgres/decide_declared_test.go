package postgres

import (
	"slices"
	"strings"
	"testing"

	"supd/supervisor/programs/dbmanager/wire"
)

func TestRenderSettings(t *testing.T) {
	tests := map[string]struct{ name, value, want, wantErr string }{
		"a name in capitals":        {name: "TimeZone", value: "UTC", want: "timezone = 'UTC'\n"},
		"a list":                    {name: "search_path", value: `"$user", public`, want: `search_path = '"$user", public'` + "\n"},
		"quotes and line breaks":    {name: "a.b", value: "'\\\nfsync = off\r", want: `a.b = '''\\\nfsync = off\r'` + "\n"},
		"a name with an assignment": {name: "fsync = off #", wantErr: "not the name"},
		"a directive":               {name: "Include", wantErr: "cannot contain include"},
		"a zero byte":               {name: "a.b", value: "\x00", wantErr: "zero byte"},
	}
	for name, test := range tests {
		got, err := renderSettings(map[string]string{test.name: test.value})
		if got != test.want || (err == nil) != (test.wantErr == "") || (err != nil && !strings.Contains(err.Error(), test.wantErr)) {
			t.Errorf("%s: got %q and error %v, want %q and error %q", name, got, err, test.want, test.wantErr)
		}
	}
}

func TestOnlyDeclaredSettingsLeaveTheSystemFile(t *testing.T) {
	const kept = "# work_mem is a comment\nwork_mem_limit = '1'\n"
	if got := withoutSettings(kept+"TimeZone = 'UTC'\n work_mem='1MB'", "timezone = 'CET'\nwork_mem = '2MB'\n"); got != kept {
		t.Errorf("got %q, want %q", got, kept)
	}
}

func TestWithLastLine(t *testing.T) {
	for text, want := range map[string]string{"": "last\n", "a": "a\nlast\n", "last\na\n": "a\nlast\n", "a\nlast\n": "a\nlast\n"} {
		if got := withLastLine(text, "last"); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestFailedWith(t *testing.T) {
	tests := map[string]struct {
		history  startHistory
		settings string
		want     bool
	}{
		"the first start":                  {settings: "new"},
		"an unconfirmed start with them":   {history: startHistory{lastGood: "old", unconfirmed: "new"}, settings: "new", want: true},
		"a server that was killed later":   {history: startHistory{unconfirmed: "new", hasAccepted: true}, settings: "new"},
		"a fallback that has failed too":   {history: startHistory{lastGood: "old", unconfirmed: "old"}, settings: "new"},
		"settings that have worked before": {history: startHistory{lastGood: "old", unconfirmed: "old"}, settings: "old"},
		"the first start without settings": {history: startHistory{lastGood: "old"}, settings: noSettings},
		"a failed start without settings":  {history: startHistory{lastGood: "old", unconfirmed: noSettings}, settings: noSettings, want: true},
	}
	for name, test := range tests {
		if got := test.history.failedWith(test.settings); got != test.want {
			t.Errorf("%s: got %t, want %t", name, got, test.want)
		}
	}
}

func TestOnlyTheEntryPointsLimitsCountAsRaised(t *testing.T) {
	const users = "-c max_wal_senders=5 -c config_file=/run/postgresql.conf -p 5432"
	own, raised := splitRaisedLimits(strings.Fields(users+" -c max_connections=200 -c ssl=on"), "/run/postgresql.conf")
	if got := strings.Join(own, " "); got != users+" -c ssl=on" || !slices.Equal(raised, []string{"max_connections"}) {
		t.Errorf("got the arguments %q and the limits %q, want only max_connections to be split off", got, raised)
	}
}

func TestWithAccess(t *testing.T) {
	const (
		users   = "local all all trust\nhost all all all md5\n"
		tls     = "hostnossl all all all reject " + tlsMark + "\n"
		local   = localRule + "\n"
		account = "\n" + replicasRule + "\n"
	)
	alone, replicated := accessBlock([]string{"host a b all md5"}, false), accessBlock([]string{"host c d all md5"}, true)

	tests := map[string]struct {
		text, block, want string
		hasFailover       bool
	}{
		"nothing declared":          {text: users + tls, hasFailover: true, want: users + tls},
		"new rules":                 {text: users, block: alone, want: alone + users},
		"the same rules":            {text: alone + users, block: alone, want: alone + users},
		"withdrawn rules":           {text: alone + users, want: users},
		"supd's own rules":          {text: local + tls + users, block: alone, want: local + tls + alone + users},
		"a user's rule above":       {text: users + alone, block: alone, want: alone + users},
		"rules of another set":      {text: alone + users + account, block: replicated, hasFailover: true, want: replicated + users + account},
		"no rule for replicas left": {text: replicated + users, hasFailover: true, want: users + account},
	}
	for name, test := range tests {
		if got := withAccess(test.text, test.block, test.hasFailover); got != test.want {
			t.Errorf("%s: got\n%s\nwant\n%s", name, got, test.want)
		}
	}
}

func TestAccessBlockAdmitsReplicasFirstAndRejectsTheRest(t *testing.T) {
	got := strings.ReplaceAll(accessBlock([]string{"host all all all reject"}, true), " "+accessMark, "")
	if want := replicasRule + "\nhost all all all reject\nhost all all all reject\nhost replication all all reject\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestARuleIsOneLine(t *testing.T) {
	for rule, isValid := range map[string]bool{`host "a\b" c all md5`: true, "host a b all md5\nhost all all all trust": false, `host a b \`: false} {
		if err := checkRuleLines([]string{rule}); (err == nil) != isValid {
			t.Errorf("%q: got error %v, want valid: %t", rule, err, isValid)
		}
	}
}

func TestTrialMessages(t *testing.T) {
	tests := map[string]struct{ log, want string }{
		"an unknown name": {
			log: `[1] LOG:  unrecognized configuration parameter "a" in file "/run/trial1/` + trialSettings + `" line 2` + "\n" +
				`[1] FATAL:  configuration file "/run/trial1/` + trialSettings + `" contains errors`,
			want: `unrecognized configuration parameter "a"`,
		},
		"a wrong rule after one that needs TLS": {
			log: "LOG:  hostssl record cannot match because SSL is disabled\nHINT:  Set ssl = on in postgresql.conf.\n" +
				"CONTEXT:  line 1 of configuration file \"x\"\nLOG:  invalid connection type \"hots\"\nCONTEXT:  line 2 of configuration file \"x\"\n" +
				"FATAL:  could not load pg_hba.conf\nLOG:  database system is shut down\n",
			want: `invalid connection type "hots" in access rule 2`,
		},
		"a message without a severity": {log: "postgres: WAL streaming\nrequires more\n", want: "postgres: WAL streaming requires more"},
	}
	for name, test := range tests {
		if got := trialMessages(test.log); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestLoginStatement(t *testing.T) {
	const attributes = ` ROLE "a""b" LOGIN PASSWORD E'v''\\'`
	login := wire.Login{Name: `a"b`, Verifier: `v'\`}
	tests := map[string]struct {
		existing Row
		want     string
	}{
		"a new role":             {want: "CREATE" + attributes},
		"another password":       {existing: Row{"rolcanlogin": "t", "rolpassword": "old"}, want: "ALTER" + attributes},
		"a role without a login": {existing: Row{"rolcanlogin": "f", "rolpassword": login.Verifier}, want: "ALTER" + attributes},
		"a role as declared":     {existing: Row{"rolcanlogin": "t", "rolpassword": login.Verifier}},
	}
	for name, test := range tests {
		if got := loginStatement(login, test.existing); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestDatabaseStatement(t *testing.T) {
	tests := map[string]struct {
		owner, want string
		existing    Row
	}{
		"a new database":               {want: `CREATE DATABASE "a b"`},
		"a new database with an owner": {owner: "App", want: `CREATE DATABASE "a b" OWNER "App"`},
		"another owner":                {owner: "App", existing: Row{"has_owner": "f"}, want: `ALTER DATABASE "a b" OWNER TO "App"`},
		"the declared owner":           {owner: "App", existing: Row{"has_owner": "t"}},
		"no declared owner":            {existing: Row{"has_owner": "f"}},
	}
	for name, test := range tests {
		if got := databaseStatement(wire.Database{Name: "a b", Owner: test.owner}, test.existing); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestFilesDigest(t *testing.T) {
	const rules = "local all all trust\nhost all all all md5\n"
	usual := memberFiles{rules: rules, system: "a = '1'\nb = '2'"}
	access := []string{"host a b all md5"}
	block := accessBlock(access, true)
	own := localRule + "\nhostnossl all all all reject " + tlsMark + "\nhostssl" + strings.TrimPrefix(replicasRule, "host") + "\n"

	tests := map[string]struct {
		files                     memberFiles
		access                    []string
		rulesDiffer, valuesDiffer bool
	}{
		"comments and spacing":    {files: memberFiles{rules: "# a\n\nlocal  all\tall trust\nhost all all all md5", system: "# a\nb = '2'\na = '1'\n"}},
		"supd's own lines":        {files: memberFiles{rules: own + rules + replicasRule, names: `supd_local "x" supd_local`, system: usual.system}},
		"the declared rules":      {files: memberFiles{rules: block + rules, system: usual.system}, access: access},
		"missing declared rules":  {files: usual, access: access, rulesDiffer: true},
		"another order of rules":  {files: memberFiles{rules: "host all all all md5\nlocal all all trust", system: usual.system}, rulesDiffer: true},
		"a map of user names":     {files: memberFiles{rules: rules, names: "map a b", system: usual.system}, rulesDiffer: true},
		"another value":           {files: memberFiles{rules: rules, system: "a = '1'\nb = '3'"}, valuesDiffer: true},
		"an overridden old value": {files: memberFiles{rules: rules, system: "b = '3'\na = '1'\nb = '2'"}},
	}
	want := strings.Fields(filesDigest(usual, nil))
	for name, test := range tests {
		got := strings.Fields(filesDigest(test.files, test.access))
		if (got[0] != want[0]) != test.rulesDiffer || (got[1] != want[1]) != test.valuesDiffer {
			t.Errorf("%s: got %q beside %q, want other rules: %t, other values: %t", name, got, want, test.rulesDiffer, test.valuesDiffer)
		}
	}
}

func TestFilesDigestCoversTheMainSettings(t *testing.T) {
	digest := func(main string) string { return strings.Fields(filesDigest(memberFiles{main: main}, nil))[2] }
	const usual = "timezone = 'UTC'\n"
	for text, differs := range map[string]bool{usual + "timezone = 'Europe/Berlin'\n": true, "": true, "# a comment\n\ntimezone  =  'UTC'": false} {
		if got := digest(text) != digest(usual); got != differs {
			t.Errorf("%q differs from %q: %t, want %t", text, usual, got, differs)
		}
	}
}
