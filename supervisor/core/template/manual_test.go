package template

import (
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"supd/supervisor/spec"
	"supd/supervisor/test/manualtest"
)

var update = flag.Bool("update", false, "rewrite the manual")

// TestDefinitionPage keeps the manual's tables of template and environment variables up to date.
func TestDefinitionPage(t *testing.T) {
	t.Parallel()
	const page = "../../../configs/docs/reference/definition.md"
	manualtest.Printed(t, *update, page, "template names", printNames(t))
	manualtest.Printed(t, *update, page, "template functions", "`"+strings.Join(slices.Sorted(maps.Keys(functions)), "` `")+"`")
	manualtest.Printed(t, *update, page, "environment", printEnvironment(t))
}

// manualFacts returns the facts of a member with a volume and a port.
func manualFacts() *Facts {
	set := spec.StatefulSet{Metadata: spec.Meta{Name: "web"}, Spec: spec.StatefulSetSpec{
		Volumes: []spec.VolumeSpec{{Name: "data"}}, Processes: []spec.Process{{Name: "main", Ports: []spec.Port{{Name: "client", Port: 7000}}}},
	}}
	spec.Default(&set)
	in := PlaceholderInput{Namespace: "default", Name: "web", Spec: set.Spec, Template: spec.Template{Processes: set.Spec.Processes}, Zone: spec.ClusterZone, AtLeast: 2}
	facts := placeholderFacts(in, spec.RevisionName(in.Name, in.Template.Hash()), nil)[0]
	return facts.WithLeaver(facts.Members[1])
}

// environment lists the variables that supd sets for each program, with their descriptions.
var environment = []Var{
	{"SUP_NAMESPACE", "the set's namespace"},
	{"SUP_SET", "the set's name"},
	{"SUP_MEMBER", "the member's name, such as `web-0`"},
	{"SUP_ORDINAL", "the member's ordinal, such as `0`"},
	{"SUP_REPLICAS", "the desired number of members in the set"},
	{"SUP_IP", "the member's IP address"},
	{"SUP_FQDN", "the member's DNS name, such as `web-0.web.default.svc.cluster.local`"},
	{"SUP_SERVICE_FQDN", "the service's DNS name, such as `web.default.svc.cluster.local`"},
	{"SUP_NODE", "the name of the member's node"},
	{"SUP_EPOCH", "the epoch, a number that identifies this start of the member"},
	{"SUP_REVISION", "the name of the revision that the member runs"},
	{"SUP_PEERS", "the DNS names of the other members, separated by commas. Restrictions apply in [large sets](limits.md#sets-of-more-than-128-members)"},
	{"SUP_VOLUME_DATA", "the path of the volume named `data`. Each volume and scratch directory has a variable like this"},
	{"SUP_ARTIFACT_APP", "the directory of the artifact named `app`. Each artifact has a variable like this"},
	{"SUP_PORT_CLIENT", "the number of the port named `client`. Each port has a variable like this"},
	{"SUP_TLS_DIR", "the directory with `tls.crt`, `tls.key` and `ca.crt`. Set only in a set with [TLS](../guides/tls.md)"},
	{"SUP_TLS_REQUIRED", "`true` if the program should reject plain connections, otherwise `false`. Set only in a set with TLS"},
	{"HOSTNAME", "the member's name. It is not set with `systemdDefaults`"},
	{"SUP_ATTEMPT", "the attempt number, starting at 1. Set only for init steps, hooks and backups"},
	{"PATH", "`" + DefaultPath + "`"},
	{"HOME", "the user's home directory"},
	{"USER", "the user's name"},
	{"LOGNAME", "the user's name"},
}

func printEnvironment(t *testing.T) string {
	t.Helper()
	var b strings.Builder
	b.WriteString("| variable | value |\n|---|---|\n")
	for _, v := range environment {
		fmt.Fprintf(&b, "| `%s` | %s |\n", v.Name, v.Value)
	}
	for _, v := range slices.Concat(manualFacts().Environment(), BaseEnv("/", "user")) {
		if !slices.ContainsFunc(environment, func(o Var) bool { return o.Name == v.Name }) {
			t.Errorf("%s is not in the page", v.Name)
		}
	}
	return b.String()
}

