package storage

import (
	"bytes"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"supd/supervisor/agent/render"
	"supd/supervisor/spec"
)

// This file judges the files in a layer. A file's name or place decides only how loudly supd reports it. The layer is set
// aside in any case, unless it holds nothing but the image's own content and PID files.

const (
	// maxLayerData is the amount of changed files that is at risk even if the volumes are in use.
	maxLayerData = 100 << 20
	// maxLayerFiles bounds the changed files that one check visits. A layer with more counts as data.
	maxLayerFiles = 100_000
	// maxTemporaryFiles is the number of files after which a check skips the rest of temporaryDirs.
	maxTemporaryFiles = 1000
	// headSize is how much of a file is read to recognize its kind.
	headSize = 512
)

var (
	// temporaryDirs matches the directories for temporary files, caches and logs, and the first name below them.
	temporaryDirs = regexp.MustCompile(`^(/dev|/run|/tmp|/var/(cache|log|run|tmp)|.*?/\.cache)/[^/]+`)
	// toolCaches matches the directories in which package managers and language runtimes store files that they can recreate.
	toolCaches = regexp.MustCompile(`^/var/(lib/apt|cache/(apk|apt|debconf|fontconfig|ldconfig))/|/(\.npm|__pycache__|hsperfdata_[^/]+)/`)

	logDirs  = regexp.MustCompile(`/logs?/`)
	logNames = regexp.MustCompile(`[._-](log|out|err)([._-][^/]*)?$`)
	pidPaths = regexp.MustCompile(`(?i)pid|lock|/run/`)
	pidText  = regexp.MustCompile(`^\s*\d{1,7}\s*$`)
)

// layerContent describes the files that a process has changed in a layer. Paths are as the process sees them.
type layerContent struct {
	// changed means that the layer has files that the image cannot supply again.
	changed bool
	// bytes is the size of those files, without logs and temporary files.
	bytes int64
	// largest is the directory that holds most of the files that are not temporary.
	largest string
	// hasNew means that one of the files is not in the image, is not temporary and is not configuration.
	hasNew bool
	// temporary is the largest entry of temporaryDirs that may be a server's data, or "".
	temporary string
}

// atRisk reports whether the content looks like the data that belongs in the member's volumes.
func (c layerContent) atRisk(volumesAreEmpty func() bool) bool {
	return c.bytes > maxLayerData || (c.hasNew && volumesAreEmpty())
}

// layerReader compares the files of a layer with those of its image. Both fields are directories on the host.
type layerReader struct {
	files, image string
}

func (r layerReader) read() (content layerContent, err error) {
	byDir, byTemporary := map[string]int64{}, map[string]int64{}
	lastingFiles, temporaryFiles := 0, 0

	err = filepath.WalkDir(r.files, func(hostPath string, entry fs.DirEntry, err error) error {
		if isAbsent(err) { // the process has removed it
			return nil
		} else if err != nil {
			return err
		}
		path := strings.TrimPrefix(hostPath, r.files)
		isToolCache, temporary := toolCaches.MatchString(path), temporaryDirs.FindString(path)
		if (isToolCache && content.changed) || (temporary != "" && temporaryFiles > maxTemporaryFiles) {
			return fs.SkipDir
		}

		info, err := entry.Info()
		if isAbsent(err) {
			return nil
		} else if err != nil || !info.Mode().IsRegular() || info.Size() == 0 { // mount points are empty
			return err
		}
		if r.equalsImage(path, info) || r.isPIDFile(path, info) || isNamespaceFile(path) {
			return nil
		}

		content.changed = true
		switch {
		case isToolCache:
		case temporary != "":
			if isPlainLog := logDirs.MatchString(path) && logNames.MatchString(path) && r.isLog(path); !isPlainLog {
				byTemporary[temporary] += info.Size()
				temporaryFiles++
			}
		default:
			byDir[filepath.Dir(path)] += info.Size()
			content.hasNew = content.hasNew || (!spec.Covers("/etc", path) && r.imageLacks(path))
			if !r.isLog(path) {
				content.bytes += info.Size()
			}
			if lastingFiles++; lastingFiles > maxLayerFiles {
				content.bytes += maxLayerData + 1
				return fs.SkipAll
			}
		}
		return nil
	})

	content.largest, content.temporary = largestOf(byDir), largestOf(byTemporary)
	return content, err
}

