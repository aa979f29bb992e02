package builtin

import (
	"regexp"
	"slices"
	"strings"

	"supd/supervisor/spec"
)

// OpenServer reports whether a process of the set starts a server that admits network clients without authentication.
// If so, it returns a phrase that says how to require it. A server whose settings the definition does not show is not open.
func (b *BuiltIn) OpenServer(set *spec.StatefulSetSpec, index int) (remedy string, open bool) {
	texts := textsOf(set)
	if tooLarge(set, texts) {
		return "", false
	}
	p := b.processOf(set, index, texts, nil)
	if !p.serves || p.entrypointRunsClient() {
		return "", false
	}

	settings, complete := p.settings()
	lacks := func(pattern string) bool {
		return complete && !regexp.MustCompile(`(?im)`+pattern).MatchString(settings)
	}
	const loopback = `[ ="']+((https?://)?(127\.0\.0\.1|localhost|-?::1)(:\d+)?[ ,"']*)+($|-)`

	switch b.script {
	case "redis.sh":
		return "set the variable PROGRAM_PASSWORD from a secret",
			lacks(`^PROGRAM_PASSWORD(_FILE)?=|requirepass[ \t]+["']?[^\s"']|aclfile|` +
				`user default (.* )?(off|[>#])|protected-mode yes|(^|--)port 0|bind` + loopback)
	case "postgres.sh":
		return "remove POSTGRES_HOST_AUTH_METHOD=trust and any trust rules for the network, and set POSTGRES_PASSWORD from a secret",
			p.env["POSTGRES_HOST_AUTH_METHOD"] == "trust" || trustsEveryone.MatchString(settings)
	case "mariadb.sh":
		emptyRoot := emptyPassword.MatchString(settings) && lacks(`^(MYSQL|MARIADB)_((RANDOM_)?ROOT_PASSWORD\w*=|ROOT_HOST=localhost)`)
		return "set MARIADB_ROOT_PASSWORD from a secret, and do not skip the grant tables",
			(emptyRoot || skipsGrants.MatchString(settings)) && lacks(`skip.networking|bind.address`+loopback)
	case "etcd.sh":
		return "use --client-cert-auth, or run etcdctl auth enable",
			listensForClients.MatchString(settings) && lacks(`(^|--|ETCD_)client.cert.auth($| |[=:] ?true)|auth enable|listen.client.urls:?`+loopback)
	case "rabbitmq.sh":
		return "replace the user guest by setting RABBITMQ_DEFAULT_USER and RABBITMQ_DEFAULT_PASS",
			lacks(`default_pass|load_definitions|definitions\.|loopback_users\.guest *= *true`) && p.admitsGuest(settings)
	case "zookeeper.sh":
		return "configure SASL and set sessionRequireClientSASLAuth=true", lacks(`(sessionRequireClientSASLAuth|enforce\.auth\.enabled) *= *true`)
	case "memcached.sh":
		return "use --auth-file", lacks(`--auth-file|--enable-sasl|--unix-socket| -[SY]\b|( -l|--listen)` + loopback)
	case "nats.sh":
		return "add an authorization block to the configuration",
			lacks(` --?(auth|pass|tlsverify)\b|\b(authorization|accounts|operator)\b|verify(_and_map)?[ :=]+true| --?(a|addr|net)` + loopback)
	default: // a web server is meant to be public
		return "", false
	}
}

var (
	commentLine       = regexp.MustCompile(`(?m)^[ \t]*#.*`)
	trustsEveryone    = regexp.MustCompile(`(?m)^\s*host\w*\s.*\s(all|0\.0\.0\.0/0)\s+trust\b`)
	emptyPassword     = regexp.MustCompile(`(?m)^(MYSQL|MARIADB)_ALLOW_EMPTY_(ROOT_)?PASSWORD=`)
	skipsGrants       = regexp.MustCompile(`skip.grant.tables`)
	listensForClients = regexp.MustCompile(`(?i)listen.client.urls`)
)

// entrypointRunsClient reports whether the arguments make the entrypoint run a command that does not mention the server.
func (p *process) entrypointRunsClient() bool {
	if len(p.exec.Command) > 0 {
		return false
	}
	_, serves := p.program.serverArgs(append([]string{entrypoint}, p.exec.Args...))
	return !serves && !strings.Contains(strings.Join(p.exec.Args, " "), p.program.server.Name)
}

// admitsGuest reports whether RabbitMQ lets guest in from the network. A mount hides the image's file that allows it.
func (p *process) admitsGuest(settings string) bool {
	_, mounted := p.mountOf("/etc/rabbitmq/conf.d")
	return mounted == "" || strings.Contains(settings, "loopback_users")
}

// settings returns the process's command, its variables that have a value, and the files that it sees, without comments.
// complete is false if the server can also get settings that are not in the definition.
func (p *process) settings() (text string, complete bool) {
	lines := []string{"command"}
	for _, word := range slices.Concat(p.exec.Command, p.exec.Args) {
		if word == "" {
			word = `""`
		}
		lines[0] += " " + word
	}

	complete = !p.hidden
	for _, v := range p.exec.Env {
		complete = complete && v.Name != ""
		if v.Value != "" || v.IsSecret() {
			lines = append(lines, v.Name+"="+v.Value)
		}
	}
	for _, file := range p.files {
		lines = append(lines, file.Content)
	}
	return commentLine.ReplaceAllString(strings.Join(lines, "\n"), ""), complete
}
