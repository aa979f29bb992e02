package template

import (
	"testing"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"supd/supervisor/test/waittest"
)

func TestEveryCharacterSurvivesNormalization(t *testing.T) {
	t.Parallel()
	for r := range rune(waittest.Rounds(0x10000, utf8.MaxRune+1)) {
		if !utf8.ValidRune(r) {
			continue
		}
		text := "e" + string(r) + "\u0301"
		if c := carry(text); !norm.NFC.IsNormalString(c) || restore(c) != text {
			t.Fatalf("%+q is encoded as %+q and decoded as %+q, want a normalized encoding and the original text", text, c, restore(c))
		}
	}
}
