package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"strings"

	"supd/configs"
	"supd/supervisor/client"
	"supd/supervisor/core/alert"
	"supd/supervisor/spec"
)

// thisProgram runs supd's other commands. Only child processes read the host, because a process that waits for a hung
// disk cannot exit.
const thisProgram = "/proc/self/exe"

func configPart(configFile string) reportPart {
	return commandPart("config.yaml", thisProgram, "config", "--config="+configFile)
}

// reportSocket returns the daemon's socket, or "" if that is unknown.
func reportSocket(config reportFile, configFile string) string {
	for line := range strings.SplitSeq(config.text, "\n") {
		if socket, found := strings.CutPrefix(line, "socket: "); found {
			return socket
		}
	}
	if configFile != "" {
		return "" // the default socket may belong to another node
	}
	return configs.DefaultDaemon().Socket
}

// listDatabases prints the versions of the installed databases and their tools. A host has only one of the two package managers.
const listDatabases = `echo PACKAGE VERSION
{ dpkg-query --show; rpm --query --all; } 2>/dev/null | sed -En '/^(postgres|pgbackrest|pgbouncer|maria|mysql|galera|redis|valkey|etcd)/Ip'`

// hostParts are the parts that need no daemon.
func hostParts(configFile string) []reportPart {
	parts := []reportPart{
		commandPart("version.txt", thisProgram, "version"),
		commandPart("kernel.txt", "uname", "-a"),
		commandPart("os-release.txt", "cat", "/etc/os-release"),
		commandPart("systemd.txt", "systemctl", "--version"),
		commandPart("units.txt", "systemctl", "list-units", "--all", "--full", "supd*"),
		commandPart("mounts.txt", "findmnt", "--list", "--notruncate", "--output=TARGET,SOURCE,FSTYPE,VFS-OPTIONS"),
		commandPart("databases.txt", "sh", "-c", listDatabases),
		commandPart("check.txt", thisProgram, "check", "--config="+configFile),
	}

	// These matches select supd's own output, and systemd's messages about the unit. --unit would add core dumps, and the
	// syslog messages of members.
	for _, unit := range append([]string{"supd-names"}, hostUnits...) {
		parts = append(parts, commandPart("journal-"+unit+".txt", "journalctl", "--quiet", "--utc", "--output=short-iso-precise", "--lines=10000",
			"_SYSTEMD_UNIT="+unit+".service", "SYSLOG_IDENTIFIER=supd", "SYSLOG_IDENTIFIER=supd-keeper", "+", "_PID=1", "UNIT="+unit+".service"))
	}
	return parts
}

func commandPart(name, program string, args ...string) reportPart {
	return reportPart{name, func(ctx context.Context) (string, error) {
		cmd := exec.CommandContext(ctx, program, args...)
		cmd.WaitDelay = reportKillTimeout / 2
		out, err := cmd.Output()

		exit, hasFailed := errors.AsType[*exec.ExitError](err)
		switch {
		case hasFailed && strings.Contains(string(exit.Stderr), errChecksFailed.Error()):
			err = nil // the findings are complete
		case hasFailed:
			err = fmt.Errorf("%w: %s", err, strings.Join(strings.Fields(string(exit.Stderr)), " "))
		case err == nil && len(out) == 0:
			err = fmt.Errorf("%s printed nothing", program)
		}
		return textLine.ReplaceAllStringFunc(string(out), shareable), err
	}}
}

// daemonParts are the parts that the daemon answers, also without a leader.
func daemonParts(socket string) []reportPart {
	return []reportPart{
		apiPart("daemon-version.json", socket, (*client.Client).ServerVersion),
		apiPart("goroutines.txt", socket, (*client.Client).Goroutines),
		apiPart("cluster.json", socket, (*client.Client).Cluster),
		apiPart("status.json", socket, problemsWithoutLogs),
		apiPart("sets.json", socket, setStatuses),
		apiPart("definitions.json", socket, definitionsWithoutText),
		apiPart("members.json", socket, listRequest[spec.Member](client.Members)),
		apiPart("volumes.json", socket, listRequest[spec.Volume](client.Volumes)),
		apiPart("events.json", socket, listRequest[spec.Event](client.Events)),
	}
}

// apiRequest has the form of a method of the client.
type apiRequest[T any] = func(*client.Client, context.Context) (T, error)

func apiPart[T any](name, socket string, request apiRequest[T]) reportPart {
	return reportPart{name, func(ctx context.Context) (string, error) {
		if socket == "" {
			return "", errors.New("the daemon's socket is unknown without its configuration")
		}
		api, err := client.New("unix://"+socket, client.Options{RequestTimeout: reportPartsTimeout, NoRetry: true})
		if err != nil {
			return "", err
		}
		defer api.Close()

		answer, err := request(api, ctx)
		if err != nil {
			return "", err
		}
		if text, isText := any(answer).(string); isText {
			return text, nil
		}
		return shareableJSON(answer)
	}}
}

func listRequest[T any](resource client.Resource) apiRequest[[]T] {
	return func(api *client.Client, ctx context.Context) ([]T, error) {
		items, _, err := client.List[T](ctx, api, resource, client.ReadOptions{})
		return items, err
	}
}

func problemsWithoutLogs(api *client.Client, ctx context.Context) (*client.Problems, error) {
	problems, err := api.Problems(ctx, "")
	if err != nil {
		return nil, err
	}
	for i := range problems.Items {
		problems.Items[i].LastLogLine = ""
	}
	return problems, nil
}

func setStatuses(api *client.Client, ctx context.Context) (map[string]any, error) {
	sets, _, err := client.List[spec.StatefulSet](ctx, api, client.StatefulSets, client.ReadOptions{})
	statuses := map[string]any{}
	for _, set := range sets {
		statuses[set.Metadata.Namespace+"/"+set.Metadata.Name] = set.Status
	}
	return statuses, err
}

var (
	textLine   = regexp.MustCompile(`.+`)
	jsonString = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)
	// credentials matches tokens, the login in a URL or a share, and options like those in the source of an rclone mount. The groups are kept.
	credentials = regexp.MustCompile(`supd-(?:join|auth)-v\d[^\s"]*|(//)[^\s/"]+(@)|(?i)((?:key|pass|password|secret|token)=)[^\s,"]+`)
	urlQuery    = regexp.MustCompile(`(://[^\s?"]+\?)[^\s"]+`)
)

// shareable removes the output of users' programs from a message, and any credentials that a user has typed into it.
// The node that wrote the message has already hidden its members' secrets and variables.
func shareable(message string) string {
	message = credentials.ReplaceAllString(alert.OwnWords(message), "${1}${3}(hidden)${2}")
	message = configs.WithoutParserError(message)
	return urlQuery.ReplaceAllString(message, "${1}(hidden)")
}

// shareableJSON applies shareable to every string, so that it also covers the fields of later versions.
func shareableJSON(value any) (string, error) {
	encoded, err := json.MarshalIndent(value, "", "  ")
	encoded = jsonString.ReplaceAllFunc(encoded, func(literal []byte) []byte {
		var text string
		decodeErr := json.Unmarshal(literal, &text)
		literal, encodeErr := json.Marshal(shareable(text))
		err = errors.Join(err, decodeErr, encodeErr)
		return literal
	})
	return string(encoded) + "\n", err
}
