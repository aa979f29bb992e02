package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/render"
	"supd/supervisor/keeper"
	"supd/supervisor/node/images"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
	"supd/supervisor/sys/durable"
	"supd/supervisor/sys/xslices"
)

// A program in an image writes its changes to a layer. The layer is new at each start of the member, and after the keeper has
// replaced it in a crash loop. The old layer of a process is not simply deleted:
//
//	RUN/.layers/kept/NAMESPACE/MEMBER/TIME.PROCESS         data at risk, until a user deletes it
//	RUN/.layers/trash/NAMESPACE/MEMBER/TIME.PROCESS.data   files that may be the only data, for possibleDataKeep
//	RUN/.layers/trash/NAMESPACE/MEMBER/TIME.PROCESS        any other changed files, for layerTrashKeep

const (
	keptLayers         = "kept"
	trashedLayers      = "trash"
	layerTime          = "20060102T150405.000"
	possibleDataSuffix = ".data"

	// layerTrashKeep and maxTrashedLayers bound the trash of each member, except for the layers with possibleDataSuffix.
	layerTrashKeep   = 24 * time.Hour
	maxTrashedLayers = 5
	possibleDataKeep = 7 * 24 * time.Hour
	// layerGrace gives a process time to begin writing to its volumes before its layer is reported.
	layerGrace = 20 * time.Second
)

func oldLayersDir(dataDir, kind string) string {
	return filepath.Join(render.RunDir(dataDir), ".layers", kind)
}

func memberLayersDir(rd render.Renderer, kind string) string {
	return filepath.Join(oldLayersDir(rd.DataDir, kind), rd.Part.Key.Namespace, rd.Part.Key.Name())
}

// readLayer reads a directory with the files of a layer, such as keeper.LayerFiles.
func readLayer(layer, name string) (layerContent, error) {
	return layerReader{files: filepath.Join(layer, name), image: filepath.Join(layer, render.LayerImageLink, images.RootDir)}.read()
}

func processOfLayer(layer string) string { return strings.Split(filepath.Base(layer), ".")[1] }

// hasPossibleDataSuffix examines the name of a trashed layer, whose process may be named like the suffix.
func hasPossibleDataSuffix(layer string) bool {
	name := filepath.Base(layer)
	return strings.HasSuffix(name[min(len(name), len(layerTime)+1):], possibleDataSuffix)
}

