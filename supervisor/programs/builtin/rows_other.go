package builtin

import (
	"slices"
	"strings"

	"supd/supervisor/spec"
)

var redisRows = []Row{
	{
		ID: "arguments", Effect: Supported,
		Text: "the server works in /data, and reads only the file that its arguments name. Protected mode is off unless the configuration enables it. " +
			"Like the image, the Program does not read REDIS_PASSWORD",
	},
	{
		ID: "password", Effect: Supported, Variables: "PROGRAM_PASSWORD PROGRAM_PASSWORD_FILE",
		Text: "unlike the image, the Program can read a password from a variable. The server or Sentinel requires it, and uses it to connect to its primary. " +
			"redis-cli uses it unless REDISCLI_AUTH is set. The password may contain any character, and does not appear in a command line",
	},
	{
		ID: "modules", Effect: Warning,
		Text: "the image of Redis 8 includes modules for search, JSON, time series and probabilistic types. " +
			"The built-in Program loads only the modules that your configuration names",
		when: func(p *process) bool {
			return p.serves && majorVersion(p.exec.Image) >= 8 && p.exec.Runtime() != spec.PulledImage // there it loads the image's too
		},
	},
}

var valkeyRows = []Row{
	{
		ID: "arguments", Effect: Supported,
		Text: "the server works in /data, and reads only the file that its arguments name. Protected mode is off unless the configuration enables it. " +
			"The commands redis-server, redis-sentinel and redis-cli run Valkey's programs. Put the options of VALKEY_EXTRA_FLAGS in the arguments instead",
	},
	{
		ID: "password", Effect: Supported, Variables: "PROGRAM_PASSWORD PROGRAM_PASSWORD_FILE",
		Text: "unlike the image, the Program can read a password from a variable, as for Redis. " +
			"valkey-cli uses it unless REDISCLI_AUTH or VALKEYCLI_AUTH is set",
	},
}

var etcdRows = []Row{
	{
		ID: "variables", Effect: Supported, Variables: "ETCD_* ETCDCTL_*",
		Text: "the server and etcdctl read their own variables. The working directory is /var/lib/etcd",
	},
	{
		ID: "probes", Effect: Warning,
		Text: "older etcd packages do not serve /readyz or /livez, so the HTTP probes of a new set request /health and /metrics instead. " +
			"A probe of /metrics shows only that the server responds",
		when: func(p *process) bool {
			_, changed := p.program.WithPortableProbes(p.set.Processes[p.index])
			return changed
		},
	},
	{
		ID: "etcdutl", Effect: Warning,
		Text: "the definition runs etcdutl, which packages before etcd 3.5 do not include. With those packages, use etcdctl instead",
		when: mentions(`\betcdutl\b`),
	},
	{
		ID: "authentication", Effect: Warning, Variables: "ETCD_ROOT_PASSWORD[_FILE]",
		Text: "only the Bitnami image reads ETCD_ROOT_PASSWORD, so the server accepts clients without a password. Enable authentication with etcdctl",
	},
}

var kubernetesDiscovery = mentions(`peer_discovery_backend\s*=\s*(rabbit_peer_discovery_k8s|k8s|kubernetes)\b`)

