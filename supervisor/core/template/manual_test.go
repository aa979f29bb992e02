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

// TestDefinitionPage keeps the manual's tables of template and environment variables true.
func TestDefinitionPage(t *testing.T) {
	t.Parallel()
	const page = "../../../configs/docs/reference/definition.md"
	manualtest.Printed(t, *update, page, "template names", printNames(t))
	manualtest.Printed(t, *update, page, "template functions", "`"+strings.Join(slices.Sorted(maps.Keys(functions)), "` `")+"`")
	manualtest.Printed(t, *update, page, "environment", printEnvironment(t))
}

// manualFacts are of a member with a volume and a port.
func manualFacts() *Facts {
	set := spec.StatefulSet{Metadata: spec.Meta{Name: "web"}, Spec: spec.StatefulSetSpec{
		Volumes: []spec.VolumeSpec{{Name: "data"}}, Processes: []spec.Process{{Name: "main", Ports: []spec.Port{{Name: "client", Port: 7000}}}},
	}}
	spec.Default(&set)
	in := StandInput{Namespace: "default", Name: "web", Spec: set.Spec, Template: spec.Template{Processes: set.Spec.Processes}, Zone: spec.ClusterZone, AtLeast: 2}
	facts := standIn(in, spec.RevisionName(in.Name, in.Template.Hash()), nil)[0]
	return facts.WithLeaver(facts.Members[1])
}

// environment is what supd sets for each program, with what it is.
var environment = []Var{
	{"SUP_NAMESPACE", "the set's namespace"},
	{"SUP_SET", "the set's name"},
	{"SUP_MEMBER", "the member's name: `web-0`"},
	{"SUP_ORDINAL", "its number: `0`"},
	{"SUP_REPLICAS", "how many members the set is to have"},
	{"SUP_IP", "the member's address"},
	{"SUP_FQDN", "`web-0.web.default.svc.cluster.local`"},
	{"SUP_SERVICE_FQDN", "`web.default.svc.cluster.local`"},
	{"SUP_NODE", "the name of the member's node"},
	{"SUP_EPOCH", "the number of this start"},
	{"SUP_REVISION", "the name of the revision that the member runs"},
	{"SUP_PEERS", "the full names of the other members, with commas between; limited in [large sets](size.md#sets-of-more-than-128-members)"},
	{"SUP_VOLUME_DATA", "the directory of volume `data`; so for each volume and scratch directory"},
	{"SUP_PORT_CLIENT", "the number of port `client`; so for each port"},
	{"HOSTNAME", "the member's name"},
	{"SUP_ATTEMPT", "in init steps and hooks: which attempt this is, from 1"},
	{"PATH", "`" + DefaultPath + "`"},
	{"HOME", "the user's home directory"},
	{"USER", "the user's name"},
	{"LOGNAME", "the user's name"},
}

func printEnvironment(t *testing.T) string {
	t.Helper()
	var b strings.Builder
	b.WriteString("| variable | |\n|---|---|\n")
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

// templateNames are all that templates may name, with what it is.
var templateNames = []struct{ name, text string }{
	{"member.name", "`web-0`"},
	{"member.ordinal", "its number: `0`"},
	{"member.namespace", "its namespace"},
	{"member.set", "the set's name: `web`"},
	{"member.ip", "its address"},
	{"member.ipv6", "its IPv6 address; empty unless the address pool has an IPv6 range"},
	{"member.listen", "the address to listen on: 0.0.0.0 with network mode Pool, which includes its own localhost; else as `member.ip`"},
	{"member.hostname", "as its name"},
	{"member.fqdn", "`web-0.web.default.svc.cluster.local`"},
	{"member.node", "the name of its node"},
	{"member.epoch", "the number of this start; it grows with each start, and never repeats"},
	{"member.revision", "the name of the definition's revision that it runs"},
	{"member.volumes", "`returned` if a member was available with these directories before, else `new`"},
	{"member.joining", "true at the first start of a member that joins a formed set, and not at later ones, even if the first crashed. Choose between founding and joining by `set.formed`"},
	{"member.bootstrap", "true for the member that goes first while none of the set runs, until it was available"},
	{"set.name", "the set's name"},
	{"set.replicas", "how many members it is to have"},
	{"set.service", "its `serviceName`"},
	{"set.fqdn", "`web.default.svc.cluster.local`"},
	{"set.formed", "true once all members of the new set were available, or its onFormed hook has succeeded"},
	{"node.name", "the name of the member's node"},
	{"node.address", "the node's address for members"},
	{"node.cpus", "how many processors it has"},
	{"node.memory", "how much memory it has, in bytes"},
	{"node.labels", "its labels: `${node.labels.rack}`, `${lookup(node.labels, \"rack\", \"\")}`"},
	{"volume", "directories by name, volumes and scratch directories: `${volume.data}`"},
	{"port", "the member's ports by name: `${port.client}`"},
	{"env", "the process's environment variables, in `env` those above: `${env.HOME}`"},
	{"members", "a list of all members that have a place, started or not, by ordinal, each with `name`, `ordinal`, `ip`, `fqdn`, `node`, `ready`, `port`"},
	{"peers", "the same without the member itself"},
	{"leaver", "in afterLeave hooks: the member that is gone, with `name`, `ordinal`, `ip`, `hostname`, `fqdn`, `node`, `port`"},
}

// printNames renders each name, and finds those that are missing.
func printNames(t *testing.T) string {
	t.Helper()
	var b strings.Builder
	b.WriteString("| `${...}` | |\n|---|---|\n")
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
