package postgres

import (
	"cmp"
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

// Each round logs in to a few databases in turn, so a server with many of them only takes longer to notice a change.
const (
	librariesInterval = 30 * time.Second
	librariesLimit    = 3 * time.Second
	databasesPerRound = 10
)

const (
	databasesQuery = `SELECT datname, (SELECT setting FROM pg_config WHERE name = 'PKGLIBDIR') AS libdir, current_setting('dynamic_library_path') AS path
  FROM pg_database WHERE datallowconn AND datconnlimit <> -2 ORDER BY datname COLLATE "C"`
	// librariesQuery skips the objects of initdb, and the functions that are not written in C.
	librariesQuery = "SELECT DISTINCT probin FROM pg_proc WHERE oid >= 16384 AND prolang = 13"
	// preloadsQuery lists the libraries without which a role or a database admits no session.
	preloadsQuery = `SELECT DISTINCT btrim(name[1], '"') FROM pg_db_role_setting, unnest(setconfig) setting,
  regexp_matches(substring(setting FROM '^session_preload_libraries=(.*)'), '"[^"]+"|[^", ]+', 'g') name`
)

// librariesWatch is what checkLibraries remembers.
type librariesWatch struct {
	checked manager.Timer
	// last is the database that was read last, and used has the libraries of each one.
	last string
	used map[string][]string
}

// checkLibraries reports the libraries that the databases refer to, and that this host lacks. Applications create their own extensions,
// so the definition cannot tell.
func (m *member) checkLibraries(ctx context.Context) error {
	w := &m.libraries
	if !w.checked.Due(boottime.Now(), librariesInterval) {
		return nil
	}
	reading, cancel := context.WithTimeout(ctx, librariesLimit)
	defer cancel()

	s, err := m.connectAsUsual(reading)
	if m.availability(err) != available { // the probes report that
		return nil
	}
	databases, err := s.Rows(reading, databasesQuery)
	preloads, preloadsErr := s.Rows(reading, preloadsQuery)
	s.Close()
	if err := cmp.Or(err, preloadsErr); err != nil || len(databases) == 0 {
		return describe(err)
	}

	known := map[string][]string{"": xslices.Map(preloads, Row.sole)} // no database has that name
	var names []string
	for _, d := range databases {
		names, known[d["datname"]] = append(names, d["datname"]), w.used[d["datname"]]
	}
	w.used = known
	for _, name := range nextInTurn(names, w.last, databasesPerRound) {
		if reading.Err() == nil {
			w.last = name
			err = errors.Join(err, w.read(reading, s.Login, name))
		}
	}

	var missing []string
	for _, libraries := range known {
		for _, name := range libraries {
			if !slices.ContainsFunc(libraryFiles(name, databases[0]["libdir"], databases[0]["path"]), manager.Exists) {
				missing = append(missing, strings.TrimPrefix(name, "$libdir/"))
			}
		}
	}
	return errors.Join(err, m.UpdateNotices(ctx, func(n manager.Notices) { n.SetList(manager.NoticeLibraries, missing) }))
}

func (w *librariesWatch) read(ctx context.Context, login Login, database string) error {
	s, err := login.Open(ctx, database, nil)
	if err != nil {
		return describe(err)
	}
	defer s.Close()

	rows, err := s.Rows(ctx, librariesQuery)
	if err == nil {
		w.used[database] = xslices.Map(rows, Row.sole)
	}
	return describe(err)
}

// nextInTurn returns the sorted names that follow last, and then those from the beginning.
func nextInTurn(names []string, last string, most int) []string {
	i, found := slices.BinarySearch(names, last)
	if found {
		i++
	}
	return slices.Concat(names[i:], names[:i])[:min(most, len(names))]
}

// libraryFiles returns the files in which some version of the server looks for a library. searchPath is dynamic_library_path.
func libraryFiles(name, libdir, searchPath string) (files []string) {
	places := []string{name}
	if base := strings.TrimPrefix(name, "$libdir/"); !strings.Contains(base, "/") {
		for dir := range strings.SplitSeq(searchPath, ":") {
			places = append(places, filepath.Join(dir, base))
		}
	}
	for _, place := range places {
		place = strings.Replace(place, "$libdir", libdir, 1)
		files = append(files, place, place+".so")
	}
	return files
}
