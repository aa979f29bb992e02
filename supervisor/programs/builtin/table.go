package builtin

import (
	"maps"

	"supd/supervisor/spec"
)

// All returns the built-in Programs, sorted by name. Their directories include those where the host's own service keeps
// its data and sockets, which hides them from members.
func All() []*BuiltIn {
	return []*BuiltIn{
		etcd(), tutorialZooKeeper(), mariadb("mariadb", mariadbRows), memcached(), mariadb("mysql", mysqlRows), nats(), nginx(), postgres(), rabbitmq(),
		redis(), valkey(), zookeeper(),
	}
}

func postgres() *BuiltIn {
	return &BuiltIn{
		Images: []string{"postgres"}, Packages: "postgresql", User: "postgres", Data: postgresData, ArchivePackages: "pgbackrest",
		script: "postgres.sh", database: postgresDatabase, password: initialPassword{postgresPasswords, "ALTER ROLE"},
		server: Server{Name: "postgres", OnPath: true, Path: "/usr/lib/postgresql", OtherPaths: postgresRPMs()},
		commands: map[string]string{
			"postgres": "server", "psql": "client psql", "pg_isready": "client pg_isready", "pg_dump": "client pg_dump",
			"pg_dumpall": "client pg_dumpall", "pg_restore": "client pg_restore", "createdb": "client createdb",
			"initdb": "tool initdb", "pg_ctl": "tool pg_ctl", "pg_controldata": "tool pg_controldata", "pg_rewind": "tool pg_rewind",
		},
		family: "POSTGRES(QL)?_.*", rows: postgresRows, ids: []string{"999", "70"}, newSet: newPostgres,
		released: "A member with a new volume uses the locale C.UTF-8 unless you set LANG, and runs each init script in a separate shell",
		places:   postgresPlaces, settings: `/docker-entrypoint-initdb\.d/.*|/etc/postgresql/[^/]+`,
		base: spec.ProgramSpec{
			Env:         env("PGDATA="+postgresData, "PGUSER=postgres", "LANG=C.UTF-8"),
			Directories: []string{"/var/lib/postgresql", "/run/postgresql", "/etc/postgresql", "/docker-entrypoint-initdb.d"},
			Stop:        spec.Stop{Signal: "SIGINT"},
		},
	}
}

func mariadb(image string, rows []Row) *BuiltIn {
	return &BuiltIn{
		Images: []string{image}, Packages: "mariadb-server", User: "mysql", Data: "/var/lib/mysql",
		FailoverPackages: "mariadb-backup", ArchivePackages: "mariadb-backup zstd",
		script: "mariadb.sh", database: mariadbDatabase, checksSeries: true,
		password: initialPassword{mariadbPasswords, "ALTER USER"},
		server:   Server{Name: "mariadbd", OnPath: true},
		commands: map[string]string{
			"mysqld": "server", "mysql": "client mariadb", "mysqladmin": "client mariadb-admin", "mysqldump": "client mariadb-dump",
			"mariadbd": "server", "mariadb": "client mariadb", "mariadb-admin": "client mariadb-admin", "mariadb-dump": "client mariadb-dump",
			"healthcheck.sh": "healthcheck", "entrypoint.sh": "entrypoint",
		},
		family: "(MYSQL|MARIADB)_.*", rows: rows, ids: []string{"999"},
		newSet:   func(string, *spec.StatefulSetSpec) spec.Env { return env(initAsImage) },
		released: "A member with a new volume runs each init script in a separate shell, and does not write the init files to the binary log",
		places:   mariadbPlaces, settings: `/docker-entrypoint-initdb\.d/.*|/etc/(mysql/[^/]*conf|my\.cnf)\.d/.*`,
		base: spec.ProgramSpec{
			Env:         env("MYSQL_HOME=/opt/supd-program/run", "MYSQL_UNIX_PORT=/run/mysqld/mysqld.sock"),
			Directories: []string{"/var/lib/mysql", "/run/mysqld", "/etc/mysql", "/var/log/mysql", "/docker-entrypoint-initdb.d"},
		},
	}
}

