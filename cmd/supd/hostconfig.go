package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"supd/configs"
	"supd/supervisor/node/identity"
	"supd/supervisor/sys/durable"
	"supd/supervisor/sys/xslices"
)

const initFileHeader = "# Written by supd init and supd join. These keys override supd.yaml.\n" +
	"# To override them, use a file in this directory whose name sorts after this one.\n"

// editForJoin prepares the configuration that the node needs to join a cluster.
func (h *hostSetup) editForJoin() (*edited, error) {
	set, err := h.cfg.SettingsForAddress(h.ip, h.chosen)
	if err != nil {
		return nil, err
	}
	if h.cfg.BootstrapExpect > 0 { // the node would form its own cluster
		set = append(set, configs.Setting{Key: "bootstrap_expect", Value: "0"})
	}
	return h.edit(set)
}

// edited is the new content of configs.InitFile, which is not written until it is installed.
type edited struct {
	text []byte
	set  []configs.Setting
	cfg  configs.Daemon
}

// edit prepares the changed configuration and loads it as the daemon will. It returns nil if there are no changes.
func (h *hostSetup) edit(set []configs.Setting) (*edited, error) {
	if len(set) == 0 {
		return nil, nil
	}

	text, err := os.ReadFile(configs.InitFile)
	if errors.Is(err, fs.ErrNotExist) {
		text, err = []byte(initFileHeader), nil
	}
	e := &edited{text: []byte(configs.Edit(string(text), set)), set: set}
	sources := configs.DaemonSources{Pending: map[string][]byte{configs.InitFile: e.text}, StoredName: identity.StoredName}

	if err == nil {
		err = checkWritable(configs.DefaultDropInDir)
	}
	if err == nil {
		e.cfg, err = configs.LoadDaemon(sources)
	}
	if err == nil {
		err = checkNotOverridden(sources, set)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot change %s: %w. Edit the configuration manually and set these keys: %s", configs.InitFile, err, words(set))
	}
	return e, nil
}

// checkWritable checks that files can be created in dir, or that dir can be created.
func checkWritable(dir string) error {
	err := unix.Access(dir, unix.W_OK)
	if errors.Is(err, fs.ErrNotExist) {
		return checkWritable(filepath.Dir(dir))
	}
	return err
}

// checkNotOverridden fails if a later drop-in file would cancel one of the settings.
func checkNotOverridden(sources configs.DaemonSources, set []configs.Setting) error {
	overrides, err := sources.Overrides()
	for _, o := range overrides {
		if o.File == configs.InitFile && slices.ContainsFunc(set, func(s configs.Setting) bool { return s.Key == o.Key }) {
			return fmt.Errorf("%s also sets %s, and takes precedence", o.By, o.Key)
		}
	}
	return err
}

func words(set []configs.Setting) string {
	return strings.Join(xslices.Map(set, configs.Setting.String), ", ")
}

// configure writes settings to the configuration.
func (h *hostSetup) configure(set []configs.Setting) error {
	e, err := h.edit(set)
	if err != nil {
		return err
	}
	return h.install(e)
}

// install writes the changed configuration and prints the changes.
func (h *hostSetup) install(e *edited) error {
	if e == nil {
		return nil
	}

	mode := fs.FileMode(0o644)
	if st, err := os.Stat(configs.InitFile); err == nil { // an administrator may have added a secret
		mode = st.Mode().Perm()
	}
	err := durable.MkdirAll(configs.DefaultDropInDir, 0o755)
	if err == nil {
		err = durable.WriteFile(configs.InitFile, e.text, mode)
	}
	if err != nil {
		return fmt.Errorf("cannot change the configuration: %w", err)
	}

	h.cfg = e.cfg
	h.reconfigured = true
	h.changed = true
	fmt.Fprintf(h.out, "updated %s (%s)\n", configs.InitFile, words(e.set))
	return nil
}
