package definition

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// Source is one file of definitions. The extension of Name (.hcl, .yaml, .yml or .json) determines its format. For other
// names, the format is detected from the content.
type Source struct {
	Name string
	Data []byte
	// Dir is the directory for the relative paths of file(). If it is empty, file() is an error.
	Dir string
}

// Size returns the number of bytes in all files.
func Size(files []Source) (n int) {
	for _, f := range files {
		n += len(f.Data)
	}
	return n
}

// MaxSource is the maximum size of a file.
const MaxSource = 8 << 20

// StdinName stands for standard input, on the command line and in diagnostics.
const StdinName = "-"

var extensions = map[string]bool{".hcl": true, ".yaml": true, ".yml": true, ".json": true}

// Load reads the given paths. Each is a file, "-" for stdin, or a directory, whose definition files are read in name
// order without descending into subdirectories.
func Load(paths []string, stdin io.Reader) ([]Source, error) { return Options{}.Load(paths, stdin) }

// Load is like the function Load, with these options.
func (o Options) Load(paths []string, stdin io.Reader) ([]Source, error) {
	var out []Source
	for _, p := range paths {
		s, err := o.load(p, stdin)
		if err != nil {
			return nil, err
		}
		out = append(out, s...)
	}
	return out, nil
}

func (o Options) load(path string, stdin io.Reader) ([]Source, error) {
	if path == StdinName {
		data, err := readAll(stdin)
		if err != nil {
			return nil, fmt.Errorf("cannot read standard input: %w", err)
		}
		return []Source{{Name: "<stdin>", Data: data, Dir: "."}}, nil
	}

	info, err := os.Stat(path)
	if err != nil && (strings.HasPrefix(path, "https://") || strings.HasPrefix(path, "http://")) {
		return nil, errors.New("cannot read definitions from a URL. A definition runs programs on your hosts, " +
			"so download it (curl -fsSLO URL), review it, and then specify the local file")
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read definitions: %w", err)
	}
	if !info.IsDir() {
		return loadFile(path)
	}

	names, err := o.filesIn(path)
	if err != nil {
		return nil, fmt.Errorf("cannot read definitions: %w", err)
	}
	if len(names) == 0 {
		return nil, fmt.Errorf("cannot read definitions: directory %s contains no .hcl, .yaml, .yml or .json files", path)
	}

	var out []Source
	for _, n := range names {
		s, err := loadFile(n)
		if err != nil {
			return nil, err
		}
		out = append(out, s...)
	}
	return out, nil
}

// filesIn lists the definition files of a directory by name. It skips hidden names and does not follow directory symlinks.
func (o Options) filesIn(dir string) (paths []string, _ error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		switch path := filepath.Join(dir, e.Name()); {
		case strings.HasPrefix(e.Name(), "."):
		case e.IsDir() && o.Recursive:
			below, err := o.filesIn(path)
			if err != nil {
				return nil, err
			}
			paths = append(paths, below...)
		case !e.IsDir() && extensions[filepath.Ext(path)]:
			paths = append(paths, path)
		case o.Recursive && o.Warn != nil && isDirectory(path):
			o.Warn(path + " is skipped, because it is a symbolic link to a directory. To include it, name it with another -f")
		}
	}
	return paths, err
}

func isDirectory(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

func loadFile(path string) (_ []Source, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("cannot read definitions: %w", err)
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	data, err := readAll(f)
	if err != nil {
		return nil, fmt.Errorf("cannot read %s: %w", path, err)
	}
	return []Source{{Name: path, Data: data, Dir: dirOf(f)}}, nil
}

// LoadVarFile reads a file that sets variables.
func LoadVarFile(path string) (Source, error) {
	f, err := os.Open(path)
	if err != nil {
		return Source{}, fmt.Errorf("cannot read the variable file: %w", err)
	}
	defer f.Close()
	data, err := readAll(f)
	if err != nil {
		return Source{}, fmt.Errorf("cannot read the variable file %s: %w", path, err)
	}
	return Source{Name: path, Data: data, Dir: dirOf(f)}, nil
}

// dirOf returns the directory of a file. A pipe has none, so it gets the working directory.
func dirOf(f *os.File) string {
	if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
		return filepath.Dir(f.Name())
	}
	return "."
}

func readAll(r io.Reader) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, MaxSource+1))
	if err == nil && len(data) > MaxSource {
		err = fmt.Errorf("the input is larger than %d MiB", MaxSource>>20)
	}
	return data, err
}

// blockStart matches the beginning of an HCL file. No supported YAML document begins this way.
var blockStart = regexp.MustCompile(`^[a-z_]+[ \t]+("[^"\n]*"|[\w.-]+)[ \t]*\{`)

// IsHCL reports whether the file is read as HCL, and not as YAML or JSON.
func (s Source) IsHCL() bool {
	switch strings.ToLower(filepath.Ext(s.Name)) {
	case ".hcl":
		return true
	case ".yaml", ".yml", ".json":
		return false
	}
	for line := range bytes.Lines(bytes.TrimPrefix(s.Data, []byte("\ufeff"))) {
		line = bytes.TrimSpace(line)
		if len(line) == 0 || line[0] == '#' || bytes.HasPrefix(line, []byte("//")) {
			continue
		}
		return blockStart.Match(line) || bytes.HasPrefix(line, []byte("/*"))
	}
	return false
}

// unitSection matches a section header of a systemd unit. No definition begins this way.
var unitSection = regexp.MustCompile(`^\[(Unit|Service|Install|Socket|Timer|Mount|Path|X-[\w-]+)\]`)

// IsUnit reports whether the file is a systemd unit, which package unit converts.
func (s Source) IsUnit() bool {
	isLineBreak := func(r rune) bool { return r == '\n' || r == '\r' }
	for line := range bytes.FieldsFuncSeq(s.Data, isLineBreak) {
		line = bytes.TrimSpace(bytes.TrimPrefix(line, []byte("\ufeff")))
		switch {
		case unitSection.Match(line):
			return true
		case len(line) > 0 && line[0] != '#' && line[0] != ';':
			return filepath.Ext(s.Name) == ".service" && !s.IsHCL() && bytes.Contains(s.Data, []byte("\n[Service]"))
		}
	}
	return false
}
