package volumes_test

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"supd/supervisor/test/powertest"
	"supd/supervisor/test/waittest"
	"supd/volumes"
)

// powerImports returns the pool of a host below root, and two imports into it.
func powerImports(t *testing.T, root string) (p *volumes.Pool, imports []volumes.Import) {
	t.Helper()
	for n, subdir := range []string{"", "pgdata"} {
		imports = append(imports, volumes.Import{Source: fmt.Sprintf("%s/db%d", root, n), Subdir: subdir, Claim: claim(n, strings.ToLower(rand.Text()))})
	}
	if exists(t, root+"/node/volumes/.import/data/pgdata") {
		slices.Reverse(imports) // the interrupted one must come first
	}
	return open(t, volumes.Options{Dir: root + "/node/volumes", Home: root + "/node"}), imports
}

// TestImportPowerChild imports two directories, or finishes what a killed run has begun. An import records absolute
// paths, so each mount of the disk gets its own host.
func TestImportPowerChild(t *testing.T) {
	dir, say := powertest.Child(t)
	host := filepath.Base(dir)
	root := filepath.Join(dir, host)
	p, imports := powerImports(t, root)
	if !exists(t, root+"/node") {
		for _, im := range imports {
			must(t, os.MkdirAll(im.Source, 0o700))
			keepCanary(t, im.Source)
		}
		must(t, os.Mkdir(root+"/node", 0o711))
	}
	for _, path := range []string{dir, root} {
		d, err := os.Open(path)
		must(t, err)
		must(t, errors.Join(d.Sync(), d.Close()))
	}
	say("%s ready", host)
	for _, im := range imports {
		_, err := p.Import(im)
		must(t, err)
		say("%s imported %d", host, im.Claim.Ordinal)
	}
}

// After a power cut at any point, a finished import stays finished, and any other can be finished.
func TestLongImportPowerCut(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	powertest.Lives(t, powertest.Life{
		Child: "TestImportPowerChild", Cuts: 200, PerLife: 15, KillWithin: 100,
		Check: func(dir string, said []string) error {
			if len(said) == 0 {
				return nil
			}
			host, _, _ := strings.Cut(said[len(said)-1], " ")
			root := filepath.Join(dir, host)
			for _, pattern := range []string{"/node/volumes/.import/import", "/node/volumes/default/*/import"} {
				records, err := filepath.Glob(root + pattern)
				must(t, err)
				for _, path := range records { // the disk's contents are at another path now
					var r struct{ Source string }
					must(t, json.Unmarshal([]byte(read(t, path)), &r))
					change(t, path, "source", filepath.Join(root, filepath.Base(r.Source)))
				}
			}
			p, imports := powerImports(t, root)
			for _, im := range imports {
				done, err := p.Import(im)
				if err != nil {
					return err
				}
				if done.Contents != nil && slices.Contains(said, fmt.Sprintf("%s imported %d", host, im.Claim.Ordinal)) {
					return fmt.Errorf("the import of %s had finished, and was undone", im.Source)
				}
				if b, err := os.ReadFile(done.Path + "/canary"); err != nil || string(b) != canary {
					return fmt.Errorf("the imported file is %q, %v", b, err)
				}
			}
			if found := listed(t, p); len(found) != 2 || slices.ContainsFunc(found, func(f volumes.Found) bool { return !f.Used }) {
				return fmt.Errorf("listed %+v", found)
			}
			return nil
		},
	})
}
