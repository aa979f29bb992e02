package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/render"
	"supd/supervisor/keeper"
	"supd/supervisor/node/images"
	"supd/supervisor/spec"
	"supd/supervisor/sys/durable"
	"supd/supervisor/sys/xslices"
)

// A program in an image writes its changes to a layer, which is new at each start of the member. In a set with volumes, the
// layer of a process is not simply deleted:
//
//	RUN/.layers/kept/NAMESPACE/MEMBER/TIME.PROCESS    data at risk, until a user deletes it
//	RUN/.layers/trash/NAMESPACE/MEMBER/TIME.PROCESS   any other new files, for layerTrashKeep

const (
	keptLayers    = "kept"
	trashedLayers = "trash"
	layerTime     = "20060102T150405.000"

	// maxLayerData is the amount of new files that is at risk even if the volumes are in use.
	maxLayerData = 100 << 20
	// layerTrashKeep and maxTrashedLayers bound the trash of each member.
	layerTrashKeep   = 24 * time.Hour
	maxTrashedLayers = 5
	// layerGrace gives a process time to begin writing to its volumes before its layer is reported.
	layerGrace = 20 * time.Second
	// maxLayerWalk bounds the files that one check visits. A layer with more counts as data.
	maxLayerWalk = 100_000
)

var (
	// disposableDirs, and directories with one of disposableNames, hold temporary files, caches and logs.
	disposableDirs  = strings.Fields("/dev /run /tmp /var/cache /var/lib/apt /var/log /var/run /var/tmp")
	disposableNames = strings.Fields(".cache .npm __pycache__")
)

func oldLayersDir(dataDir, kind string) string {
	return filepath.Join(render.RunDir(dataDir), ".layers", kind)
}

func memberLayersDir(rd render.Renderer, kind string) string {
	return filepath.Join(oldLayersDir(rd.DataDir, kind), rd.Part.Key.Namespace, rd.Part.Key.Name())
}

// layerContent describes the files in a layer that are not disposable.
type layerContent struct {
	bytes int64
	// largest is the directory, as the process sees it, that holds most of the bytes.
	largest string
	// hasNew means that one of the files is not in the image and is not configuration.
	hasNew bool
}

// atRisk reports whether the content looks like the data that belongs in the member's volumes.
func (c layerContent) atRisk(volumesAreEmpty func() bool) bool {
	return c.bytes > maxLayerData || (c.hasNew && volumesAreEmpty())
}

func readLayer(dir string) (content layerContent, err error) {
	files, image := filepath.Join(dir, keeper.LayerFiles), filepath.Join(dir, render.LayerImageLink, images.RootDir)
	byDir, visited := map[string]int64{}, 0

	err = filepath.WalkDir(files, func(path string, entry fs.DirEntry, err error) error {
		if isAbsent(err) { // the process has removed it
			return nil
		} else if err != nil {
			return err
		}
		seen := strings.TrimPrefix(path, files)
		if entry.IsDir() && (slices.Contains(disposableDirs, seen) || slices.Contains(disposableNames, entry.Name())) {
			return fs.SkipDir
		}
		if visited++; visited > maxLayerWalk {
			content.bytes += maxLayerData + 1
			return fs.SkipAll
		}

		info, err := entry.Info()
		if isAbsent(err) {
			return nil
		} else if err != nil || !info.Mode().IsRegular() || info.Size() == 0 { // mount points are empty
			return err
		}
		content.bytes += info.Size()
		byDir[filepath.Dir(seen)] += info.Size()
		content.hasNew = content.hasNew || (!spec.Covers("/etc", seen) && render.IsMissing(image+seen))
		return nil
	})

	content.largest = "/"
	for _, name := range slices.Sorted(maps.Keys(byDir)) {
		if byDir[name] > byDir[content.largest] {
			content.largest = name
		}
	}
	return content, err
}

// volumesAreEmpty reports whether the member's own volumes hold no file with content. In doubt they are, which keeps a layer.
func volumesAreEmpty(rd render.Renderer) bool {
	own := xslices.Filter(rd.Part.Volumes, func(vol *state.Volume) bool { return vol.Template != spec.ImageDataVolume })
	if len(own) == 0 {
		own = rd.Part.Volumes
	}

	found := errors.New("found a file")
	return !slices.ContainsFunc(own, func(vol *state.Volume) bool {
		return errors.Is(filepath.WalkDir(vol.Path, func(_ string, entry fs.DirEntry, err error) error {
			if err != nil || !entry.Type().IsRegular() {
				return nil //nolint:nilerr // an unreadable part counts as empty
			}
			if info, err := entry.Info(); err == nil && info.Size() > 0 {
				return found
			}
			return nil
		}), found)
	})
}

