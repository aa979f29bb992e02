package render

import (
	"slices"
	"testing"

	"supd/supervisor/agent/reconcile"
	"supd/supervisor/core/policy"
)

func TestSecretPath(t *testing.T) {
	t.Parallel()
	const old, own, shop = "/etc/supd/secrets/db/key", "/etc/supd/secrets/default/db/key", "/etc/supd/secrets/shop/db/key"
	for _, c := range []struct {
		namespace   string
		rules       *policy.Rules
		files       []string
		named, want string
	}{
		{"shop", nil, []string{old}, old, old},
		{"shop", nil, []string{old, shop}, old, shop},
		{"shop", nil, []string{old}, shop, old},
		{"shop", nil, []string{old, shop}, shop, shop},
		{"shop", &policy.Rules{}, []string{old}, shop, shop},
		{"shop", nil, []string{old}, own, own},
		{"supd", nil, []string{old}, "/etc/supd/secrets/supd/db/key", old},
		{"shop", nil, []string{own}, "/etc/supd/secrets/shop/default/db/key", "/etc/supd/secrets/shop/default/db/key"},
		{"default", nil, []string{old}, own, old},
		{"default", nil, []string{old, own}, own, own},
		{"default", nil, nil, own, own},
		{"default", &policy.Rules{}, []string{old}, own, own},
	} {
		p := reconcile.Part{Key: reconcile.Key{Namespace: c.namespace}, Rules: c.rules}
		if got := secretPath(p, c.named, func(path string) bool { return slices.Contains(c.files, path) }); got != c.want {
			t.Errorf("%+v: got %s, want %s", c, got, c.want)
		}
	}
}
