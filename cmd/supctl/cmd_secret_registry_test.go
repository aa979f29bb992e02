package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestDockerConfigMayHaveAByteOrderMark(t *testing.T) {
	t.Parallel()
	const config = `{"auths":{"example.com":{"auth":"YTpi"}}}`
	file := filepath.Join(t.TempDir(), "config.json")
	if err := os.WriteFile(file, []byte("\ufeff"+config), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := readDockerConfig(file); err != nil || string(got) != config {
		t.Errorf("got %s and error %v, want %s", got, err, config)
	}
}

func TestEndlessDockerConfigIsRefused(t *testing.T) {
	t.Parallel()
	if _, err := readDockerConfig("/dev/zero"); err == nil || !strings.Contains(err.Error(), "larger than the limit") {
		t.Errorf("got the error %v, want one about the size", err)
	}
}
