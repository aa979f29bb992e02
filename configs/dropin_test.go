package configs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// withDropIns writes supd.yaml and the files of supd.d, and returns their sources and the drop-in directory.
func withDropIns(t *testing.T, main string, dropIns map[string]string) (DaemonSources, string) {
	t.Helper()
	file := writeDaemonFile(t, "supd.yaml", main+"name: n1\ndata_dir: "+t.TempDir()+"\n")
	dir := filepath.Join(filepath.Dir(file), "supd.d")
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	for name, text := range dropIns {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return DaemonSources{File: file}, dir
}

func TestDropInsOverrideInOrder(t *testing.T) {
	t.Parallel()
	if got := dropInDir(DefaultDaemonFile); got != DefaultDropInDir {
		t.Errorf("the default file has the drop-in directory %s, want %s", got, DefaultDropInDir)
	}
	s, dir := withDropIns(t, "api_rate: 1\napi_streams: 1\nsnapshot_keep: 1\nlog_level: warn\nlabels: {rack: r1, disk: ssd}\n", map[string]string{
		"10-a.yaml":          "api_rate: 2\napi_streams: 2\nlog_level: warn\nlabels: {Rack: r2}\n",
		"20-b.toml":          "api_rate = 3\n",
		"30-empty.yaml":      "# only a comment\n",
		"40-c.yaml.dpkg-old": "api_rate: 4\n",
		".50-hidden.yaml":    "not: valid\n",
	})
	s.Env = []string{"SUPD_LOG_LEVEL=debug"}
	d, err := LoadDaemon(s)
	if err != nil || d.APIRate != 3 || d.APIStreams != 2 || d.SnapshotKeep != 1 || d.LogLevel != "debug" || strings.Join(d.Labels, ",") != "Rack=r2" {
		t.Errorf("got %+v, %v; want each key from the last source that sets it", d, err)
	}
	got, err := s.Overrides()
	a, b := filepath.Join(dir, "10-a.yaml"), filepath.Join(dir, "20-b.toml")
	want := []Override{{"api_rate", s.File, b}, {"api_rate", a, b}, {"api_streams", s.File, a}, {"labels", s.File, a}}
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("overrides: %v (-want +got):\n%s", err, diff)
	}
}

func TestPendingDropInIsReadInItsPlace(t *testing.T) {
	t.Parallel()
	s, dir := withDropIns(t, "", map[string]string{"10-a.yaml": "api_rate: 2\nsnapshot_keep: 2\n", "70-c.yaml": "api_streams: 4\n"})
	s.Pending = map[string][]byte{
		filepath.Join(dir, "10-a.yaml"): []byte("api_rate: 5\n"),
		filepath.Join(dir, "50-b.yaml"): []byte("api_rate: 3\napi_streams: 3\n"),
	}
	if d, err := LoadDaemon(s); err != nil || d.APIRate != 3 || d.APIStreams != 4 || d.SnapshotKeep != DefaultDaemon().SnapshotKeep {
		t.Errorf("got %+v, %v; want the pending files to be read in name order, replacing those on disk", d, err)
	}
}

func TestErrorsNameTheDropIn(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"api_rat: 2\n":          `Did you mean "api_rate"?`,
		"api_rate: [\n":         "cannot read configuration file",
		"bootstrap_secret: x\n": "accessible to all users",
	} {
		s, dir := withDropIns(t, "", map[string]string{"10-a.yaml": text})
		file := filepath.Join(dir, "10-a.yaml")
		if err := os.Chmod(file, 0o644); err != nil {
			t.Fatal(err)
		}
		if _, err := LoadDaemon(s); err == nil || !strings.Contains(err.Error(), file) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q and the file's name", text, err, want)
		}
	}
}
