package builtin

import (
	"path"
	"regexp"
	"slices"
	"strings"
)

// initFiles matches the files that the SQL servers run when they create a database.
const (
	initDir   = "/docker-entrypoint-initdb.d"
	initFiles = initDir + "/*.{sh,sql,sql.gz,sql.xz,sql.zst}"
)

var (
	initRow = Row{
		ID: "init-files", Effect: Supported, Files: initFiles,
		Text: "the first start runs these files in the order of their names. Scripts that are not executable have the image's helper functions, such as " +
			"docker_process_sql and file_env. In a new set they share one shell, so exit 0 skips the remaining files. " +
			"Unlike in the image, the variables that they export do not reach the final server",
	}
	interruptedRow = Row{
		ID: "interrupted", Effect: Supported,
		Text: "a stop signal interrupts the first start. Unlike the image, the Program repeats a first start that failed or was interrupted",
	}
	sourcedRow = Row{
		ID: "sourced", Effect: Refused,
		Text: "a script sources docker-entrypoint.sh, which would start the server and skip the rest of the script. " +
			"Move the script to /docker-entrypoint-initdb.d and remove its executable bit, so that it gets the helper functions",
		when: mentions(`(^|[\s;&(])(source|\.)[ \t]+["']?(\$\((which|command -v) |\S*/)?docker-entrypoint\.sh`),
	}
)

// localeMemory is the memory limit below which compiling a locale may fail.
const localeMemory = 200 << 20

var postgresRows = []Row{
	{
		ID: "variables", Effect: Supported, Variables: "POSTGRES_{PASSWORD,USER,DB,INITDB_ARGS}[_FILE] POSTGRES_HOST_AUTH_METHOD",
		Text: "the first start creates the superuser and the database. Clients such as psql use both by default if the superuser is not postgres",
	},
	{
		ID: "wal", Effect: Supported, Variables: "PGDATA POSTGRES_INITDB_WALDIR",
		Text: "the data and the write-ahead log can be on different volumes",
	},
	{
		ID: "sample", Effect: Supported, Files: "/usr/[local/]share/postgresql/postgresql.conf.sample",
		Text: "the first start adds this file to postgresql.conf",
	},
	initRow,
	interruptedRow,
	{
		ID: "locale", Effect: Supported, Variables: "LANG",
		Text: "a new set uses the locale en_US.utf8. If the node lacks that locale, the Program compiles it at each start",
	},
	{
		ID: "locale-alpine", Effect: Supported,
		Text: "a new set with an Alpine tag uses the locale C.UTF-8, because that image sorts text by its bytes",
	},
	{
		ID: "layout", Effect: Supported,
		Text: "a new set with a tag of 18 or later keeps its data in /var/lib/postgresql/VERSION/docker. " +
			"If the volume has a database in the other layout, the Program uses that database instead of creating one",
	},
	{ID: "signal", Effect: Supported, Text: "the stop signal is SIGINT"},
	{
		ID: "layout-old-mount", Effect: Warning,
		Text: "the built-in Program keeps the data in the volume at /var/lib/postgresql/data, so this definition works. " +
			"From version 18, the real image would refuse to start with that volume, unless you set PGDATA",
		when: func(p *process) bool {
			return majorVersion(p.exec.Image) >= versionedLayout && !p.sets("PGDATA") && mountsAt(p.set, postgresData)
		},
	},
	{
		ID: "locale-memory", Effect: Warning,
		Text: "the memory limit may be too low to compile the locale en_US.utf8, which takes 150 MiB on a node that lacks it. " +
			"Raise the limit, or install the package locales-all on each node",
		when: func(p *process) bool {
			limits := p.set.Processes[p.index].Limits
			if limits == nil || limits.Memory == "" || !p.serves || !strings.HasPrefix(p.env["LANG"], "en_US") {
				return false
			}
			limit, err := limits.Memory.Bytes()
			return err == nil && limit < localeMemory
		},
	},
	{
		ID: "ensure-initdb", Effect: Warning,
		Text: "the built-in Program has no docker-ensure-initdb.sh or docker-enforce-initdb.sh. " +
			"Remove the command, because the server's first start creates the database",
		when: mentions(`docker-en(sure|force)-initdb\.sh`),
	},
	sourcedRow,
}

