package builtin

import (
	"cmp"
	"path"
	"regexp"
	"strings"
)

var (
	postgresArgument  = regexp.MustCompile(`^(?:--|-c ?)?(data[-_]directory|config[-_]file)=(.*)`)
	postgresDirective = regexp.MustCompile(`(?mi)^[ \t]*(data_directory|include|include_if_exists|include_dir)[ \t=]+'([^']*)'`)
)

func postgresPlaces(p *process) []location {
	data, setting := p.env["PGDATA"], "PGDATA"
	given := map[string]string{}
	for i, word := range p.args {
		if m := postgresArgument.FindStringSubmatch(word); m != nil {
			given[strings.ReplaceAll(m[1], "-", "_")] = m[2]
		} else if dir, ok := strings.CutPrefix(word, "-D"); ok {
			data, setting = dir, "-D"
			if dir == "" && i+1 < len(p.args) {
				data = p.args[i+1]
			}
		}
	}

	configured := ""
	if file := given["config_file"]; file != "" {
		configured = p.postgresDataDirectory(absolute(p.dir, file))
	}
	if dir := cmp.Or(given["data_directory"], configured); dir != "" && dir != unknown {
		data, setting = dir, "data_directory"
	} else if dir == unknown {
		data = unknown
	}

	places := []location{{what: "data", setting: setting, path: absolute(p.dir, data)}}
	if wal := cmp.Or(p.env["POSTGRES_INITDB_WALDIR"], option(shellWords(p.env["POSTGRES_INITDB_ARGS"]), "X", "waldir")); wal != "" {
		places = append(places, location{what: "write-ahead log", setting: "POSTGRES_INITDB_WALDIR or --waldir", path: absolute(p.dir, wal)})
	}
	return places
}

// postgresDataDirectory returns the data_directory of a configuration file and its includes, or "".
func (p *process) postgresDataDirectory(file string) (dir string) {
	text, ok := p.read(file)
	if !ok {
		return unknown
	}
	for _, m := range postgresDirective.FindAllStringSubmatch(text, -1) {
		name := absolute(path.Dir(file), m[2])
		switch strings.ToLower(m[1]) {
		case "data_directory":
			dir = m[2]
			continue
		case "include_dir":
			name += "/*.conf"
		}
		for _, included := range p.glob(name) {
			dir = cmp.Or(p.postgresDataDirectory(included), dir)
		}
	}
	return dir
}

// mariadbOptions are the options, other than datadir, that set file locations. Relative paths start at datadir.
var mariadbOptions = strings.Fields(
	"innodb-data-home-dir innodb-log-group-home-dir innodb-undo-directory aria-log-dir-path rocksdb-datadir rocksdb-wal-dir log-bin")

func mariadbPlaces(p *process) []location {
	values := map[string]string{"datadir": p.program.Data}
	patterns := []string{"/etc/my.cnf", "/etc/mysql/my.cnf", "/etc/mysql/mariadb.cnf", "/etc/mysql/*conf.d/*.cnf"}
	if len(p.glob("/etc/mysql/conf.d/*.cnf")) > 0 { // a directory that an init step fills
		patterns = append(patterns, "/etc/mysql/conf.d/*.cnf")
	}
	if file := option(p.args, "defaults-file"); file != "" {
		p.readMariadb(absolute(p.dir, file), values)
	} else if len(p.args) == 0 || p.args[0] != "--no-defaults" {
		for _, pattern := range patterns {
			p.readMariadbFiles(pattern, values)
		}
	}

	// The arguments override the option files.
	for i, word := range p.args {
		name, value, joined := strings.Cut(word, "=")
		valueFollows := i+1 < len(p.args) && !strings.HasPrefix(p.args[i+1], "-")
		if !joined && valueFollows && !strings.HasSuffix(name, "bin") {
			value = p.args[i+1]
		}
		if name == "-h" {
			name = "--datadir"
		}
		if name, ok := strings.CutPrefix(name, "--"); ok {
			setMariadb(values, name, value)
		}
	}

	data := absolute("/usr", values["datadir"])
	places := []location{{what: "data", setting: "datadir", path: data}}
	for _, name := range mariadbOptions {
		if values[name] != "" {
			dispensable := name == "log-bin" || name == "aria-log-dir-path"
			places = append(places, location{what: name + " files", setting: name, path: absolute(data, values[name]), dispensable: dispensable})
		}
	}
	return places
}

func setMariadb(values map[string]string, name, value string) {
	name = strings.TrimPrefix(strings.ReplaceAll(name, "_", "-"), "loose-")
	if name == "skip-log-bin" || name == "disable-log-bin" {
		name = "log-bin"
	}
	values[name] = value
}

func (p *process) readMariadbFiles(pattern string, values map[string]string) {
	for _, file := range p.glob(pattern) {
		p.readMariadb(file, values)
	}
}

var mariadbServerGroup = regexp.MustCompile(`^\[\s*(mysqld|server|mariadbd?|galera|client-server)(-[\d.]+)?\s*\]`)

// readMariadb adds the server's options of a file and its includes to values.
func (p *process) readMariadb(file string, values map[string]string) {
	text, ok := p.read(file)
	if !ok {
		values["datadir"] = unknown
	}
	forServer := false
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, "#")
		line = strings.TrimSpace(line)
		if dir, ok := strings.CutPrefix(line, "!includedir"); ok {
			p.readMariadbFiles(absolute(p.dir, strings.TrimSpace(dir))+"/*.cnf", values)
		} else if name, ok := strings.CutPrefix(line, "!include"); ok {
			p.readMariadb(absolute(p.dir, strings.TrimSpace(name)), values)
		} else if strings.HasPrefix(line, "[") {
			forServer = mariadbServerGroup.MatchString(line)
		} else if name, value, _ := strings.Cut(line, "="); forServer {
			setMariadb(values, strings.TrimSpace(name), unquoted(value))
		}
	}
}

func unquoted(value string) string { return strings.Trim(value, " \t\r\n\"'") }
