package pki

import (
	"errors"
	"strings"
	"testing"
)

func TestSealedValuesNeedTheirKeyAndLabel(t *testing.T) {
	t.Parallel()
	keys := NewSeed().Keyring()
	sealed := must(keys.Seal("shop/db/password", []byte("brie")))
	if got, err := keys.Unseal("shop/db/password", sealed); err != nil || string(got) != "brie" {
		t.Errorf("got %q, %v, want brie", got, err)
	}
	if again := must(keys.Seal("shop/db/password", []byte("brie"))); again == sealed {
		t.Error("equal values have equal ciphertexts")
	}
	for name, c := range map[string]struct {
		keys          Keyring
		label, sealed string
	}{
		"another label":   {keys, "blog/db/password", sealed},
		"another cluster": {NewSeed().Keyring(), "shop/db/password", sealed},
		"a worker":        {Seed{}.Keyring(), "shop/db/password", sealed},
		"truncated":       {keys, "shop/db/password", sealed[:len(sealed)-4]},
		"empty":           {keys, "shop/db/password", ""},
	} {
		if _, err := c.keys.Unseal(c.label, c.sealed); !errors.Is(err, ErrNoKey) {
			t.Errorf("%s: got %v, want ErrNoKey", name, err)
		}
	}
	if _, err := (Seed{}).Keyring().Seal("x", nil); err == nil {
		t.Error("a node without the seed can encrypt")
	}
}

func TestALineagePassesKeysForwardOnly(t *testing.T) {
	t.Parallel()
	seeds := []Seed{NewSeed(), NewSeed(), NewSeed()}
	var text []byte
	for i, next := range seeds[1:] {
		text = must(must(seeds[i].CA()).Endorse(must(next.CA()), text))
		if Inherits(string(text)) {
			t.Error("a CA inherits before it was given the key")
		}
		if text = must(next.Inherit(seeds[i], text)); !Inherits(string(text)) {
			t.Error("a CA does not inherit after it was given the key")
		}
	}
	for by, sealer := range seeds {
		sealed := must(sealer.Keyring().Seal("x", []byte("brie")))
		for of, holder := range seeds {
			if _, err := holder.Keyring(string(text)).Unseal("x", sealed); (err == nil) != (of >= by) {
				t.Errorf("seed %d unsealing a value of seed %d returned %v, want success only for the same or an earlier seed", of, by, err)
			}
		}
	}
	dir := t.TempDir()
	s := must(Open(dir))
	if err := errors.Join(s.SaveSeed(seeds[2]), s.SaveLineage(text)); err != nil {
		t.Fatal(err)
	}
	oldest := must(seeds[0].Keyring().Seal("x", nil))
	for _, keys := range []Keyring{must(Open(dir)).Keyring(""), must(ReadKeyring(dir, ""))} {
		if _, err := keys.Unseal("x", oldest); err != nil {
			t.Errorf("after a restart: %v", err)
		}
	}
	if got := string(must(Open(dir)).Lineage()); got != string(text) || strings.Count(got, earlierKeyLine) != 2 {
		t.Errorf("the saved lineage is %s, want the original text with two earlier keys", got)
	}
}
