package main

import (
	"cmp"
	"encoding/json"
	"maps"
	"regexp"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/ideal"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// shop is not the default namespace, so advice that omits -n fails.
const shop = "shop"

// operator manages the set web, and types the commands that supctl recommends exactly as they are printed.
type operator struct {
	t    *testing.T
	n    *servertest.Node
	addr string
	// origins maps the UID of each copy to that of the directory whose data it holds.
	origins map[string]string
}

func newOperator(t *testing.T, set *spec.StatefulSet) *operator {
	t.Helper()
	n := servertest.New("node-1")
	n.Form(3)
	o := &operator{t: t, n: n, addr: serve(t, n), origins: map[string]string{}}
	o.run(o.applying(set))
	return o
}

// webWith returns a set with the named volumes.
func webWith(replicas int, volumes ...string) *spec.StatefulSet {
	set := servertest.Web(replicas)
	set.Spec.MinReady, set.Spec.Processes[0].Readiness, set.Spec.Volumes = new(spec.Duration), nil, nil
	for _, name := range volumes {
		set.Spec.Volumes = append(set.Spec.Volumes, spec.VolumeSpec{Name: name, Size: "10Gi"})
	}
	return set
}

// applying returns the command that applies a definition.
func (o *operator) applying(set *spec.StatefulSet) string {
	o.t.Helper()
	set.Metadata.Namespace = shop
	text, err := json.Marshal(set)
	if err != nil {
		o.t.Fatal(err)
	}
	return "apply -f " + write(o.t, "web.json", string(text))
}

var confirmationHint = regexp.MustCompile(`Pass (--confirm \S+)`)

// exec runs a command, confirms it if necessary, and lets the cluster finish the work.
func (o *operator) exec(line string, status int) string {
	o.t.Helper()
	r := call(o.t, o.t.Context(), o.n, "", append([]string{"--addr", o.addr, "--request-timeout", "5m"}, strings.Fields(line)...)...)
	if hint := confirmationHint.FindStringSubmatch(r.stderr); hint != nil && !strings.Contains(line, "--confirm") {
		return o.exec(line+" "+hint[1], status)
	}
	o.t.Logf("$ supctl %s\n%s%s", line, r.stdout, r.stderr)
	if r.status != status {
		o.t.Fatalf("the exit status is %d, want %d", r.status, status)
	}
	o.settle()
	return r.stdout + r.stderr
}

func (o *operator) settle() {
	for range 3 { // a move has two passes, which may follow a stop
		o.n.Advance(time.Second)
		o.n.Settle()
		v := o.n.View()
		for vol := range v.Copies() {
			o.origins[vol.UID] = cmp.Or(o.origins[vol.Copy.Source], vol.Copy.Source)
			if report, due := ideal.CopyEvent(v, vol, "/copy"); due {
				o.n.Do(ideal.Report(o.n.View().Node(vol.Node), report))
			}
		}
	}
	o.n.Settle()
}

// run runs commands that must succeed, and returns the output of the last one.
func (o *operator) run(lines ...string) (output string) {
	o.t.Helper()
	for _, line := range lines {
		output = o.exec(line+" -n "+shop, exitOK)
	}
	return output
}

func (o *operator) refused(line string) string {
	o.t.Helper()
	return o.exec(line+" -n "+shop, exitRefused)
}

// status returns what supctl status prints while the set has a problem.
func (o *operator) status() string {
	o.t.Helper()
	r := call(o.t, o.t.Context(), o.n, "", "--addr", o.addr, "--request-timeout", "5m", "status", "-n", shop)
	return r.stdout
}

// follow runs the first command in a message that begins with verb, and returns its output.
func (o *operator) follow(message, verb string) string {
	o.t.Helper()
	advice := regexp.MustCompile(`supctl (` + verb + ` .*?)(?:\)|[.,] |  |\.?\n|$)`).FindStringSubmatch(message)
	if advice == nil {
		o.t.Fatalf("the message does not recommend supctl %s:\n%s", verb, message)
	}
	return o.exec(advice[1], exitOK)
}

func (o *operator) wantText(message, want string) {
	o.t.Helper()
	if !strings.Contains(message, want) {
		o.t.Fatalf("got %q, want it to contain %q", message, want)
	}
}

func (o *operator) volume(name string) *state.Volume { return o.n.View().Volume(shop, name) }

// served maps each volume of a ready member to the directory in which its data was written.
func (o *operator) served() map[string]string {
	v, data := o.n.View(), map[string]string{}
	for vol := range v.Volumes(shop) {
		if m := v.MemberNamed(shop, vol.Member()); vol.Phase == spec.VolumeBound && m.Ready() && m.Node == vol.Node {
			data[vol.Name()] = cmp.Or(o.origins[vol.UID], vol.UID)
		}
	}
	return data
}

func (o *operator) wantServed(want map[string]string) {
	o.t.Helper()
	if got := o.served(); len(got) == 0 || !maps.Equal(got, want) {
		o.t.Fatalf("the members serve %v, want %v\n%s", got, want, o.status())
	}
}

// wantPhase checks the present phase of a directory.
func (o *operator) wantPhase(vol *state.Volume, phase string) {
	o.t.Helper()
	if got := o.n.View().RecordOf(vol); got == nil || got.Phase != phase {
		o.t.Fatalf("the record of %s is %+v, want phase %s", vol.AsideName(), got, phase)
	}
}

// setNode takes a node through the given states. Its agent acts only while the node is Ready.
func (o *operator) setNode(node string, states ...string) {
	for _, to := range states {
		o.n.Do(&state.SetNode{Name: node, State: to, IfGeneration: o.n.View().Node(node).Generation})
		o.n.Sleep(node, to != spec.NodeReady)
	}
	o.n.Advance(time.Minute)
	o.settle()
}
