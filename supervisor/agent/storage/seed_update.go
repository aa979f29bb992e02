package storage

import (
	"bufio"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	continuity "github.com/containerd/continuity/fs"
	"golang.org/x/sys/unix"

	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/render"
	"supd/supervisor/node/images"
	"supd/supervisor/spec"
	"supd/volumes"
)

// A VOLUME often holds code or default configuration. So when the image changes, a directory of spec.ImageDataVolume gets the
// new image's files in place of those that the member has not changed. The member can write to that volume, so every path
// is resolved inside it.

const (
	// seedRecordsDir is in the volume, so that moves and snapshots keep each record with its directory.
	seedRecordsDir = ".supd-seeds"
	maxSeedRecord  = 256 << 20
	// staleSeedFile is in the run directory. It has an epoch, and why that start has kept the files of an earlier image.
	staleSeedFile = "stale-seed"
)

// seedRecord says what images have put into a directory.
type seedRecord struct {
	// Image names the latest image that the directory was compared with.
	Image string   `json:"image"`
	Files seedTree `json:"files"`
}

// seededDir is a directory of spec.ImageDataVolume.
type seededDir struct {
	// base is the volume's path on the host.
	base  string
	mount spec.Mount
	// nested are the relative paths of other such directories below this one, which have their own records.
	nested []string
}

// seededDirs returns the directories that one process has in spec.ImageDataVolume.
func seededDirs(p spec.Process, dirs map[string]volumes.Dir) (seeded []seededDir) {
	base := dirs[spec.ImageDataVolume].Data
	if base == "" || p.Runtime() != spec.PulledImage {
		return nil
	}
	for _, m := range p.Mounts {
		if !m.IsImageData(p.Name) {
			continue
		}
		dir := seededDir{base: base, mount: m}
		for _, other := range p.Mounts {
			if below, ok := strings.CutPrefix(other.MountPath, m.MountPath+"/"); ok && other.IsImageData(p.Name) {
				dir.nested = append(dir.nested, below)
			}
		}
		seeded = append(seeded, dir)
	}
	return seeded
}

// needsSeed reports whether the directory has yet to be filled.
func (d seededDir) needsSeed() bool {
	dir := filepath.Join(d.base, d.mount.SubPath)
	return render.IsMissing(dir) || isOnlyParent(dir)
}

// updateSeeds makes the member's directories follow their images. It needs the layers of the previous start. A directory that
// cannot be updated does not prevent the start, and is reported until the next one.
func (mb *Member) updateSeeds(dirs map[string]volumes.Dir) error {
	var stale error
	for _, p := range mb.part.Template.Processes {
		for _, dir := range seededDirs(p, dirs) {
			if dir.needsSeed() {
				continue
			}
			if err := dir.update(mb.renderer.ImageRoot(p.Exec), mb.previousImageRoot(p)); err != nil {
				stale = fmt.Errorf("%s still has the files of an earlier image in %s: %w", mb.part.Key.Name(), dir.mount.MountPath, err)
				mb.opts.Logger.Warn("not updating a directory from the new image", "member", mb.part.Key.String(), "path", dir.mount.MountPath, "err", err)
			}
		}
	}
	if stale == nil {
		return nil
	}
	return os.WriteFile(filepath.Join(mb.renderer.Dir(), staleSeedFile), fmt.Appendf(nil, "%d %v", mb.step.Epoch, stale), 0o600)
}

// staleSeedWarning returns what updateSeeds has left undone at the member's current start, or "".
func (mb *Member) staleSeedWarning() (string, error) {
	text, err := os.ReadFile(filepath.Join(mb.renderer.Dir(), staleSeedFile))
	if isAbsent(err) {
		return "", nil
	}
	epoch, warning, _ := strings.Cut(string(text), " ")
	if mb.part.Member == nil || epoch != strconv.FormatUint(mb.part.Member.Epoch, 10) {
		return "", err
	}
	return failure.OneLine(warning), err
}

// previousImageRoot returns the image of the process's previous start on this node, or its current image if that is unknown.
func (mb *Member) previousImageRoot(p spec.Process) string {
	for _, layer := range mb.renderer.LayersOfKind(render.ProcessLayer) {
		if image, err := os.Readlink(filepath.Join(layer, render.LayerImageLink)); err == nil && processOfLayer(layer) == p.Name {
			return filepath.Join(image, images.RootDir)
		}
	}
	return mb.renderer.ImageRoot(p.Exec)
}

// imageName identifies an unpacked image on all nodes.
func imageName(imageRoot string) string { return filepath.Base(filepath.Dir(imageRoot)) }

// update makes the directory follow an image. Release 0.4.0 wrote no records, so previous stands in for a missing one.
func (d seededDir) update(image, previous string) error {
	record, err := d.readRecord()
	if isAbsent(err) {
		record, err = d.recordImage(previous)
	}
	if err != nil || record.Image == imageName(image) {
		return err
	}

	next, err := d.describeImage(image)
	if err != nil {
		return err
	}
	record.Image = imageName(image)
	if len(next) == 0 { // an image without that path is no reason to delete anything
		return d.writeRecord(record)
	}

	isSeeded := func(name string) bool { return record.Files[name] != seedFile{} || next[name] != seedFile{} }
	present, err := d.describe(d.base, d.mount.SubPath, func(name string, size int64) (examine, hash bool) {
		return isSeeded(name), size == record.Files[name].Size || size == next[name].Size
	})
	if err != nil {
		return err
	}

	switch plan := planSeed(record.Files, next, present); {
	case plan.isEmpty():
	case plan.inUse != "":
		return cmp.Or(d.writeRecord(record), fmt.Errorf("it has changed the binary file %s, so the directory may hold a database. "+
			"To discard all its files and get the new image's, stop the member and delete %s in the volume %s",
			path.Join(d.mount.MountPath, plan.inUse), d.mount.SubPath, spec.ImageDataVolume))
	default:
		if err := d.apply(plan, image); err != nil {
			return err
		}
	}
	record.Files = next
	return d.writeRecord(record)
}

