package preview

import (
	"strings"
	"testing"

	"supd/supervisor/spec"
)

func TestRuleWarningsNameTheClientsThatAChangeAffects(t *testing.T) {
	t.Parallel()
	const shop, everyone, noShop = "host all shop all md5;", "host all all all md5;", "host all shop all reject;"
	rules := func(text string) []string { return strings.FieldsFunc(text, func(r rune) bool { return r == ';' }) }

	for name, c := range map[string]struct{ was, is, want string }{
		"no change":            {shop, shop, ""},
		"another method":       {shop, "host all shop all scram-sha-256", ""},
		"a redundant rule":     {"host all all 10.0.0.0/8 md5", "host all all 10.0.0.0/8 md5;hostssl a b 10.1.0.0/16 md5", ""},
		"the last rule goes":   {shop, "", "admits every role that has a password"},
		"the first rule":       {"", shop, "lock out every network client except role shop in any database from any address"},
		"a role leaves a list": {`host a shop, "b c" all md5`, "host a shop all md5", `lock out role "b c" in database a from any address,`},
		"a rejection goes":     {noShop + everyone, everyone, "newly admit role shop in"},
		"a rejection moves up": {everyone + noShop, noShop + everyone, "lock out role shop in"},
		"no more password":     {shop, "host all shop 10.0.0.0 255.0.0.0 trust# test", "from address 10.0.0.0/255.0.0.0 without a password"},
	} {
		got := strings.Join(ruleWarnings(rules(c.was), rules(c.is)), "\n")
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestOnlyANewLoginOrSecretMayReplaceAPassword(t *testing.T) {
	t.Parallel()
	kept := spec.Login{Name: "kept", PasswordSecret: "a/b"}
	got := loginWarnings([]spec.Login{kept, {Name: "moved"}}, []spec.Login{kept, {Name: "moved", PasswordSecret: "c/d"}, {Name: "added"}})
	if len(got) != 2 || !strings.Contains(got[0], "role moved") || !strings.Contains(got[1], "role added") {
		t.Errorf("got %q, want warnings for the roles moved and added", got)
	}
}
