package spec

import "testing"

func TestSourcesReferToClusterSecrets(t *testing.T) {
	t.Parallel()
	for source, want := range map[SecretSource]string{
		{Secret: "db/password"}:                                  "db/password",
		{File: "/etc/supd/secrets/shop/db/password"}:             "db/password",
		{Dir: "/etc/supd/secrets/shop/db"}:                       "db",
		{File: "/etc/supd/secrets/db/password", Container: true}: "db/password",
		{File: "/etc/supd/secrets/db/password"}:                  "",
		{File: "/etc/supd/secrets/blog/db/password"}:             "",
		{File: "/etc/supd/secrets/shop/../blog/db/password"}:     "",
		{File: "/etc/supd/secrets/shop/db/.."}:                   "",
		{Dir: "/etc/supd/secrets/shop"}:                          "",
		{Secret: "../blog/db/password"}:                          "",
		{Secret: "db"}:                                           "",
	} {
		if ref, ok := source.Ref("shop"); ok != (want != "") || (ok && ref.String() != want) {
			t.Errorf("%+v: got the reference %v (found: %v), want %q", source, ref, ok, want)
		}
	}
}