// sqlRows apply to both the mariadb image and the mysql image.
var sqlRows = []Row{
	{
		ID: "variables", Effect: Supported,
		Variables: "{MYSQL,MARIADB}_{[ROOT_]PASSWORD[_HASH],ROOT_HOST,DATABASE,USER,ALLOW_EMPTY_[ROOT_]PASSWORD,INITDB_SKIP_TZINFO}[_FILE] " +
			"MARIADB_{USER_HOST,REPLICATION_USER,REPLICATION_PASSWORD[_HASH]}[_FILE] MYSQL_{PWD,HOST,TCP_PORT,UNIX_PORT}",
		Text: "the first start creates the accounts and the database, and loads the time zones. " +
			"Unlike the image, the Program also starts without a root password. In that case, root can log in only through supctl exec",
	},
	{
		ID: "configuration", Effect: Supported, Files: "/etc/my.cnf /etc/mysql/{my,mariadb}.cnf /etc/mysql/*conf.d/*.cnf **/.my.cnf",
		Text: "the server reads the files that the definition mounts, and none of the node's",
	},
	{
		ID: "places", Effect: Supported,
		Text: "options that place the InnoDB and Aria files apply from the first start. The directory lost+found is not treated as a database",
	},
	initRow,
	interruptedRow,
	{
		ID: "random-password", Effect: Warning, Variables: "{MYSQL,MARIADB}_RANDOM_ROOT_PASSWORD",
		Text: "the built-in Program does not generate a root password, because the password would appear in the log. " +
			"Unless you set one, root can log in only through supctl exec",
	},
	{
		ID: "logged-init-files", Effect: Supported,
		Text: "if the binary log is enabled and directly in the data directory, a new set writes the init files to it, so that they reach the replicas",
	},
	{
		ID: "binary-log", Effect: Warning,
		Text: "the built-in Program does not log the creation of the database and the accounts that the variables specify. " +
			"A replica needs the same variables, or must start from a dump",
		when: func(p *process) bool {
			return p.sets("MYSQL_DATABASE", "MARIADB_DATABASE", "MYSQL_USER", "MARIADB_USER") && mentions(`\blog[-_]bin(\s|=|$)`)(p)
		},
	},
	{
		ID: "binary-log-elsewhere", Effect: Refused,
		Text: "the built-in Program cannot write the init files to a binary log that is not directly in the data directory, " +
			"so replicas would lack their data. " +
			"Remove the directory from the option log-bin",
		when: func(p *process) bool {
			_, at := p.mountOf(initDir)
			if !p.serves || !p.replicated() {
				return false
			}
			hasInitFiles := at != "" || p.hasFile(initFiles)
			return hasInitFiles && p.logsElsewhere()
		},
	},
	sourcedRow,
}

// logsElsewhere reports whether MariaDB's binary log is known to be in another directory than its data.
func (p *process) logsElsewhere() bool {
	return slices.ContainsFunc(p.places, func(log location) bool {
		data := p.places[0].path
		return log.setting == "log-bin" && !strings.Contains(data+path.Dir(log.path), unknown) && path.IsAbs(log.path) && path.Dir(log.path) != data
	})
}

var (
	changeMaster     = regexp.MustCompile(`(?im)^[^#\n]*\bCHANGE\s+MASTER\b`)
	mysqlReplication = regexp.MustCompile(`(?im)^[^#\n]*\b(CHANGE\s+REPLICATION\s+SOURCE|MASTER_AUTO_POSITION|GET_MASTER_PUBLIC_KEY)\b`)
	binaryLog        = regexp.MustCompile(`\blog[-_]bin\b`)
)