// templateNames lists all names that templates can use, with their descriptions.
var templateNames = []struct{ name, text string }{
	{"member.name", "the member's name, such as `web-0`"},
	{"member.ordinal", "the member's ordinal, such as `0`"},
	{"member.uid", "the member's unique ID. It stays the same across restarts, and changes when the member is removed and created again"},
	{"member.namespace", "the member's namespace"},
	{"member.set", "the set's name, such as `web`"},
	{"member.ip", "the member's IP address"},
	{"member.ipv6", "the member's IPv6 address. Empty unless the address pool has an IPv6 range"},
	{"member.listen", "the address to listen on. With network mode Pool this is 0.0.0.0, which includes the member's own localhost. Otherwise it is the same as `member.ip`"},
	{"member.hostname", "the same as `member.name`, or the host's name with `systemdDefaults`"},
	{"member.fqdn", "the member's DNS name, such as `web-0.web.default.svc.cluster.local`"},
	{"member.node", "the name of the member's node"},
	{"member.epoch", "a number that identifies this start of the member. It increases with every start and never repeats"},
	{"member.revision", "the name of the revision that the member runs"},
	{"member.volumes", "`returned` if a member has previously been available with these volumes, otherwise `new`"},
	{"member.joining", "true the first time a member starts in an already formed set. It is false on later starts, even if the first one crashed, so use `set.formed` to decide whether to create a new cluster or join an existing one"},
	{"member.bootstrap", "true for the member that starts first when no member of the set is running, until that member becomes available"},
	{"set.name", "the set's name"},
	{"set.replicas", "the desired number of members"},
	{"set.service", "the set's `serviceName`"},
	{"set.fqdn", "the service's DNS name, such as `web.default.svc.cluster.local`"},
	{"set.formed", "true once all members of a new set have become available, or its onFormed hook has succeeded"},
	{"node.name", "the name of the member's node"},
	{"node.address", "the node's address, as used by members"},
	{"node.cpus", "the number of CPUs on the node"},
	{"node.memory", "the node's total memory, in bytes"},
	{"node.labels", "the node's labels, as in `${node.labels.rack}` or `${lookup(node.labels, \"rack\", \"\")}`"},
	{"volume", "the paths of volumes and scratch directories by name, as in `${volume.data}`"},
	{"artifact", "the read-only directories of [artifacts](../guides/own-program.md#deploy-from-a-url) by name, as in `${artifact.app}`"},
	{"port", "the member's port numbers by name, as in `${port.client}`"},
	{"env", "the environment variables of the process, as in `${env.HOME}`. Inside `env`, only earlier variables are available"},
	{"members", "a list of all members that are assigned to a node, whether or not they have started, sorted by ordinal. Each has `name`, `ordinal`, `ip`, `fqdn`, `node`, `ready` and `port`"},
	{"peers", "the same as `members`, without the member itself"},
	{"leaver", "the member that was removed, available only in afterLeave hooks. It has `name`, `ordinal`, `ip`, `hostname`, `fqdn`, `node` and `port`"},
}

// printNames returns the table of names. It checks that each name can be rendered, and that none is missing.
func printNames(t *testing.T) string {
	t.Helper()
	var b strings.Builder
	b.WriteString("| `${...}` | value |\n|---|---|\n")
	facts := manualFacts()
	known := map[string]bool{}
	for _, n := range templateNames {
		known[n.name] = true
		if _, err := Render("${jsonencode("+n.name+")}", facts); err != nil {
			t.Errorf("%s: %v", n.name, err)
		}
		fmt.Fprintf(&b, "| `%s` | %s |\n", n.name, n.text)
		if from := map[string]string{"members": "members[0]", "leaver": "leaver"}[n.name]; from != "" {
			for _, key := range attributes(t, from, facts) {
				if !strings.Contains(n.text, "`"+key+"`") {
					t.Errorf("%s.%s is not in the page", n.name, key)
				}
			}
		}
	}
	for _, root := range []string{"member", "set", "node"} {
		for _, key := range attributes(t, root, facts) {
			if !known[root+"."+key] {
				t.Errorf("%s.%s is not in the page", root, key)
			}
		}
	}
	return b.String()
}

func attributes(t *testing.T, value string, facts *Facts) []string {
	t.Helper()
	out, err := Render(`${join(" ", keys(`+value+`))}`, facts)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Fields(out)
}
