package volumes

import (
	"strings"
	"testing"
)

func TestImportLocation(t *testing.T) {
	t.Parallel()
	for source, want := range map[string]string{
		"/":                     "system directory",
		"/etc":                  "system directory",
		"/etc/supd/secrets":     "system directory",
		"/var/lib/dpkg":         "system directory",
		"/usr/local/pgsql/data": "",
		"/srv":                  "contains supd's own directory",
		"/srv/supd":             "part of supd's own directory",
		"/srv/supd/volumes/a/b": "part of supd's own directory",
		"/srv/supd-old":         "",
		"/srv/sup":              "",
		"/var/lib/mysql":        "",
	} {
		if err := checkLocation(source, "/srv/supd"); (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: got %v, want %q", source, err, want)
		}
	}
}
