package mariadb

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/boottime"
	"supd/supervisor/sys/xslices"
)

// MariaDB does not replicate INSTALL PLUGIN, so the first statement that uses a new plugin would break all replicas.

const (
	// primaryLibrariesFile lists the libraries of the primary's plugins, as a replica has last seen them.
	primaryLibrariesFile = "primary-libraries"

	pluginsInterval = 10 * time.Second
)

// pluginsQuery lists the loaded plugins on which a table or an account can depend. The script's read_layout has the same condition.
const pluginsQuery = `SELECT plugin_name AS name, plugin_library AS dl, LOWER(plugin_name) IN (SELECT BINARY LOWER(name) FROM mysql.plugin) AS installed
  FROM information_schema.PLUGINS WHERE plugin_status = 'ACTIVE' AND plugin_library IS NOT NULL
    AND (plugin_type IN ('STORAGE ENGINE', 'AUTHENTICATION', 'FTPARSER', 'DATA TYPE', 'FUNCTION') OR plugin_name LIKE 'provider%')`

func (m *member) checkPlugins(ctx context.Context, role manager.Role, l link) error {
	if role != manager.Replica || !l.isStreaming() || !m.server.PluginsChecked.Due(boottime.Now(), pluginsInterval) {
		return nil
	}
	return m.copyPlugins(ctx, l["Master_Host"], l["Master_Port"])
}

// copyPlugins installs the plugins that a user has installed on the primary, if this host has their libraries. The primary's other
// plugins come from the set's configuration.
func (m *member) copyPlugins(ctx context.Context, host, port string) error {
	wanted, err := m.queryPrimary(ctx, host, port, pluginsQuery)
	if err != nil {
		return err
	}
	libraries := xslices.Map(wanted, libraryOf)
	if err := m.Store(primaryLibrariesFile, strings.Join(libraries, "\n")); err != nil || len(wanted) == 0 {
		return err
	}

	loaded, loadedErr := m.rows(ctx, pluginsQuery)
	missing, missingErr := m.missingLibraries(ctx, libraries)
	if err := errors.Join(loadedErr, missingErr); err != nil {
		return err
	}

	for _, plugin := range wanted {
		isLoaded := slices.ContainsFunc(loaded, func(own row) bool { return own["name"] == plugin["name"] })
		if !isLoaded && plugin.is("installed") && !slices.Contains(missing, libraryOf(plugin)) {
			err = errors.Join(err, m.installPlugin(ctx, plugin))
		}
	}
	return err
}

// installPlugin first removes the record that a copy of the primary has even if the server could not load the plugin.
func (m *member) installPlugin(ctx context.Context, plugin row) error {
	m.Say("installing the plugin %s, because the primary has it", plugin["name"])
	return m.run(ctx,
		"DELETE FROM mysql.plugin WHERE name = "+literal(plugin["name"]),
		"INSTALL PLUGIN "+identifier(plugin["name"])+" SONAME "+literal(libraryOf(plugin)))
}

// checkLibraries looks for the files of the installed plugins and functions and of the primary's plugins, if the set has failover.
func (m *member) checkLibraries(ctx context.Context) error {
	if !manager.Exists(m.Path(accountsFile)) {
		return nil
	}
	own, ownErr := m.rows(ctx, "SELECT dl FROM mysql.plugin UNION SELECT dl FROM mysql.func")
	ofPrimary, primaryErr := manager.ReadText(m.Path(primaryLibrariesFile))
	if err := errors.Join(ownErr, primaryErr); err != nil {
		return err
	}

	missing, err := m.missingLibraries(ctx, append(xslices.Map(own, libraryOf), strings.Fields(ofPrimary)...))
	if err != nil {
		return err
	}
	return m.UpdateNotices(ctx, func(notices manager.Notices) { notices.SetList(manager.NoticeLibraries, missing) })
}

func (m *member) missingLibraries(ctx context.Context, libraries []string) ([]string, error) {
	server, err := m.query(ctx, "SELECT @@plugin_dir AS dir")
	if err != nil {
		return nil, err
	}
	return xslices.Filter(libraries, func(library string) bool {
		path := filepath.Join(server["dir"], library)
		return !manager.Exists(path) && !manager.Exists(path+".so")
	}), nil
}

func libraryOf(r row) string { return r["dl"] }