// layersAtRisk returns the largest directory of each process whose current layer holds data. It skips younger layers.
func layersAtRisk(rd render.Renderer, minAge time.Duration) (dirs []string, err error) {
	if len(rd.Part.Volumes) == 0 {
		return nil, nil
	}
	for _, layer := range rd.LayersOfKind(render.ProcessLayer) {
		if link, err := os.Lstat(filepath.Join(layer, render.LayerImageLink)); err == nil && time.Since(link.ModTime()).Abs() < minAge {
			continue
		}
		content, err := readLayer(layer)
		if err != nil {
			return nil, err
		}
		if content.atRisk(func() bool { return volumesAreEmpty(rd) }) {
			dirs = append(dirs, content.largest)
		}
	}
	return dirs, nil
}

// oldLayers returns the member's kept or trashed layers, oldest first.
func oldLayers(rd render.Renderer, kind string) ([]string, error) {
	dir := memberLayersDir(rd, kind)
	entries, err := os.ReadDir(dir)
	if isAbsent(err) {
		return nil, nil
	}
	return xslices.Map(entries, func(entry fs.DirEntry) string { return filepath.Join(dir, entry.Name()) }), err
}

// addLayers adds the member's data in layers to a report.
func (mb *Member) addLayers(report *state.ProgramReport) error {
	if !mb.part.Template.PullsImages() {
		return nil
	}
	current, currentErr := layersAtRisk(mb.renderer, layerGrace)
	kept, keptErr := oldLayers(mb.renderer, keptLayers)
	if len(current) > 0 {
		report.InLayer = failure.OneLine(current[0])
	}
	if len(kept) > 0 {
		report.KeptLayer = kept[len(kept)-1]
	}
	return errors.Join(currentErr, keptErr)
}

// retireLayers removes the layers of the member's previous start, after setting aside those with files of value.
func (mb *Member) retireLayers() error {
	if render.IsMissing(mb.renderer.LayersDir()) {
		return nil
	}
	for _, layer := range mb.renderer.LayersOfKind(render.ProcessLayer) {
		if err := mb.setLayerAside(layer); err != nil {
			return fmt.Errorf("cannot keep the files that the previous start wrote outside its volumes: %w", err)
		}
	}
	return mb.discard(mb.renderer.LayersDir())
}

func (mb *Member) setLayerAside(layer string) error {
	if render.IsMissing(filepath.Join(layer, hasVolumesMarker)) {
		return nil
	}
	content, err := readLayer(layer)
	if err != nil || content.bytes == 0 {
		return err
	}

	kind := trashedLayers
	if content.atRisk(func() bool { return len(mb.part.Volumes) > 0 && volumesAreEmpty(mb.renderer) }) {
		kind = keptLayers
	}
	dir := memberLayersDir(mb.renderer, kind)
	process := strings.Split(filepath.Base(layer), ".")[1]
	target := filepath.Join(dir, time.Now().UTC().Format(layerTime)+"."+process)
	if err := durable.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := os.Rename(filepath.Join(layer, keeper.LayerFiles), target); err != nil {
		return err
	}
	if err := syncPaths(dir, layer); err != nil {
		return err
	}

	if kind == keptLayers {
		mb.opts.Logger.Warn("keeping data that a member stored outside its volumes. Delete it if it is no longer needed", "member", mb.part.Key.String(), "path", target)
		return nil
	}
	trashed, err := oldLayers(mb.renderer, trashedLayers)
	for _, old := range trashed[:max(0, len(trashed)-maxTrashedLayers)] {
		err = errors.Join(err, os.RemoveAll(old))
	}
	return err
}

// hasVolumesMarker is a file in the layer of a member with volumes. The View may no longer have the member when its run
// directory is removed.
const hasVolumesMarker = "has-volumes"

// makeLayers creates those of a rendering's layers that are missing.
func (mb *Member) makeLayers(r *render.Rendering) error {
	for _, layer := range r.Layers {
		err := os.MkdirAll(layer.Dir, 0o700)
		if err == nil {
			err = os.Symlink(layer.Image, filepath.Join(layer.Dir, render.LayerImageLink))
		}
		if errors.Is(err, fs.ErrExist) {
			err = nil
		}
		if err == nil && len(mb.part.Volumes) > 0 {
			err = os.WriteFile(filepath.Join(layer.Dir, hasVolumesMarker), nil, 0o600)
		}
		if err != nil {
			return render.WriteFailure(layer.Dir, err)
		}
	}
	return nil
}

// emptyLayerTrash deletes the trashed layers that are older than layerTrashKeep.
func emptyLayerTrash(dataDir string, now time.Time) error {
	trash := oldLayersDir(dataDir, trashedLayers)
	layers, err := fs.Glob(os.DirFS(trash), "*/*/*")
	for _, layer := range layers {
		name := filepath.Base(layer)
		trashed, parseErr := time.Parse(layerTime, name[:min(len(name), len(layerTime))])
		if parseErr == nil && now.Sub(trashed) > layerTrashKeep {
			err = errors.Join(err, os.RemoveAll(filepath.Join(trash, layer)))
		}
	}
	return err
}
