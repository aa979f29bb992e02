package storage

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"supd/raftstore/state"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/agent/render"
	"supd/supervisor/keeper"
	"supd/supervisor/node/images"
	"supd/supervisor/spec"
)

// tree maps the paths of files to their contents.
type tree map[string]string

func (files tree) write(t *testing.T, dir string) string {
	t.Helper()
	check(t, os.MkdirAll(dir, 0o755))
	for name, content := range files {
		check(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755))
		check(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644))
	}
	return dir
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// layeredMember is a member whose process runs in an image, on a layer that is older than layerGrace.
type layeredMember struct {
	*Member
	layer, image string
}

func newLayeredMember(t *testing.T, volume tree) layeredMember {
	t.Helper()
	process := spec.Process{Name: "data", Exec: spec.Exec{Image: "app:1", ImageDigest: "sha256:1"}}
	rd := render.Renderer{Host: render.Host{DataDir: t.TempDir()}, Part: reconcile.Part{
		Key:      reconcile.Key{Namespace: "default", Set: "app"},
		Template: &spec.Template{Processes: []spec.Process{process}, Images: []spec.Image{{Name: "app:1"}}},
		Volumes:  []*state.Volume{{Template: "data", Path: volume.write(t, t.TempDir())}},
	}}
	m := layeredMember{
		Member: &Member{opts: &Options{Logger: slog.New(slog.DiscardHandler)}, renderer: rd, part: rd.Part, saving: &sync.Mutex{}},
		layer:  rd.LayerDir(process.Exec, render.ProcessLayer, process.Name),
		image:  t.TempDir(),
	}
	m.start(t)
	return m
}

func (m layeredMember) start(t *testing.T) {
	t.Helper()
	check(t, m.makeLayers(&render.Rendering{Layers: []render.Layer{{Dir: m.layer, Image: m.image}}}))
	check(t, unix.Lutimes(filepath.Join(m.layer, render.LayerImageLink), make([]unix.Timeval, 2)))
}

func (m layeredMember) files() string { return filepath.Join(m.layer, keeper.LayerFiles) }

func (m layeredMember) report(t *testing.T) (report state.ProgramReport) {
	t.Helper()
	check(t, m.addLayers(&report))
	return report
}

// fate says where the member's old layers are, in words that are separated by spaces.
func (m layeredMember) fate(t *testing.T) string {
	t.Helper()
	var fates []string
	for _, kind := range []string{keptLayers, trashedLayers} {
		layers, err := oldLayers(m.renderer, kind)
		check(t, err)
		for _, layer := range layers {
			if hasPossibleDataSuffix(layer) {
				fates = append(fates, "week")
			} else {
				fates = append(fates, kind)
			}
		}
	}
	return strings.Join(fates, " ")
}

func TestTemporaryFilesAreReportedAndSetAside(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		layer, volume tree
		warning, fate string
	}{
		"a stream in /tmp":          {layer: tree{"tmp/nats/msgs/1.blk": "\x00"}, warning: "/tmp/nats", fate: "week"},
		"a segment named as a log":  {layer: tree{"var/log/kafka/0.log": "\x00\x01"}, warning: "/var/log/kafka", fate: "week"},
		"a zone in /var/cache":      {layer: tree{"var/cache/bind/zone": "row"}, warning: "/var/cache/bind", fate: "week"},
		"a database in a home":      {layer: tree{"root/.cache/db/rows": "row"}, warning: "/root/.cache/db", fate: "week"},
		"a counter in /var/tmp":     {layer: tree{"var/tmp/counter": "42\n"}, warning: "/var/tmp/counter", fate: "week"},
		"data beside a used volume": {layer: tree{"tmp/zookeeper/log.1": "\x00"}, volume: tree{"myid": "1"}, fate: "trash"},
		"logs and bytecode":         {layer: tree{"var/log/app/error.log": "started\n", "app/__pycache__/a.pyc": "\x00"}, fate: "trash"},
		"PID files":                 {layer: tree{"tmp/app.pid": "7\n/data\n", "run/app": "7\n", "opt/app/lock": "7"}},
		"the file from the keeper":  {layer: tree{render.NamespaceFile: "default"}},
	} {
		m := newLayeredMember(t, c.volume)
		c.layer.write(t, m.files())

		report := m.report(t)
		if report.InLayer != "" || (report.Warning == "") != (c.warning == "") || (c.warning != "" && !strings.Contains(report.Warning, " "+c.warning+" ")) {
			t.Errorf("%s: got %+v, want only a warning about %q", name, report, c.warning)
		}
		if got, err := TemporaryData(m.renderer); err != nil || strings.Join(got, "") != c.warning {
			t.Errorf("%s: a copy would mention %q (error %v), want %q", name, got, err, c.warning)
		}
		check(t, m.retireLayers())
		if got := m.fate(t); got != c.fate {
			t.Errorf("%s: the old layer's fate is %q, want %q", name, got, c.fate)
		}
	}
}