func redis() *BuiltIn {
	return &BuiltIn{
		Images: []string{"redis"}, Packages: "redis-server", User: "redis", Data: "/data",
		script: "redis.sh", database: redisDatabase,
		server:   Server{Name: "redis-server", Substitute: "valkey-server", OnPath: true},
		commands: map[string]string{"redis-server": "server", "redis-sentinel": "sentinel", "redis-cli": "client"},
		family:   "REDIS_.*", rows: redisRows, ids: []string{"999"},
		places: redisPlaces,
		base:   spec.ProgramSpec{WorkingDir: "/data", Directories: []string{"/data", "/var/lib/redis", "/var/log/redis", "/etc/redis"}},
	}
}

// valkey has the scripts of Redis, which choose their programs by PROGRAM_PACKAGES. The image also has Redis's commands.
func valkey() *BuiltIn {
	b := redis()
	b.Images = []string{"valkey", "valkey/valkey"}
	b.Packages = "valkey-server"
	b.User = "valkey"
	b.server = Server{Name: "valkey-server", OnPath: true}
	maps.Copy(b.commands, map[string]string{"valkey-server": "server", "valkey-sentinel": "sentinel", "valkey-cli": "client"})
	b.family, b.rows = "(VALKEY|REDIS)_.*", valkeyRows
	b.base.Directories = []string{"/data", "/var/lib/valkey", "/var/log/valkey", "/etc/valkey"}
	return b
}

// SubstituteUser returns the account that stands in for a package's user on a host that lacks it, or "".
func SubstituteUser(name string) string {
	if name == redis().User {
		return valkey().User
	}
	return ""
}

func etcd() *BuiltIn {
	return &BuiltIn{
		Images:   []string{"etcd", "coreos/etcd", "etcd-development/etcd", "etcd-amd64"},
		Packages: "etcd-server etcd-client", User: "etcd", Data: "/var/lib/etcd",
		script:   "etcd.sh",
		server:   Server{Name: "etcd", OnPath: true},
		commands: map[string]string{"etcd": "server", "etcdctl": "client"},
		family:   "ALLOW_NONE_AUTHENTICATION", rows: etcdRows,
		places: etcdPlaces, probePaths: etcdProbePaths,
		base: spec.ProgramSpec{WorkingDir: "/var/lib/etcd", Directories: []string{"/var/lib/etcd"}},
	}
}

func rabbitmq() *BuiltIn {
	return &BuiltIn{
		Images: []string{"rabbitmq"}, Packages: "rabbitmq-server", User: "rabbitmq", Data: "/var/lib/rabbitmq/mnesia",
		script: "rabbitmq.sh", checksSeries: true, password: initialPassword{rabbitmqPasswords, "rabbitmqctl change_password"},
		server: Server{Name: "rabbitmq-server", Path: "/usr/lib/rabbitmq/bin/rabbitmq-server"},
		commands: map[string]string{
			"rabbitmq-server": "server", "rabbitmqctl": "tool rabbitmqctl", "rabbitmq-diagnostics": "tool rabbitmq-diagnostics",
			"rabbitmq-plugins": "tool rabbitmq-plugins", "rabbitmq-queues": "tool rabbitmq-queues", "rabbitmq-upgrade": "tool rabbitmq-upgrade",
			"program-started": `started "$port" 15672 15692`,
		},
		family: "RABBITMQ_(USERNAME|PASSWORD|ERL_COOKIE|NODE_NAME|PLUGINS|HIPE_COMPILE)", rows: rabbitmqRows, ids: []string{"999", "100"},
		newSet:   func(string, *spec.StatefulSetSpec) spec.Env { return env("PROGRAM_GUEST=as-image") },
		released: "The user guest can connect from the network unless your configuration sets loopback_users",
		places:   rabbitmqPlaces, settings: `/etc/rabbitmq/conf\.d/.*`,
		base: spec.ProgramSpec{
			WorkingDir:  "/var/lib/rabbitmq",
			Env:         env("HOME=/var/lib/rabbitmq", "LANG=C.UTF-8", "RABBITMQ_LOGS=-"),
			Directories: []string{"/var/lib/rabbitmq", "/var/log/rabbitmq", "/etc/rabbitmq"},
		},
	}
}