var rabbitmqRows = []Row{
	{
		ID: "variables", Effect: Supported, Variables: "RABBITMQ_DEFAULT_{USER,PASS}[_FILE] RABBITMQ_{DEFAULT_VHOST,ERLANG_COOKIE,NODENAME,USE_LONGNAME}",
		Text: "the server reads these variables, and the others that RabbitMQ defines",
	},
	{
		ID: "configuration", Effect: Supported,
		Files: "/etc/rabbitmq/{rabbitmq.conf,rabbitmq.config,advanced.config,rabbitmq-env.conf,enabled_plugins} /etc/rabbitmq/conf.d/*.conf",
		Text: "the server reads the files that the definition mounts. By default, the Prometheus plugin is enabled. " +
			"A tag that contains management also enables the management plugin",
	},
	{
		ID: "guest", Effect: Supported,
		Text: "the user guest can connect from the network, unless a new set mounts a directory at /etc/rabbitmq or /etc/rabbitmq/conf.d",
	},
	{
		ID: "discovery", Effect: Supported,
		Text: "if the configuration selects Kubernetes peer discovery, the Program lists the set's members as the peers",
	},
	{
		ID: "memory", Effect: Warning, Variables: "RABBITMQ_VM_MEMORY_HIGH_WATERMARK",
		Text: "the built-in Program ignores RABBITMQ_VM_MEMORY_HIGH_WATERMARK, which only images before 3.9 read. " +
			"Set vm_memory_high_watermark in rabbitmq.conf instead",
	},
	{
		ID: "paths", Effect: Warning,
		Text: "the definition refers to /opt/rabbitmq, which exists only in the image. Run commands by their names, without a directory",
		when: mentions(`/opt/rabbitmq\b`),
	},
	{
		ID: "newer-settings", Effect: Warning,
		Text: "the configuration uses a setting that RabbitMQ 3.10 does not have, such as default_queue_type or deprecated_features. " +
			"RabbitMQ does not start with an unknown setting. Remove the setting, or install a version that supports it",
		when: mentions(`\b(default_queue_type|anonymous_login_\w+|(deprecated_features|default_(users|limits|policies)|(cluster|node)_tags)\.\S+)[ \t]*=`),
	},
	{
		ID: "tls", Effect: Refused, Variables: "RABBITMQ_[MANAGEMENT_]SSL_{CACERTFILE,CERTFILE,KEYFILE,*_FILE,DEPTH,VERIFY,FAIL_IF_NO_PEER_CERT}",
		Text: "the built-in Program does not read the RABBITMQ_SSL variables of images before 3.9, " +
			"so the server would run without TLS. Set ssl_options in rabbitmq.conf instead",
	},
	{
		ID: "discovery-by-address", Effect: Refused,
		Text: "the configuration selects Kubernetes peer discovery, " +
			"but RABBITMQ_NODENAME is missing or contains an IP address, so the members would not form a cluster. " +
			"Set it to rabbit@$(POD_NAME).SERVICE.NAMESPACE.svc.cluster.local, and set RABBITMQ_USE_LONGNAME to true",
		when: func(p *process) bool {
			return p.serves && p.replicated() && p.namedByAddress() && kubernetesDiscovery(p)
		},
	},
}

// namedByAddress reports whether a RabbitMQ node's name is missing or consists of its IP address, as far as the definition shows.
func (p *process) namedByAddress() bool {
	value := func(name string) string {
		if i := slices.IndexFunc(p.exec.Env, func(v spec.EnvVar) bool { return v.Name == name }); i >= 0 {
			return p.exec.Env[i].Value
		}
		return ""
	}
	if !p.sets("RABBITMQ_NODENAME") {
		return !strings.Contains(p.texts, "NODENAME")
	}
	_, host, _ := strings.Cut(value("RABBITMQ_NODENAME"), "@")
	if ref := reference.FindStringSubmatch(host); ref != nil {
		host = value(ref[2])
	}
	return host == "${member.ip}"
}

func javaRow(dir string) Row {
	return Row{
		ID: "java", Effect: Supported, Variables: "[SERVER_]JVMFLAGS CLIENT_JVMFLAGS ZK_SERVER_HEAP", Files: dir + "/{java.env,zookeeper-env.sh}",
		Text: "the variables and files set the options of Java",
	}
}

var zookeeperToolsRow = Row{
	ID: "commands", Effect: Warning,
	Text: "the built-in Program provides only zkCli.sh, zkServer.sh start-foreground and zkServer.sh status. Other ZooKeeper scripts and subcommands fail",
	when: mentions(`zkServer\.sh\s+(start([^-]|$)|stop|restart)|zk(Cleanup|Env|TxnLogToolkit|SnapShotToolkit|Server-initialize)\.sh`),
}

var zookeeperRows = []Row{
	{
		ID: "variables", Effect: Supported,
		Variables: "ZOO_{MY_ID,SERVERS,PORT,TICK_TIME,INIT_LIMIT,SYNC_LIMIT,MAX_CLIENT_CNXNS,4LW_COMMANDS_WHITELIST,CFG_EXTRA,LOG4J_PROP} " +
			"ZOO_AUTOPURGE_{PURGEINTERVAL,SNAPRETAINCOUNT} ZOO_{STANDALONE,ADMINSERVER}_ENABLED",
		Files: "/conf/zoo.cfg",
		Text: "the variables have the image's defaults, and generate zoo.cfg unless the definition mounts that file. " +
			"The commands srvr and ruok are enabled by default",
	},
	{
		ID: "directories", Effect: Supported, Variables: "ZOO_{CONF,DATA,DATA_LOG,LOG}_DIR",
		Text: "the directories /conf, /data, /datalog and /logs exist. If no volume is mounted at /datalog, the transaction log is in /data",
	},
	javaRow("/conf"),
	{
		ID: "logging", Effect: Warning, Files: "/conf/{logback.xml,log4j.properties}",
		Text: "the built-in Program ignores logback.xml and log4j.properties, and always logs to the member's log. To set the level, use ZOO_LOG4J_PROP",
	},
	zookeeperToolsRow,
}

var tutorialRows = []Row{
	{
		ID: "start", Effect: Supported,
		Text: "the commands start-zookeeper, zookeeper-ready and zookeeper-metrics accept the image's options. " +
			"The server logs to the member's log instead of --log_dir",
	},
	javaRow("/opt/zookeeper/conf"),
	zookeeperToolsRow,
}

