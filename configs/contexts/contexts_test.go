package contexts

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
)

func TestPath(t *testing.T) {
	t.Parallel()
	for want, env := range map[string]map[string]string{
		"":                              {},
		"/h/.config/supctl/config.yaml": {"HOME": "/h", "XDG_CONFIG_HOME": "relative"},
		"/x/supctl/config.yaml":         {"HOME": "/h", "XDG_CONFIG_HOME": "/x"},
		"own.yaml":                      {"HOME": "/h", "XDG_CONFIG_HOME": "/x", "SUPCTL_CONFIG": "own.yaml"},
	} {
		if got := Path(func(name string) string { return env[name] }); got != want {
			t.Errorf("Path(%v) = %q, want %q", env, got, want)
		}
	}
}

func add(name string) func(*Config) error {
	return func(c *Config) error {
		c.Contexts[name] = Context{Namespace: name}
		return nil
	}
}

func TestConcurrentUpdatesLoseNothing(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "new", "config.yaml")
	var wg sync.WaitGroup
	for i := range 4 {
		wg.Go(func() {
			if err := Update(t.Context(), path, add(strconv.Itoa(i))); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if c, err := Load(path); err != nil || len(c.Contexts) != 4 {
		t.Errorf("got %v, %v; want 4 contexts", c, err)
	}
	if info, err := os.Stat(path); err != nil || info.Mode() != 0o600 {
		t.Errorf("got %v, %v; want a file with mode 0600", info, err)
	}
}

func TestUpdateKeepsLinksAndBrokenFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	target, link, broken := filepath.Join(dir, "target"), filepath.Join(dir, "link"), filepath.Join(dir, "broken")
	const typo = "contexts: {a: {namspace: x}}\n"
	if err := errors.Join(os.WriteFile(target, nil, 0o600), os.Symlink(target, link), os.WriteFile(broken, []byte(typo), 0o600), Update(t.Context(), link, add("a"))); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Lstat(link); err != nil || info.Mode().Type() != fs.ModeSymlink {
		t.Errorf("got %v, %v; want the path to remain a symbolic link", info, err)
	}
	if c, err := Load(target); err != nil || c.Contexts["a"].Namespace != "a" {
		t.Errorf("got %v, %v; want context a in the link's target", c, err)
	}
	if err := Update(t.Context(), broken, add("b")); err == nil {
		t.Error("an unknown key was accepted")
	}
	if text, err := os.ReadFile(broken); err != nil || string(text) != typo {
		t.Errorf("got %q, %v; want the invalid file to be unchanged", text, err)
	}
}

func TestLoadExplainsCommonMistakes(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "config.yaml")
	for want, text := range map[string]string{
		"line 2: found a tab character":       "contexts:\n\tprod: {}\n",
		"line 1: found a non-breaking space":  "current_context:\u00a0prod\n",
		"line 2: found a non-breaking space":  "contexts:\n\u00a0\u00a0prod: {}\n",
		"line 1: found a Markdown code fence": "```yaml\ncontexts: {}\n```\n",
		"larger than the limit of 1 MiB":      strings.Repeat("#", 2<<20),
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Load(path); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
