package series_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"supd/supervisor/programs/dbmanager/archive"
	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/programs/dbmanager/series"
)

// Each step of a case is "FILE=TEXT", which writes a file, "+VERSION" for a server that starts, or "-VERSION" for one that must not.
func TestServerStartsOnlyOnTheFilesOfItsOwnOrAnEarlierSeries(t *testing.T) {
	t.Parallel()
	for name, steps := range map[string]string{
		"new directory":                             "+10.11.19 +10.11.19",
		"earlier patch release":                     "+10.11.19 +10.11.3",
		"upgrade and downgrade":                     "+10.11.19 +11.8.9 -10.11.19 -11.4.2 +11.8.1",
		"numbers are not compared as text":          "+2.9.10 +v2.10.27 -v2.9.10",
		"directory without a record":                "old_info=11.8.9-MariaDB -10.11.19 -10.11.19 +11.8.9",
		"directory with both of the server's files": "old_info=10.11.3-MariaDB new_info=11.8.9-MariaDB -10.11.19",
		"upgrade without mariadb-upgrade":           "old_info=10.11.3-MariaDB +11.8.9 -10.11.19",
		"upgrade with mariadb-upgrade":              "old_info=10.11.3-MariaDB +11.8.9 new_info=11.8.9-MariaDB -10.11.19 +11.8.9",
		"earlier server that already runs":          "new_info=11.8.9-MariaDB .supd-series=10.11.19-MariaDB +10.11.19 +10.11.19 -10.6.1",
		"files replaced with later ones":            "old_info=10.11.3-MariaDB +10.11.19 old_info=11.8.9-MariaDB -10.11.19",
		"files replaced with earlier ones":          "old_info=11.8.9-MariaDB +11.8.9 old_info=10.11.3-MariaDB +10.11.19",
		"damaged record":                            ".supd-series=x +10.11.19 -10.6.1",
		"damaged record beside later files":         ".supd-series= new_info=11.8.9-MariaDB -10.11.19",
		"server of an unknown version":              "+11.8.9 +custom -10.11.19",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			for step := range strings.FieldsSeq(steps) {
				if file, text, isFile := strings.Cut(step, "="); isFile {
					if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
						t.Fatal(err)
					}
					continue
				}

				refusal := check(t, dir, step[1:])
				if got, want := refusal != "", step[0] == '-'; got != want {
					t.Fatalf("at %s in %q: got the refusal %q, want one: %t", step, steps, refusal, want)
				}
			}
		})
	}
}

func TestServerStartsIfItsSeriesCannotBeRecorded(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, ".supd-series"), 0o700); err != nil {
		t.Fatal(err)
	}
	if refusal := check(t, dir, "10.11.19"); refusal != "" {
		t.Errorf("got the refusal %q, want none", refusal)
	}
}

func TestRefusalNamesTheWayOut(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	check(t, dir, "11.8.9")

	for variable, want := range map[string]string{
		"SUP_NAMESPACE=shop":    "node h3 has the earlier series 10.11, which can damage them. Install 11.8 or later there, or run: supctl -n shop move m-0 --to",
		"PROGRAM_IN_IMAGE=true": "the image has the earlier series 10.11, which can damage them. Use an image with 11.8 or later.",
	} {
		if got := check(t, dir, "10.11.19", variable); !strings.Contains(got, want) {
			t.Errorf("with %s: got %q, want %q", variable, got, want)
		}
	}
}

// check returns the refusal of a server, or "".
func check(t *testing.T, dir, version string, env ...string) string {
	t.Helper()
	var refusal strings.Builder
	call := &manager.Call{
		Args: []string{"MariaDB", version, dir, filepath.Join(dir, "new_info"), filepath.Join(dir, "old_info")},
		Env:  append(env, "SUP_NODE=h3", "SUP_MEMBER=m-0"), Stdout: &refusal, Stderr: t.Output(),
	}
	if err := series.Check(t.Context(), &archive.Call{Call: call}); err != nil {
		t.Fatal(err)
	}
	return refusal.String()
}