// apply changes the directory. Each file is replaced atomically, so the next start completes an interrupted plan.
func (d seededDir) apply(plan seedPlan, image string) (err error) {
	volume, err := os.OpenRoot(d.base)
	if err != nil {
		return err
	}
	defer volume.Close()

	staged := d.mount.SubPath + ".supd-next"
	if err := volume.RemoveAll(staged); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, volume.RemoveAll(staged)) }()
	if err := seed(image, d.mount.MountPath, d.base, staged); err != nil {
		return err
	}

	for _, name := range plan.remove {
		err := volume.Remove(path.Join(d.mount.SubPath, name))
		if err != nil && !errors.Is(err, unix.ENOTEMPTY) { // the member has its own files there
			return err
		}
	}
	for _, name := range plan.put {
		err := volume.Rename(path.Join(staged, name), path.Join(d.mount.SubPath, name))
		if err != nil && !errors.Is(err, fs.ErrExist) { // such a directory stays
			return err
		}
	}

	parents := map[string]bool{}
	for _, name := range slices.Concat(plan.remove, plan.put) {
		parents[path.Dir(path.Join(d.mount.SubPath, name))] = true
	}
	for parent := range parents {
		if err := syncBelow(d.base, parent); err != nil && !isAbsent(err) {
			return err
		}
	}
	return nil
}

func syncBelow(base, name string) error {
	file, err := openBelow(base, name)
	if err != nil {
		return err
	}
	return errors.Join(file.Sync(), file.Close())
}

func (d seededDir) recordName() string {
	return fmt.Sprintf("%s/%x.json", seedRecordsDir, sha256.Sum256([]byte(d.mount.SubPath)))
}

func (d seededDir) readRecord() (record seedRecord, err error) {
	file, err := openBelow(d.base, d.recordName())
	if err != nil {
		return record, err
	}
	defer file.Close()

	if err := json.NewDecoder(io.LimitReader(file, maxSeedRecord)).Decode(&record); err != nil {
		return record, fmt.Errorf("cannot read %s in the volume %s: %w. Delete that file", d.recordName(), spec.ImageDataVolume, err)
	}
	return record, nil
}

// recordImage records that the directory was filled from an image.
func (d seededDir) recordImage(image string) (seedRecord, error) {
	files, err := d.describeImage(image)
	if err != nil {
		return seedRecord{}, err
	}
	record := seedRecord{Image: imageName(image), Files: files}
	return record, d.writeRecord(record)
}

func (d seededDir) writeRecord(record seedRecord) error {
	content, err := json.Marshal(record)
	if err != nil {
		return err
	}
	return render.File{Base: d.base, Rel: d.recordName(), Content: content, Mode: 0o600, UID: -1, GID: -1}.Write()
}

// describeImage returns what an image has at the directory's path.
func (d seededDir) describeImage(image string) (seedTree, error) {
	source, err := continuity.RootPath(image, d.mount.MountPath)
	if err != nil {
		return nil, err
	}
	return d.describe(image, "."+strings.TrimPrefix(source, image), func(string, int64) (examine, hash bool) { return true, true })
}

// describe returns the tree at top below dir. The entries that need no examination are listed, but not opened.
func (d seededDir) describe(dir, top string, needs func(name string, size int64) (examine, hash bool)) (seedTree, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer root.Close()

	tree := seedTree{}
	for pending := []string{"."}; len(pending) > 0; pending = pending[1:] {
		name, full := pending[0], path.Join(top, pending[0])
		info, err := root.Lstat(full)
		if isAbsent(err) || slices.Contains(d.nested, name) {
			continue
		} else if err != nil {
			return nil, err
		}

		owner := info.Sys().(*syscall.Stat_t)
		entry := seedFile{Mode: info.Mode(), UID: owner.Uid, GID: owner.Gid}
		if info.Mode().IsRegular() {
			entry.Size = info.Size()
		}

		switch examine, hash := needs(name, entry.Size); {
		case !examine:
		case info.Mode().IsRegular():
			entry.Content, entry.Binary, err = examineFile(root, full, hash)
		case info.Mode().Type() == fs.ModeSymlink:
			entry.Content, err = root.Readlink(full)
		case info.IsDir():
			var children []string
			children, err = namesIn(root, full)
			for _, child := range children {
				pending = append(pending, path.Join(name, child))
			}
		}
		if err != nil {
			return nil, err
		}
		tree[name] = entry
	}
	return tree, nil
}

func namesIn(root *os.Root, name string) ([]string, error) {
	dir, err := root.OpenFile(name, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	return dir.Readdirnames(-1)
}

// examineFile returns the hash of a file if that is requested, and whether the file is binary.
func examineFile(root *os.Root, name string, hash bool) (sum string, binary bool, err error) {
	file, err := root.OpenFile(name, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return "", false, err
	}
	defer file.Close()

	content := bufio.NewReader(file)
	head, err := content.Peek(headSize)
	if err != nil && !errors.Is(err, io.EOF) {
		return "", false, err
	}
	binary = len(head) > 0 && !isText(head)
	if !hash {
		return "", binary, nil
	}

	digest := sha256.New()
	_, err = io.Copy(digest, content)
	return fmt.Sprintf("%x", digest.Sum(nil)), binary, err
}
