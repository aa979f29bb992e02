package main

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"supd/supervisor/spec"
)

func TestReportAbandonsPartsThatCannotBeKilled(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		disk := make(chan string)
		defer close(disk)
		hung := reportPart{"check.txt", func(context.Context) (string, error) { return <-disk, nil }}

		began := time.Now()
		collectPart(t.Context(), hung, reportConfigTimeout)
		file := collectPart(t.Context(), hung, reportPartsTimeout)
		if took := time.Since(began); took >= 30*time.Second {
			t.Errorf("both stages took %s, want less than 30s", took)
		}
		if got, want := listMissing([]reportFile{file}), "check.txt: no result within 20s\n"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestShareable(t *testing.T) {
	t.Parallel()
	for message, want := range map[string]string{
		"cannot reach https://10.0.0.5:7950/readyz":    "cannot reach https://10.0.0.5:7950/readyz",
		`reason="supd-auth-v1.ab.cd.ef" index=4`:       `reason="(hidden)" index=4`,
		"GET https://app:p@ss@db/file?key=word failed": "GET https://(hidden)@db/file?(hidden) failed",
		"/mnt //app:word@nas/share cifs":               "/mnt //(hidden)@nas/share cifs",
		":s3,secret_access_key=word,region=eu:b":       ":s3,secret_access_key=(hidden),region=eu:b",
		"the hook failed" + spec.QuoteOutput("a\nrow"): "the hook failed (supctl status shows its output)",
	} {
		if got := shareable(message); got != want {
			t.Errorf("shareable(%q) = %q, want %q", message, got, want)
		}
	}
}

func TestReportFollowsNoLink(t *testing.T) {
	t.Parallel()
	name := filepath.Join(t.TempDir(), "report")
	if err := os.Symlink("other", name+".tar.gz"); err != nil {
		t.Fatal(err)
	}
	if err := saveReport(name, time.Now(), nil); !os.IsExist(err) {
		t.Errorf("got the error %v, want one about an existing file", err)
	}
}