// guardsOwnData reports whether a layer belongs to a built-in Program, which knows where its server keeps data.
func guardsOwnData(rd render.Renderer, layer string) bool {
	return rd.Part.Template != nil && slices.ContainsFunc(rd.Part.Template.Processes, func(p spec.Process) bool {
		return p.Name == processOfLayer(layer) && builtin.Of(p.Exec) != nil
	})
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
			if err == nil && entry.IsDir() && entry.Name() == seedRecordsDir {
				return fs.SkipDir
			}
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

// layerData names the data in a member's current layers, with at most one path for each process.
type layerData struct {
	atRisk []string
	// temporary are paths in temporary directories, which may hold the only data because the volumes are empty.
	temporary []string
}

// findLayerData examines the member's current layers. It skips those that are younger than minAge.
func findLayerData(rd render.Renderer, minAge time.Duration) (found layerData, err error) {
	if len(rd.Part.Volumes) == 0 {
		return found, nil
	}
	noDataInVolumes := sync.OnceValue(func() bool { return volumesAreEmpty(rd) })

	for _, layer := range rd.LayersOfKind(render.ProcessLayer) {
		if link, err := os.Lstat(filepath.Join(layer, render.LayerImageLink)); err == nil && time.Since(link.ModTime()).Abs() < minAge {
			continue
		}
		content, err := readLayer(layer, keeper.LayerFiles)
		if err != nil {
			return found, err
		}
		if content.atRisk(noDataInVolumes) {
			found.atRisk = append(found.atRisk, content.largest)
		}
		if content.temporary != "" && !guardsOwnData(rd, layer) && noDataInVolumes() {
			found.temporary = append(found.temporary, content.temporary)
		}
	}
	return found, nil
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
	replacedErr := mb.setReplacedLayersAside()
	current, currentErr := findLayerData(mb.renderer, layerGrace)
	kept, keptErr := oldLayers(mb.renderer, keptLayers)
	trashed, trashedErr := oldLayers(mb.renderer, trashedLayers)

	if len(current.atRisk) > 0 {
		report.InLayer = failure.OneLine(current.atRisk[0])
	}
	if len(kept) > 0 {
		report.KeptLayer = kept[len(kept)-1]
	}

	var warnings []string
	if len(current.temporary) > 0 {
		warnings = append(warnings, fmt.Sprintf("the volumes of %s are empty, so %s may hold its only data, which does not survive a move or the member's next start. "+
			"Make the server use a volume, or mount a scratch directory if the files are disposable", mb.part.Key.Name(), current.temporary[0]))
	}
	if possibleData := xslices.Filter(trashed, hasPossibleDataSuffix); len(possibleData) > 0 && volumesAreEmpty(mb.renderer) {
		warnings = append(warnings, fmt.Sprintf("the temporary files that %s wrote earlier may be its data, and stay for 7 days in %s on node %s",
			mb.part.Key.Name(), possibleData[len(possibleData)-1], mb.opts.Node))
	}
	stale, staleErr := mb.staleSeedWarning()
	report.Warning = cmp.Or(report.Warning, failure.OneLine(strings.Join(warnings, ". Also, ")), stale)
	return errors.Join(replacedErr, currentErr, keptErr, trashedErr, staleErr)
}

// setReplacedLayersAside takes over the layers that the keeper has replaced.
func (mb *Member) setReplacedLayersAside() error {
	for _, layer := range mb.renderer.LayersOfKind(render.ProcessLayer) {
		names, _ := fs.Glob(os.DirFS(layer), keeper.ReplacedLayerPrefix+"*") // the pattern is valid
		for _, name := range names {
			if err := mb.setLayerAside(layer, name); err != nil {
				return err
			}
		}
	}
	return nil
}

// retireLayers removes the layers of the member's previous start, after setting aside those with changed files.
func (mb *Member) retireLayers() error {
	if render.IsMissing(mb.renderer.LayersDir()) {
		return nil
	}
	mb.saving.Lock() // a report also sets layers aside
	defer mb.saving.Unlock()

	err := mb.setReplacedLayersAside()
	for _, layer := range mb.renderer.LayersOfKind(render.ProcessLayer) {
		if hadVolumes(layer) {
			err = errors.Join(err, mb.setLayerAside(layer, keeper.FailedLayerFiles), mb.setLayerAside(layer, keeper.LayerFiles))
		}
	}
	if err != nil {
		return fmt.Errorf("cannot keep the files that the previous start wrote outside its volumes: %w", err)
	}
	return mb.discard(mb.renderer.LayersDir())
}

// setLayerAside moves the directory name of a layer to the kept layers or to the trash, if it has changed files.
func (mb *Member) setLayerAside(layer, name string) error {
	content, err := readLayer(layer, name)
	if err != nil {
		return err
	}
	if !content.changed {
		return os.RemoveAll(filepath.Join(layer, name))
	}

	// After a move the member's volumes are no longer known, and may have been empty.
	knowsVolumes := len(mb.part.Volumes) > 0
	mayBeEmpty := sync.OnceValue(func() bool { return volumesAreEmpty(mb.renderer) })
	mayBeData := content.hasNew || (content.temporary != "" && !guardsOwnData(mb.renderer, layer))

	kind, suffix := trashedLayers, ""
	switch {
	case !hadVolumes(layer) || name == keeper.FailedLayerFiles:
	case content.atRisk(func() bool { return knowsVolumes && mayBeEmpty() }):
		kind = keptLayers
	case mayBeData && mayBeEmpty():
		suffix = possibleDataSuffix
	}

	dir := memberLayersDir(mb.renderer, kind)
	if err := durable.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	target := unusedLayerPath(dir, processOfLayer(layer)+suffix)
	if err := os.Rename(filepath.Join(layer, name), target); err != nil {
		return err
	}
	if err := syncPaths(dir, layer); err != nil {
		return err
	}

	if kind == keptLayers {
		mb.opts.Logger.Warn("keeping data that a member stored outside its volumes. Delete it if it is no longer needed", "member", mb.part.Key.String(), "path", target)
		return nil
	}
	return trimLayerTrash(mb.renderer)
}

// unusedLayerPath names a layer in dir by the current time, or by a slightly later one if that name is taken.
func unusedLayerPath(dir, label string) string {
	for at := time.Now().UTC(); ; at = at.Add(time.Millisecond) {
		path := filepath.Join(dir, at.Format(layerTime)+"."+label)
		if _, err := os.Lstat(path); err != nil {
			return path
		}
	}
}

// trimLayerTrash applies maxTrashedLayers.
func trimLayerTrash(rd render.Renderer) error {
	trashed, err := oldLayers(rd, trashedLayers)
	trashed = slices.DeleteFunc(trashed, hasPossibleDataSuffix)
	for _, old := range trashed[:max(0, len(trashed)-maxTrashedLayers)] {
		err = errors.Join(err, os.RemoveAll(old))
	}
	return err
}

// hasVolumesMarker is a file in the layer of a member with volumes. The View may no longer have the member when its run
// directory is removed.
const hasVolumesMarker = "has-volumes"

func hadVolumes(layer string) bool { return !render.IsMissing(filepath.Join(layer, hasVolumesMarker)) }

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

// layersInLastDay returns the trashed layers that have at most layerTrashKeep left by the host's clock.
func layersInLastDay(dataDir string, now time.Time) (dirs []string, _ error) {
	trash := oldLayersDir(dataDir, trashedLayers)
	layers, err := fs.Glob(os.DirFS(trash), "*/*/*")
	for _, layer := range layers {
		name := filepath.Base(layer)
		trashed, parseErr := time.Parse(layerTime, name[:min(len(name), len(layerTime))])
		keep := layerTrashKeep
		if hasPossibleDataSuffix(name) {
			keep = possibleDataKeep
		}
		if parseErr == nil && now.Sub(trashed) > keep-layerTrashKeep {
			dirs = append(dirs, filepath.Join(trash, layer))
		}
	}
	return dirs, err
}
