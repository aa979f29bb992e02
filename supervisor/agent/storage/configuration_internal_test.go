package storage

import (
	"encoding/base64"
	"testing"
)

func TestVerifiersMatchTheExampleOfRFC7677(t *testing.T) {
	t.Parallel()
	const salt = "W22ZaJ0SNY7soEsUEjb6gQ=="
	const want = "SCRAM-SHA-256$4096:" + salt + "$WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY=:wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU="
	rawSalt, err := base64.StdEncoding.DecodeString(salt)
	if err != nil {
		t.Fatal(err)
	}

	for _, password := range []string{want, "pencil", "pen\u00adcil", "\uff50encil"} { // SASLprep removes a soft hyphen, and folds a wide letter
		if got, err := scramVerifier(password, rawSalt); got != want || err != nil {
			t.Errorf("scramVerifier(%q) = %q, %v, want %q", password, got, err, want)
		}
	}
}
