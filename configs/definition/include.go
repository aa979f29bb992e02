package definition

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"supd/supervisor/core/template"
)

// maxIncluded is the maximum size of a file that file() reads.
const maxIncluded = 1 << 20

// The costs of finding and opening a file, and of each byte of its path.
const (
	includeWork template.Work = 200_000
	pathWork    template.Work = 2000
)

// include implements file(). Included files do not enlarge the budget.
func (p *parser) include(path string) (string, error) {
	p.work.Spend(includeWork + template.Work(len(path))*pathWork)
	if p.dir == "" {
		return "", errors.New("file() is available only in definitions that are read from disk")
	}

	if !filepath.IsAbs(path) {
		path = filepath.Join(p.dir, path)
	}
	data, err := readIncluded(path, p.dir)
	p.work.Spend(template.Bytes(2 * len(data)))
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		err = e.Err
	}

	switch {
	case err != nil:
		return "", fmt.Errorf("cannot read %s: %w", path, err)
	case len(data) > maxIncluded:
		return "", fmt.Errorf("cannot read %s: the file is larger than %d MiB. Store large files on the hosts instead", path, maxIncluded>>20)
	case !validText(data):
		return "", fmt.Errorf("cannot read %s: the file is not valid UTF-8 text", path)
	}
	return string(data), nil
}

// readIncluded reads a regular file below dir or below the working directory. The restriction keeps a definition that is under
// review from copying the reviewer's credentials into a plan.
func readIncluded(path, dir string) ([]byte, error) {
	path, err := realPath(path)
	if err != nil {
		return nil, err
	}
	if !isBelow(path, dir) && !isBelow(path, ".") {
		return nil, errors.New("file() reads only files below the definition's directory or the working directory. " +
			"Copy the file, or run supctl in a directory that contains both files")
	}
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() { // opening a pipe would block
		return nil, errors.New("not a regular file")
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, maxIncluded+1))
}

// realPath returns the absolute path of a file, without symbolic links.
func realPath(path string) (string, error) {
	if !filepath.IsAbs(path) {
		wd, err := os.Getwd()
		if err != nil {
			return "", err
		}
		path = wd + "/" + path // Join would resolve a leading .. before the links in wd
	}
	return filepath.EvalSymlinks(path)
}

// isBelow reports whether a real path is in dir or in one of its subdirectories.
func isBelow(path, dir string) bool {
	dir, err := realPath(dir)
	if err != nil {
		return false
	}
	rel, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(rel)
}