func TestPossibleDataOutlastsOtherTrash(t *testing.T) {
	t.Parallel()
	m := newLayeredMember(t, nil)
	tree{"tmp/db/rows": "row"}.write(t, m.files())
	check(t, m.retireLayers())
	for range maxTrashedLayers + 1 {
		m.start(t)
		tree{"etc/app.conf": "generated"}.write(t, m.files())
		check(t, m.retireLayers())
	}

	var waiting leftovers
	sweepAfter := func(d time.Duration) {
		now := time.Now().Add(d)
		dirs, err := layersInLastDay(m.renderer.DataDir, now)
		check(t, err)
		check(t, waiting.sweep(dirs, layerTrashKeep, now))
	}
	sweepAfter(time.Hour)
	sweepAfter(2 * layerTrashKeep)
	if got, warning := m.fate(t), m.report(t).Warning; got != "week" || !strings.Contains(warning, "/trash/default/app-0/") {
		t.Errorf("after two days: got the layers %q and the warning %q, want one layer and its path", got, warning)
	}
	sweepAfter(possibleDataKeep - layerTrashKeep + time.Minute)
	sweepAfter(possibleDataKeep + time.Hour)
	if got := m.fate(t); got != "" {
		t.Errorf("after a week: got the layers %q, want none", got)
	}
}

func TestOnlyChangedContentCountsAsData(t *testing.T) {
	t.Parallel()
	built := time.Unix(1_700_000_000, 0)
	for name, c := range map[string]struct {
		path, content string
		modified      time.Time
		atRisk        bool
	}{
		"a file with a new owner":         {path: "opt/app/lib", content: "code", modified: built},
		"a file with a new time":          {path: "opt/app/lib", content: "code", modified: time.Now()},
		"a log outside /var/log":          {path: "opt/kafka/logs/server.log.1", content: strings.Repeat("line\n", 200), modified: built},
		"a file that changed in place":    {path: "opt/app/lib", content: "rows", modified: time.Now(), atRisk: true},
		"a binary file named as a log":    {path: "opt/kafka/logs/0.log", content: "\x00", modified: built, atRisk: true},
		"a new file with an earlier time": {path: "opt/app/db", content: "code", modified: built, atRisk: true},
	} {
		m := newLayeredMember(t, tree{"db": "row"})
		writeLarge := func(dir, path, content string, modified time.Time) {
			file := filepath.Join(tree{path: content}.write(t, dir), path)
			check(t, os.Truncate(file, maxLayerData+1))
			check(t, os.Chtimes(file, modified, modified))
		}
		writeLarge(filepath.Join(m.image, images.RootDir), "opt/app/lib", "code", built)
		writeLarge(m.files(), c.path, c.content, c.modified)

		if got := m.report(t); (got.InLayer != "") != c.atRisk {
			t.Errorf("%s: got %+v, want data at risk: %t", name, got, c.atRisk)
		}
	}
}

func TestReplacedLayersFollowTheUsualRules(t *testing.T) {
	t.Parallel()
	m := newLayeredMember(t, nil)
	tree{"srv/db/table": "row"}.write(t, filepath.Join(m.layer, keeper.ReplacedLayerPrefix+"1"))
	tree{"srv/db/table": "new"}.write(t, filepath.Join(m.layer, keeper.FailedLayerFiles))

	kept := m.report(t).KeptLayer
	if got, err := os.ReadFile(filepath.Join(kept, "srv/db/table")); string(got) != "row" {
		t.Errorf("the kept layer %q has %q (error %v), want the row", kept, got, err)
	}
	check(t, m.retireLayers())
	if got, want := m.fate(t), "kept trash"; got != want {
		t.Errorf("got the layers %q, want %q", got, want)
	}
}
