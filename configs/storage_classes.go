package configs

import (
	"fmt"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"supd/supervisor/spec"
)

// StorageClasses holds the directory of each of a node's storage classes, by name.
type StorageClasses map[string]string

// ParseStorageClasses reads classes in the form NAME=DIR.
func ParseStorageClasses(pairs []string) (StorageClasses, error) {
	out := StorageClasses{}
	for _, pair := range pairs {
		name, dir, ok := strings.Cut(pair, "=")
		if !ok {
			return nil, fmt.Errorf("expected NAME=DIR, such as fast=/mnt/nvme, but got %q", pair)
		}
		if _, repeated := out[name]; repeated {
			return nil, fmt.Errorf("class %s is specified twice, but a class has only one directory", name)
		}
		out[name] = dir
	}
	return out, nil
}

const classesKey = "storage_classes"

func classesHook(_, to reflect.Type, data any) (any, error) {
	text, isText := data.(string)
	if !isText || to != reflect.TypeFor[StorageClasses]() {
		return data, nil
	}
	return decodeClasses(text)
}

// decodeClasses parses YAML text, or the form NAME=DIR,NAME=DIR of a variable or flag.
func decodeClasses(text string) (StorageClasses, error) {
	if name, _, isPair := strings.Cut(text, "="); isPair && spec.CheckLabel(name) == nil {
		return ParseStorageClasses(strings.Split(text, ","))
	}

	var out StorageClasses
	if err := yaml.Unmarshal([]byte(text), &out); err != nil {
		return nil, fmt.Errorf("expected names with one directory each, such as {fast: /mnt/nvme}: %w", err)
	}
	return out, nil
}

// uniteClasses adds the classes of all other files to each file that sets the key. A later file then overrides only the
// classes that it names. Otherwise, the file of supd init would hide a class that is added to supd.yaml.
func uniteClasses(files []daemonFile) error {
	all, byFile := StorageClasses{}, map[int]StorageClasses{}
	for i, f := range files {
		if text, sets := f.keys[classesKey].(string); sets {
			own, err := decodeClasses(text)
			if err != nil {
				return fmt.Errorf("%s: invalid %s: %w", f.path, classesKey, err)
			}
			byFile[i] = own
			maps.Copy(all, own)
		}
	}
	if len(all) == 0 {
		return nil
	}

	for i, own := range byFile {
		united := maps.Clone(all)
		maps.Copy(united, own)
		files[i].keys[classesKey] = united.Setting().Value
	}
	return nil
}

// Setting returns the line of a configuration file that defines the classes.
func (cs StorageClasses) Setting() Setting {
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(cs)) {
		dir := strings.ReplaceAll(strconv.Quote(cs[name]), "#", `\x23`) // Edit would take it for a comment
		pairs = append(pairs, strconv.Quote(name)+": "+dir)
	}
	return Setting{Key: classesKey, Value: "{" + strings.Join(pairs, ", ") + "}"}
}

// problems returns the invalid settings. It examines no directory, because a missing disk must not keep supd from starting.
func (cs StorageClasses) problems(dataDir string) (out []string) {
	type use struct{ by, dir string }
	used := []use{{"data_dir", filepath.Clean(dataDir)}}

	for _, name := range slices.Sorted(maps.Keys(cs)) {
		if err := spec.CheckLabel(name); err != nil {
			out = append(out, fmt.Sprintf("invalid class name: %v", err))
		}
		dir := filepath.Clean(cs[name])
		if !filepath.IsAbs(dir) || dir == "/" {
			out = append(out, fmt.Sprintf("the directory of class %s must be an absolute path other than /, not %q", name, cs[name]))
			continue
		}

		for _, other := range used {
			if dir == other.dir {
				out = append(out, fmt.Sprintf("class %s and %s have the same directory, %s. Give each its own", name, other.by, dir))
			} else if spec.Covers(dir, other.dir) || spec.Covers(other.dir, dir) {
				out = append(out, fmt.Sprintf("the directories of class %s (%s) and %s (%s) must not be nested", name, dir, other.by, other.dir))
			}
		}
		used = append(used, use{"class " + name, dir})
	}
	return out
}