// largestOf returns the first path with the greatest size, or "" if there is none.
func largestOf(sizes map[string]int64) (largest string) {
	for _, path := range slices.Sorted(maps.Keys(sizes)) {
		if sizes[path] > sizes[largest] {
			largest = path
		}
	}
	return largest
}

func (r layerReader) imageLacks(path string) bool {
	_, err := os.Lstat(r.image + path)
	return err != nil
}

// equalsImage reports whether a file has the image's content. The overlay copies a whole file when only its owner, mode or
// times change.
func (r layerReader) equalsImage(path string, info fs.FileInfo) bool {
	original, err := os.Lstat(r.image + path)
	if err != nil || !original.Mode().IsRegular() || original.Size() != info.Size() {
		return false
	}
	if original.ModTime().Equal(info.ModTime()) {
		return true
	}

	ours, err := openBelow(r.files, path)
	if err != nil {
		return false
	}
	defer ours.Close()
	theirs, err := openBelow(r.image, path)
	if err != nil {
		return false
	}
	defer theirs.Close()
	return sameBytes(ours, theirs, info.Size())
}

// sameBytes reports whether a and b begin with the same size bytes.
func sameBytes(a, b io.Reader, size int64) bool {
	chunk := min(size, 64<<10)
	fromA, fromB := make([]byte, chunk), make([]byte, chunk)
	for ; size > 0; size -= chunk {
		chunk = min(chunk, size)
		_, errA := io.ReadFull(a, fromA[:chunk])
		_, errB := io.ReadFull(b, fromB[:chunk])
		if errA != nil || errB != nil || !bytes.Equal(fromA[:chunk], fromB[:chunk]) {
			return false
		}
	}
	return true
}

func (r layerReader) isPIDFile(path string, info fs.FileInfo) bool {
	if info.Size() > headSize || !pidPaths.MatchString(path) {
		return false
	}
	return filepath.Ext(path) == ".pid" || pidText.Match(r.head(path))
}

// isNamespaceFile recognizes the file that the keeper adds. In most images /var/run leads to /run.
func isNamespaceFile(path string) bool {
	return path == render.NamespaceFile || "/var"+path == render.NamespaceFile
}

// isLog reports whether a file is a log for people to read. Many databases give such a name to their data, but that is not text.
func (r layerReader) isLog(path string) bool {
	if logDirs.MatchString(path) && logNames.MatchString(path) && filepath.Ext(path) == ".gz" {
		return true
	}
	return (logDirs.MatchString(path) || logNames.MatchString(path)) && isText(r.head(path))
}

// head returns the beginning of a file in the layer. It is empty if the file cannot be read, which then counts as data.
func (r layerReader) head(path string) []byte {
	file, err := openBelow(r.files, path)
	if err != nil {
		return nil
	}
	defer file.Close()

	head, err := io.ReadAll(io.LimitReader(file, headSize))
	if err != nil {
		return nil
	}
	return head
}

// isText reports whether the beginning of a file is text, which may have terminal colors.
func isText(head []byte) bool {
	isControl := func(b byte) bool { return b < ' ' && !strings.ContainsRune("\t\n\r\f\x1b", rune(b)) }
	return len(head) > 0 && !slices.ContainsFunc(head, isControl)
}

// openBelow opens a file in a directory that a member controls. It neither leaves the directory nor waits for a pipe.
func openBelow(dir, path string) (*os.File, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	return root.OpenFile(strings.TrimPrefix(path, "/"), os.O_RDONLY|unix.O_NONBLOCK, 0)
}
