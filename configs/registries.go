package configs

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Registry holds the settings for one host from which images are pulled.
type Registry struct {
	// Mirrors are tried in order before the host itself. Each is [SCHEME://]HOST[/PREFIX].
	Mirrors []string `yaml:"mirrors,omitempty"`
	// CAFile has certificates that are trusted in addition to the system's.
	CAFile    string `yaml:"ca_file,omitempty"`
	PlainHTTP bool   `yaml:"plain_http,omitempty"`
}

// Registries holds the settings by host, as in "docker.io" or "registry.example.com:5000".
type Registries map[string]Registry

// flattenToYAML converts an object to YAML text, because viper would change the case of its keys and split them at dots.
func flattenToYAML(raw map[string]any, key string) error {
	value, present := raw[key]
	if _, isText := value.(string); !present || isText {
		return nil
	}
	text, err := yaml.Marshal(value)
	raw[key] = string(text)
	return err
}

// registriesHook parses the YAML text of a file, variable or flag.
func registriesHook(_, to reflect.Type, data any) (any, error) {
	text, isText := data.(string)
	if !isText || to != reflect.TypeFor[Registries]() {
		return data, nil
	}

	var out Registries
	decoder := yaml.NewDecoder(strings.NewReader(text))
	decoder.KnownFields(true)
	if err := decoder.Decode(&out); err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("expected hosts, each with the optional keys mirrors (a list), ca_file and plain_http: %w", err)
	}
	return out, nil
}

// problems returns the invalid settings. It does not quote an address, which may contain a password.
func (rs Registries) problems() (out []string) {
	for _, host := range slices.Sorted(maps.Keys(rs)) {
		if u, err := url.Parse("//" + host); err != nil || u.Host != host || host == "" {
			out = append(out, "each key must be a host with an optional port, such as docker.io or registry.example.com:5000")
			continue
		}
		if file := rs[host].CAFile; file != "" && !filepath.IsAbs(file) {
			out = append(out, fmt.Sprintf("the ca_file of %s must be an absolute path, not %q", host, file))
		}
		for i, mirror := range rs[host].Mirrors {
			u, err := url.Parse("//" + strings.TrimPrefix(strings.TrimPrefix(mirror, "https://"), "http://"))
			if err != nil || u.Host == "" || u.User != nil || u.RawQuery != "" || strings.Contains(u.Path, "//") {
				out = append(out, fmt.Sprintf("mirror %d of %s must have the form [https://]HOST[:PORT][/PREFIX], without credentials", i+1, host))
			}
		}
	}
	return out
}
