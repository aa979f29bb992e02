package system

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"supd/supervisor/test/waittest"
)

// productionDatabases are the examples whose databases also have a definition in configs/examples/production.
var productionDatabases = []string{"postgres-ha", "mariadb-ha", "redis-ha"}

// TestSoakAllHostsLost loads the realistic databases into the production definitions, and destroys their lab. A new cluster
// must restore them from S3, with only the definitions and the secrets' values. SUPD_DATABASES names the examples (a,b).
func TestSoakAllHostsLost(t *testing.T) {
	waittest.Long(t)
	useDatabaseImage(t)
	repository := startLabRepository(t)

	names := productionDatabases
	if chosen := os.Getenv("SUPD_DATABASES"); chosen != "" && chosen != "all" {
		names = strings.Split(chosen, ",")
	}

	want := map[string][]string{}
	archived := t.Run("first cluster", func(t *testing.T) {
		databases := bootProduction(t, repository, names)
		for _, d := range databases {
			d.applyProduction(d.productionDefinition())
		}
		for _, d := range databases {
			d.loadAndArchive()
			want[d.name] = d.portableChecksums(d.set + "-0")
		}
	})
	if !archived {
		return
	}

	t.Run("new cluster", func(t *testing.T) {
		databases := bootProduction(t, repository, names)
		for _, d := range databases {
			d.applyProduction(d.addRestore(d.productionDefinition()))
		}
		for _, d := range databases {
			d.expectChecksums(want[d.name])
			d.awaitCondition("condition=BackedUp") // the restored set archives to the same place, and passes its restore test
		}
	})
}

// bootProduction starts a cluster with the secrets of the production definitions. Its hosts lose their power and their disks
// when the test ends.
func bootProduction(t *testing.T, repository *labRepository, names []string) (databases []*database) {
	t.Helper()
	shell := &database{t: t, lab: newDatabaseLab(t, "a restore after the loss of all hosts")}
	repository.announce(t, shell.lab)
	shell.do("up", fmt.Sprintf("new %d installed", outsideHost))
	repository.connect(t, shell.lab)
	shell.must(1, createRepositorySecret)

	for _, name := range names {
		d := readDatabase(t, name)
		d.lab = shell.lab
		d.must(1, "supctl secret create "+d.set+" --from-literal password="+superuserPassword)
		databases = append(databases, d)
	}
	return databases
}

func (d *database) productionDefinition() string {
	d.t.Helper()
	text, err := os.ReadFile(filepath.Join(d.lab.Layer(), "root/configs/examples/production", strings.TrimSuffix(d.name, "-ha")+".hcl"))
	if err != nil {
		d.t.Fatal(err)
	}
	return regexp.MustCompile(`(?m)^  (access|login|database) .*\n`).ReplaceAllString(string(text), "") // the test has its own roles
}

// addRestore adds a restore block for the definition's own archive.
func (d *database) addRestore(definition string) string {
	d.t.Helper()
	archive := regexp.MustCompile(`(?m)^  archive \{.*\n +to += (".*?")`).FindStringSubmatch(definition)
	if archive == nil {
		d.t.Fatalf("the production definition of %s has no archive block that begins with the field to", d.name)
	}
	restore := fmt.Sprintf("  restore {\n    from = %s\n    secret = \"s3\"\n    set = %q\n  }\n", archive[1], d.set)
	return strings.Replace(definition, archive[0], restore+archive[0], 1)
}

func (d *database) applyProduction(definition string) {
	d.t.Helper()
	apply := d.lab.Command(1, "supctl", "apply", "-f", "-")
	apply.Stdin = strings.NewReader(definition)
	if output, err := apply.CombinedOutput(); err != nil {
		d.t.Fatalf("cannot apply %s: %v: %s", d.set, err, output)
	}
}

func (d *database) awaitCondition(condition string) {
	d.t.Helper()
	if _, err := d.sh(1, "supctl wait sts/"+d.set+" --timeout 10m --for="+condition); err != nil {
		d.tell()
		d.t.Fatal(err)
	}
}

// loadAndArchive loads the data after the first base backup, so that PostgreSQL's restore must replay it.
func (d *database) loadAndArchive() {
	d.t.Helper()
	d.awaitCondition("ready")
	d.awaitCondition("condition=BackedUp")
	d.must(1, d.client("setup"))

	if d.name != archivedDatabase {
		d.must(1, "supctl backup "+d.set+" archive-base --wait")
	}
	d.must(1, "supctl backup "+d.set+" archive-check --wait")
}

// portableChecksums returns a member's checksums, without those of supd's accounts. Each cluster generates their passwords.
func (d *database) portableChecksums(member string) []string {
	d.t.Helper()
	output := d.must(1, d.client("checksums", member))
	if !strings.Contains(output, "shop") {
		d.t.Fatalf("the checksums of %s do not include the realistic database: %s", member, output)
	}
	return slices.DeleteFunc(strings.Split(output, "\n"), func(line string) bool { return strings.Contains(line, "supd_") })
}

func (d *database) expectChecksums(want []string) {
	d.t.Helper()
	d.awaitCondition("ready")
	for _, member := range d.members() {
		if got := d.portableChecksums(member.name); !slices.Equal(got, want) {
			d.t.Errorf("%s: got the checksums %q, want %q", member.name, linesNotIn(got, want), linesNotIn(want, got))
		}
	}
	d.t.Logf("compared %d lines of checksums on each member of %s", len(want), d.set)
}