var writesNginxMain = mentions(`(>[ \t]*|\b(sed[ \t]+-i|cp|tee)\b[^;&|\n]*[ \t])/etc/nginx/nginx\.conf[ \t]*($|[;&|"'])`)

var nginxRows = []Row{
	{
		ID: "configuration", Effect: Supported, Files: "/etc/nginx/nginx.conf /etc/nginx/conf.d/*.conf /usr/share/nginx/html/**",
		Text: "the server reads the files that the definition mounts, and none of the node's sites. The default configuration defines the log format main. " +
			"The Program overrides user and pid in the main context",
	},
	{
		ID: "templates", Effect: Supported, Files: "/etc/nginx/templates/**.[stream-]template",
		Variables: "NGINX_ENVSUBST_{TEMPLATE_DIR,[STREAM_]TEMPLATE_SUFFIX,[STREAM_]OUTPUT_DIR,FILTER} NGINX_ENTRYPOINT_{QUIET_LOGS,LOCAL_RESOLVERS}",
		Text:      "the entry point substitutes environment variables in the templates",
	},
	{
		ID: "scripts", Effect: Supported, Files: "/docker-entrypoint.d/**.{sh,envsh}",
		Text: "the entry point runs the executable scripts in the order of their names. It processes the templates at position 20",
	},
	{ID: "signals", Effect: Supported, Text: "the stop signal is SIGQUIT. Both SIGHUP and nginx -s reload load the current configuration"},
	{
		ID: "stream", Effect: Warning,
		Text: "the configuration has a stream or mail block, which needs a separate package. Install libnginx-mod-stream or libnginx-mod-mail on each node",
		when: func(p *process) bool {
			return mentions(`(^|[\s;}])(stream|mail)\s*\{`)(p) || p.hasFile("/etc/nginx/templates/**.stream-template")
		},
	},
	{
		ID: "modules", Effect: Warning,
		Text: "the configuration loads a module. Install the module's libnginx-mod package on each node, and refer to the file as modules/NAME.so",
		when: mentions(`\bload_module\s`),
	},
	{
		ID: "write-main", Effect: Refused,
		Text: "a command writes to /etc/nginx/nginx.conf, which is the node's file, so the server would not read the result. " +
			"Write the configuration to /tmp, and pass it to nginx with -c",
		when: func(p *process) bool {
			_, at := p.mountOf("/etc/nginx/nginx.conf")
			return at == "" && !p.hasFile("/etc/nginx/nginx.conf") && writesNginxMain(p)
		},
	},
	{
		ID: "default-site", Effect: Refused,
		Text: "a command edits or removes /etc/nginx/conf.d/default.conf, but the built-in Program creates that file only when nginx starts. " +
			"Mount your own file at that path, or mount an emptyDir at /etc/nginx/conf.d",
		when: func(p *process) bool {
			const file = "/etc/nginx/conf.d/default.conf"
			_, at := p.mountOf(file)
			return at == "" && !p.hasFile(file) && runs(`\b(rm|sed\s+-i)\b[^;&|\n]*/etc/nginx/conf\.d/default\.conf`)(p) &&
				!runs(`(>|\bcp\s+\S+\s)\s*/etc/nginx/conf\.d/default\.conf`)(p)
		},
	},
}

var memcachedRows = []Row{
	{ID: "arguments", Effect: Supported, Text: "the server is configured only by its arguments"},
	{
		ID: "sasl", Effect: Warning, Variables: "MEMCACHED_SASL_PWDB",
		Text: "the Debian package of memcached does not read MEMCACHED_SASL_PWDB, so clients cannot log in with those passwords. " +
			"Use --auth-file or a SASL database instead",
	},
	{
		ID: "proxy", Effect: Warning,
		Text: "the Debian package of memcached is built without the proxy, so the server does not start with proxy_config",
		when: runs(`\bproxy_config\b`),
	},
}

var natsRows = []Row{
	{
		ID: "configuration", Effect: Supported,
		Text: "a container without args reads /nats-server.conf or /etc/nats/nats-server.conf, if the definition mounts it. " +
			"Monitoring listens on port 8222, unless the file specifies another port",
	},
	{
		ID: "image-configuration", Effect: Warning,
		Text: "the arguments name the image's own nats-server.conf, which the built-in Program does not include because it contains a public password. " +
			"Mount your own file at that path, or remove the argument",
		when: func(p *process) bool {
			file := p.natsConfig()
			return (file == "/nats-server.conf" || file == "/etc/nats/nats-server.conf") && len(p.glob(file)) == 0
		},
	},
}
