package builtin

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strings"
)

// Each function here does for a definition what check_data does on the node, in the script of the same software.

func redisPlaces(p *process) []location {
	conf := map[string]string{}
	if len(p.args) > 0 && (p.args[0] == "-" || !strings.HasPrefix(p.args[0], "-")) {
		p.readRedis(absolute(p.dir, p.args[0]), conf)
	}
	p.redisDirectives(strings.ReplaceAll(" "+strings.Join(p.args, " "), " --", "\n"), conf)
	save, configured := conf["save"]
	appends := strings.EqualFold(conf["appendonly"], "yes")
	if _, sentinel := conf["sentinel"]; sentinel || (configured && save == "" && !appends) {
		return nil
	}
	dir := cmp.Or(conf["dir"], p.dir)
	places := []location{{what: "data", setting: "dir", path: dir, cache: !appends && !configured && conf["dir"] == ""}}
	if strings.EqualFold(conf["cluster-enabled"], "yes") {
		places = append(places, location{
			what: "cluster state", setting: "cluster-config-file", path: absolute(dir, conf["cluster-config-file"]), dispensable: true,
		})
	}
	return places
}

func (p *process) readRedis(file string, conf map[string]string) {
	text, ok := p.read(file)
	if !ok {
		conf["dir"] = unknown
	}
	p.redisDirectives(text, conf)
}

func (p *process) redisDirectives(text string, conf map[string]string) {
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimSpace(strings.ReplaceAll(line, "\t", " ")), " ")
		name, value = strings.ToLower(name), unquoted(value)
		if name == "dir" || name == "include" {
			if value = absolute(cmp.Or(conf["dir"], p.dir), value); len(value) > maxValue {
				value = unknown
			}
		}

		switch {
		case name != "include":
			conf[name] = value
		case strings.ContainsAny(value, "*?["):
			for _, file := range p.glob(value) {
				p.readRedis(file, conf)
			}
		default:
			p.readRedis(value, conf)
		}
	}
}

// lastMatch returns the first group of the last match of a pattern, or "".
func lastMatch(pattern, text string) (value string) {
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		value = unquoted(m[1])
	}
	return value
}

func etcdPlaces(p *process) []location {
	setting := func(name string) string {
		return cmp.Or(option(p.args, name), p.env["ETCD_"+strings.ToUpper(strings.ReplaceAll(name, "-", "_"))])
	}
	if file := setting("config-file"); file != "" {
		text, ok := p.read(absolute(p.dir, file))
		if !ok {
			return []location{{path: unknown}}
		}
		setting = func(name string) string {
			return lastMatch(`(?m)^(?:[^#\n]*[{,])?\s*["']?`+name+`["']?[ \t]*:([^,}#\n]*)`, text)
		}
	}

	proxy := setting("proxy")
	isProxy := proxy == "on" || proxy == "readonly" || slices.Contains(p.args, "gateway") || slices.Contains(p.args, "grpc-proxy")
	if isProxy { // a proxy stores no data
		return nil
	}

	data := cmp.Or(setting("data-dir"), p.dir+"/"+cmp.Or(setting("name"), "default")+".etcd")
	places := []location{{what: "data", setting: "--data-dir or ETCD_DATA_DIR", path: absolute(p.dir, data), sub: "member/snap"}}
	if wal := setting("wal-dir"); wal != "" {
		places = append(places, location{what: "write-ahead log", setting: "--wal-dir or ETCD_WAL_DIR", path: absolute(p.dir, wal)})
	}
	return places
}

func zookeeperPlaces(p *process) []location {
	data, log := p.env["ZOO_DATA_DIR"], p.env["ZOO_DATA_LOG_DIR"]
	if _, at := p.mountOf(log); at == "" && p.program.HasDirectory(log) {
		log = data
	}
	text := strings.Join(strings.Fields(p.env["ZOO_CFG_EXTRA"]), "\n")
	file := absolute(p.dir, p.env["ZOO_CONF_DIR"]+"/zoo.cfg")
	if len(p.args) > 1 {
		file = absolute(p.dir, p.args[1])
	}
	if len(p.args) > 1 || len(p.glob(file)) > 0 {
		text, _ = p.read(file)
		data, log = unknown, ""
	}
	property := func(name string) string { return lastMatch(`(?m)^[ \t]*`+name+`[ \t=:]+(.*)`, text) }
	data = cmp.Or(property("dataDir"), data)
	return p.zookeeperDirectories(data, cmp.Or(property("dataLogDir"), log, data), "dataDir or ZOO_DATA_DIR", "dataLogDir or ZOO_DATA_LOG_DIR")
}

func tutorialPlaces(p *process) []location {
	data, log := cmp.Or(option(p.args, "data_dir"), "/var/lib/zookeeper/data"), cmp.Or(option(p.args, "data_log_dir"), "/var/lib/zookeeper/log")
	return p.zookeeperDirectories(data, log, "--data_dir", "--data_log_dir")
}

func (p *process) zookeeperDirectories(data, log, dataSetting, logSetting string) []location {
	return []location{
		{what: "data", setting: dataSetting, path: absolute(p.dir, data), sub: "version-2"},
		{what: "transaction log", setting: logSetting, path: absolute(p.dir, log), sub: "version-2"},
	}
}