func zookeeper() *BuiltIn {
	return &BuiltIn{
		Images: []string{"zookeeper"}, Packages: "zookeeper", User: "zookeeper", Data: "/data",
		script: "zookeeper.sh", checksSeries: true,
		server:   Server{Name: "zookeeper", Path: "/usr/share/java/zookeeper.jar"},
		commands: map[string]string{"zkServer.sh": "control", "zkCli.sh": "client"},
		family:   "(ZOO|ZOOKEEPER)_.*", rows: zookeeperRows, ids: []string{"1000"},
		places: zookeeperPlaces,
		base: spec.ProgramSpec{
			Args: []string{"zkServer.sh", "start-foreground"},
			Env: env("ZOO_CONF_DIR=/conf", "ZOO_DATA_DIR=/data", "ZOO_DATA_LOG_DIR=/datalog", "ZOO_LOG_DIR=/logs", "ZOO_TICK_TIME=2000",
				"ZOO_INIT_LIMIT=5", "ZOO_SYNC_LIMIT=2", "ZOO_AUTOPURGE_PURGEINTERVAL=0", "ZOO_AUTOPURGE_SNAPRETAINCOUNT=3", "ZOO_MAX_CLIENT_CNXNS=60",
				"ZOO_STANDALONE_ENABLED=true", "ZOO_ADMINSERVER_ENABLED=true"),
			Directories: []string{"/conf", "/data", "/datalog", "/var/lib/zookeeper", "/logs"},
		},
	}
}

// tutorialZooKeeper is the image from the Kubernetes tutorial, whose commands and paths differ from the official image.
func tutorialZooKeeper() *BuiltIn {
	return &BuiltIn{
		Images: []string{"kubernetes-zookeeper"}, Packages: "zookeeper", User: "zookeeper", Data: "/var/lib/zookeeper",
		script: "zookeeper.sh", checksSeries: true,
		server: Server{Name: "zookeeper", Path: "/usr/share/java/zookeeper.jar"},
		commands: map[string]string{
			"start-zookeeper": "ensemble", "zookeeper-ready": "ready", "zookeeper-metrics": "ask mntr", "zkServer.sh": "control", "zkCli.sh": "client",
			"docker-entrypoint.sh": "tutorial",
		},
		family: "(ZOO|ZOOKEEPER|ZK)_.*", rows: tutorialRows, ids: []string{"1000"},
		places: tutorialPlaces,
		base: spec.ProgramSpec{
			Env: env("ZOO_CONF_DIR=/opt/zookeeper/conf", "ZK_USER=zookeeper", "ZK_DATA_DIR=/var/lib/zookeeper/data",
				"ZK_DATA_LOG_DIR=/var/lib/zookeeper/log", "ZK_LOG_DIR=/var/log/zookeeper"),
			Directories: []string{"/opt/zookeeper/conf", "/var/lib/zookeeper", "/var/log/zookeeper"},
		},
	}
}

// nginx runs as the user that owns its volumes, so that its workers can read them.
func nginx() *BuiltIn {
	return &BuiltIn{
		Images: []string{"nginx", "nginx-slim"}, Packages: "nginx-light", User: "www-data",
		script:   "nginx.sh",
		server:   Server{Name: "nginx", OnPath: true},
		commands: map[string]string{"nginx": "server", "nginx-debug": "server"},
		family:   "NGINX_.*", rows: nginxRows, ids: []string{"101"}, alias: "nginx",
		settings: `/etc/nginx/(conf\.d|templates)/.*`,
		base: spec.ProgramSpec{
			Args:         []string{"nginx", "-g", "daemon off;"},
			Capabilities: []string{"NET_BIND_SERVICE"},
			Directories: []string{
				"/etc/nginx/conf.d", "/usr/share/nginx/html", "/var/lib/nginx", "/var/log/nginx", "/var/cache/nginx", "/etc/nginx/stream-conf.d",
			},
			Stop: spec.Stop{Signal: "SIGQUIT"},
		},
	}
}

func memcached() *BuiltIn {
	return &BuiltIn{
		Images: []string{"memcached"}, Packages: "memcached", User: "memcache",
		script:   "memcached.sh",
		server:   Server{Name: "memcached", OnPath: true},
		commands: map[string]string{"memcached": "server"},
		family:   "MEMCACHED_.*", rows: memcachedRows, ids: []string{"11211"},
	}
}

func nats() *BuiltIn {
	return &BuiltIn{
		Images: []string{"nats"}, Packages: "nats-server", User: "nats",
		script: "nats.sh", checksSeries: true,
		server:   Server{Name: "nats-server", OnPath: true},
		commands: map[string]string{"nats-server": "server"},
		family:   "NATS_.*", rows: natsRows,
		places: natsPlaces,
		base:   spec.ProgramSpec{Args: []string{"--http_port", "8222"}, Directories: []string{"/var/lib/nats"}},
	}
}
