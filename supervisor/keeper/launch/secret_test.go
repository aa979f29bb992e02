package launch

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestSecretFilesFromWindows(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "password")
	for _, c := range []struct{ content, text, earlier string }{
		{"pw\n", "pw", "pw"},
		{"pw\r\n", "pw", "pw\r"},
		{"\ufeffpw\r\n", "pw", "\ufeffpw\r"},
		{"pw\r", "pw\r", "pw\r"},
		{"pw\n\n", "pw\n", "pw\n"},
		{"\ufeff\ufeffpw\r\r\n", "\ufeffpw\r", "\ufeff\ufeffpw\r\r"},
	} {
		if err := os.WriteFile(file, []byte(c.content), 0o600); err != nil {
			t.Fatal(err)
		}
		for text, want := range map[bool]string{true: c.text, false: c.earlier} {
			if got, err := (SecretEnv{File: file, Text: text}).Read(); err != nil || string(got) != want {
				t.Errorf("%q with Text %v gives %q, %v, want %q", c.content, text, got, err, want)
			}
		}
	}
}

func TestSecretArgs(t *testing.T) {
	t.Parallel()
	e := &Exec{Argv: []string{"db", "--password=" + SecretArg("PW"), "$(PW)"}}
	if err := Check(e); err != nil {
		t.Fatal(err)
	}
	got, err := withSecretArgs(e, []string{"PW=earlier", "PW=a=b $(PW)"})
	if err != nil || !slices.Equal(got.Argv, []string{"db", "--password=a=b $(PW)", "$(PW)"}) {
		t.Errorf("got %+v, %v, want the last value of PW in the placeholder only", got, err)
	}
	if !e.HasSecretArgs() {
		t.Error("the value was written into the request")
	}
	if _, err := withSecretArgs(e, nil); err == nil {
		t.Error("a placeholder without a variable is accepted")
	}
}