var mariadbRows = slices.Concat(sqlRows, []Row{
	{
		ID: "healthcheck", Effect: Supported,
		Text: "the command healthcheck.sh supports --connect, --innodb_initialized, " +
			"--innodb_buffer_pool_loaded, --galera_online, --galera_ready and --mariadbupgrade",
	},
	{
		ID: "healthcheck-replication", Effect: Warning,
		Text: "the built-in Program's healthcheck.sh does not support --replication, so the probe always fails. Use a query instead",
		when: runs(`healthcheck\.sh[^;&|\n]* --replication`),
	},
	{
		ID: "configuration-order", Effect: Refused,
		Text: "the built-in Program reads /etc/mysql/mariadb.conf.d after /etc/mysql/conf.d, " +
			"but the image reads it before, so options could get different values. " +
			"Mount all files in one of these directories",
		when: func(p *process) bool {
			return p.hasFile("/etc/mysql/conf.d/*.cnf") && p.hasFile("/etc/mysql/mariadb.conf.d/*.cnf")
		},
	},
	{
		ID: "upgrade", Effect: Warning, Variables: "MARIADB_{AUTO_UPGRADE,DISABLE_UPGRADE_BACKUP}",
		Text: "the built-in Program ignores MARIADB_AUTO_UPGRADE. After a major upgrade of the package, run mariadb-upgrade in each member",
	},
	{
		ID: "replica", Effect: Refused, Variables: "MARIADB_MASTER_{HOST,PORT}[_FILE]",
		Text: "the built-in Program does not support MARIADB_MASTER_HOST, so the server would not replicate. " +
			"Remove the variable, and run CHANGE MASTER in an init script",
	},
	{
		ID: "backup", Effect: Refused, Files: "/docker-entrypoint-initdb.d/*.tar.{gz,xz,zst}",
		Text: "the built-in Program does not restore a backup archive from /docker-entrypoint-initdb.d. " +
			"Restore the backup in an init step, or mount an SQL dump instead",
	},
})

var mysqlRows = slices.Concat(sqlRows, []Row{
	{
		ID: "mariadb", Effect: Warning,
		Text: "the built-in Program runs MariaDB instead of MySQL. MariaDB cannot read the data files of MySQL 8, has different default collations, " +
			"and writes no binary log by default. To run MySQL, install it on the nodes and write a Program",
		when: func(p *process) bool { return p.serves },
	},
	{
		ID: "options", Effect: Warning,
		Text: "the definition uses an option that only MySQL has, such as gtid-mode, super-read-only or mysql-native-password. " +
			"MariaDB does not start with an unknown option. Remove the option, or add the prefix loose- to its name",
		when: mentions(`(^|\s|--)(gtid[-_]mode|enforce[-_]gtid[-_]consistency|super[-_]read[-_]only|mysql[-_]native[-_]password[ \t]*=|mysqlx|` +
			`authentication[-_]policy|log[-_]replica[-_]updates|innodb[-_]redo[-_]log[-_]capacity|group[-_]replication)`),
	},
	{
		ID: "replication", Effect: Refused,
		Text: "the definition configures replication in a way that only MySQL supports, so the members would be ready without replicating. " +
			"Enable the option log-bin, and use CHANGE MASTER without MASTER_AUTO_POSITION or GET_MASTER_PUBLIC_KEY",
		when: func(p *process) bool {
			if !p.serves {
				return false
			}
			if mysqlReplication.MatchString(p.texts) {
				return true
			}
			return p.replicated() && changeMaster.MatchString(p.texts) && !binaryLog.MatchString(p.texts)
		},
	},
	{
		ID: "onetime-password", Effect: Refused, Variables: "MYSQL_ONETIME_PASSWORD",
		Text: "the built-in Program does not support MYSQL_ONETIME_PASSWORD, so the root password would stay valid. " +
			"Remove the variable, and change the password after the first start",
	},
})