func rabbitmqPlaces(p *process) []location {
	readAll := func(patterns ...string) (all string) {
		for _, pattern := range patterns {
			for _, file := range p.glob(absolute(p.dir, pattern)) {
				text, _ := p.read(file)
				all += text + "\n"
			}
		}
		return all
	}
	variables := readAll(cmp.Or(p.env["RABBITMQ_CONF_ENV_FILE"], "/etc/rabbitmq/rabbitmq-env.conf"))
	variable := func(name string) string {
		inFile := lastMatch(`(?m)^[ \t]*(?:export +)?(?:RABBITMQ_)?`+name+`=(\S*)`, variables)
		return cmp.Or(p.env["RABBITMQ_"+name], shellValue.ReplaceAllString(inFile, unknown))
	}

	base := cmp.Or(variable("MNESIA_BASE"), p.program.Data)
	if p.hidden && p.env["RABBITMQ_MNESIA_BASE"] == "" {
		base = unknown
	}
	places := []location{{what: "data", setting: "RABBITMQ_MNESIA_BASE", path: absolute(p.dir, base)}}
	if dir := variable("MNESIA_DIR"); dir != "" {
		places[0].setting, places[0].path = "RABBITMQ_MNESIA_DIR", absolute(p.dir, dir)
	}

	main := strings.TrimSuffix(cmp.Or(variable("CONFIG_FILE"), "/etc/rabbitmq/rabbitmq"), ".conf") + ".conf"
	for _, queues := range []struct{ setting, dir string }{
		{"RABBITMQ_QUORUM_DIR", variable("QUORUM_DIR")},
		{"RABBITMQ_STREAM_DIR", variable("STREAM_DIR")},
		{"raft.data_dir", lastMatch(`(?m)^[ \t]*raft\.data_dir[ \t]*=([^#\n]*)`, readAll(main, "/etc/rabbitmq/conf.d/*.conf"))},
	} {
		if queues.dir != "" {
			places = append(places, location{what: "queue data", setting: queues.setting, path: absolute(p.dir, queues.dir)})
		}
	}
	return places
}

// natsConfig returns the configuration file of a NATS server, or "". The images' default command names one.
func (p *process) natsConfig() string {
	if file := option(p.args, "c", "config"); file != "" {
		return absolute(p.dir, file)
	}
	files := []string{"/nats-server.conf", "/etc/nats/nats-server.conf"}
	if strings.Contains(path.Base(p.exec.Image), "alpine") {
		slices.Reverse(files)
	}
	for _, file := range files {
		if len(p.exec.Command) == 0 && slices.Equal(p.args, p.program.base.Args) && len(p.glob(file)) > 0 {
			return file
		}
	}
	return ""
}

func natsPlaces(p *process) []location {
	conf := map[string]string{}
	if file := p.natsConfig(); file != "" {
		p.readNats(file, "", conf)
	}
	flag := slices.ContainsFunc(p.args, regexp.MustCompile(`^--?(js|jetstream)(=(true|1))?$`).MatchString)
	enabled := slices.Contains([]string{"{", "true", "on", "yes", "enable", "enabled"}, strings.ToLower(conf[".jetstream"])) &&
		!slices.Contains([]string{"false", "off", "no"}, strings.ToLower(cmp.Or(conf[".jetstream.enabled"], conf[".jetstream.enable"])))
	if (!flag && !enabled) || cmp.Or(conf[".jetstream.max_file_store"], conf[".jetstream.max_file"]) == "0" {
		return nil
	}
	fallback := cmp.Or(p.env["TMPDIR"], "/tmp") + "/nats"
	if p.hidden {
		fallback = unknown
	}
	store := cmp.Or(option(p.args, "sd", "store_dir"), conf[".jetstream.store_dir"], conf[".jetstream.storedir"], conf[".jetstream.store"],
		conf[".store_dir"], conf[".storedir"], fallback)
	return []location{{what: "JetStream data", setting: "store_dir or -sd", path: absolute(p.dir, store), sub: "jetstream"}}
}

const natsToken = `^[\s,;:=]*(#.*|//.*|"(?:[^"\\]|\\.)*"|'[^']*'|[\]\[{}]|`

var (
	natsKey   = regexp.MustCompile(natsToken + `[^\]\[{}\s,;:=]+)`)
	natsValue = regexp.MustCompile(natsToken + `[^\]\[{}\s,;]+)`)
)

// readNats adds the values of a file and its includes to conf: by their paths, such as .jetstream.store_dir, and as
// variables, such as $store_dir. The value of a block is "{".
func (p *process) readNats(file, block string, conf map[string]string) {
	text, _ := p.read(file)
	for key := ""; len(block) < maxValue; {
		token := natsKey
		if key != "" || strings.HasSuffix(block, "[") {
			token = natsValue
		}
		m := token.FindStringSubmatch(text)
		if m == nil {
			return
		}
		text = text[len(m[0]):]

		name := block + "." + strings.ToLower(key)
		switch word := m[1]; {
		case word[0] == '#' || strings.HasPrefix(word, "//"):
			continue
		case word == "{" && name == ".": // a file may be one JSON object
		case word == "{":
			conf[name], block = word, name
		case word == "[":
			block += ".["
		case word == "}" || word == "]":
			block = block[:max(0, strings.LastIndexByte(block, '.'))]
		case strings.EqualFold(key, "include"):
			p.readNats(absolute(path.Dir(file), unquoted(word)), block, conf)
		case key != "" && word[0] == '$':
			conf[name] = cmp.Or(conf[word], p.variable(word[1:]))
			conf["$"+key] = conf[name]
		case key != "":
			conf[name], conf["$"+key] = unquoted(word), unquoted(word)
		case !strings.HasSuffix(block, "["):
			key = strings.ReplaceAll(unquoted(word), ".", "_")
			continue
		}
		key = ""
	}
}
