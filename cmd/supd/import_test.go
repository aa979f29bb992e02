package main

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestImport runs the command on a node whose daemon is stopped. The steps build on each other.
func TestImport(t *testing.T) {
	t.Parallel()
	node, source := t.TempDir(), t.TempDir()
	if err := errors.Join(os.WriteFile(source+"/row", nil, 0o600), os.Symlink("/elsewhere", source+"/wal")); err != nil {
		t.Fatal(err)
	}
	const member, names = `{"id":"n.1","name":"n","member":true}`, " --member db-0 --volume data"
	for _, c := range []struct {
		identity, args string
		status         int
		want           string
	}{
		{"", source, exitUsage, "--member and --volume are required"},
		{"", "--unit db", exitUsage, "exactly one of -f, --member and --undo"},
		{"", "--unit db --undo --member db-1", exitUsage, "exactly one of"},
		{"", source + names + " --undo", exitUsage, "specify --unit"},
		{"", "--unit db* --undo", exitUsage, `invalid value "db*" for --unit`},
		{"", "--unit db " + source + names, exitUsage, "cannot be combined with a directory"},
		{"", "--unit db --member db", exitUsage, `invalid value "db" for --member`},
		{"", source + " more" + names, exitUsage, "Specify one directory"},
		{"", source + " --member db --volume data", exitUsage, `invalid value "db" for --member`},
		{"", source + " --member db-0 --volume ../x", exitUsage, "invalid value for --volume"},
		{"", source + names + " -n Shop", exitUsage, "invalid value for --namespace"},
		{"", source + " --member db-0 --volume " + strings.Repeat("x", 60), exitUsage, "too long"},
		{"", source + names, exitFailed, "not a node of a cluster"},
		{`{"id":"n.1","name":"n"}`, source + names, exitFailed, "not a node of a cluster"},
		{`{"id":"n.1","name":"n","member":true,"left":true}`, source + names, exitFailed, "not a node of a cluster"},
		{member, node + names, exitFailed, "part of supd's own directory"},
		{member, source + names + " --dry-run", exitOK, "can be imported as volume data-db-0"},
		{member, source + names + " --dry-run", exitOK, `1 symbolic link with an absolute or outside target, such as "wal"`},
		{member, source + names + " -n shop", exitOK, " -n shop\n"},
		{member, source + names + " -n shop", exitOK, "was already imported"},
		{member, source + names + " -n shop", exitOK, "will be listed as Found when supd is running"},
		{member, source + names, exitFailed, "does not exist"},
	} {
		if c.identity != "" {
			if err := os.WriteFile(node+"/node.json", []byte(c.identity), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		var out bytes.Buffer
		args := append([]string{"import", "--data-dir", node, "--socket", node + "/supd.sock"}, strings.Fields(c.args)...)
		if got := run(args, &out, &out); got != c.status || !strings.Contains(out.String(), c.want) {
			t.Fatalf("supd import %s: exit %d, want %d and %q:\n%s", c.args, got, c.status, c.want, &out)
		}
	}
	if rows, err := filepath.Glob(node + "/volumes/shop/data-db-0.*/data/row"); err != nil || len(rows) != 1 {
		t.Errorf("found the imported file at %q (%v), want exactly one match", rows, err)
	}
	if err := checkImporter(node, os.Geteuid()+1); err == nil || !strings.Contains(err.Error(), "must be run as "+userName(os.Geteuid())) {
		t.Errorf("as another user, got %v, want an error that names the daemon's user", err)
	}
}
