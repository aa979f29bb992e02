package servertest

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"supd/supervisor/api"
	"supd/supervisor/spec"
)

// Change gives one field of a set's definition another value.
type Change struct {
	Field string // a path such as "processes.env". In a list, it refers to the first element
	At    string // the path of the value, if it differs from Field. For example, "processes.1" adds a process
	Was   string // the old value as JSON, or "" to omit the field
	Is    string
	With  map[string]string // the other values that both definitions have, by path
	Note  string            // the effects that a plan does not show
}

// changeMark appears in the arguments of the members' programs. It is followed by the arguments from which an observer
// identifies the member.
const changeMark = "supd-change"

// changeCommand returns the command that every definition runs. An observer recognises the member by word.
func changeCommand(word, seconds string) string {
	b, err := json.Marshal([]string{"/bin/sh", "-c", "sleep " + seconds + "; :", changeMark, word + "/${member.name}", "start", "0"})
	if err != nil {
		panic(err)
	}
	return string(b)
}

// ChangeMark returns the argument by which an observer recognises the members' programs.
func ChangeMark() string { return changeMark }

// ArtifactContent is what the URL that is passed to Changes must serve.
const ArtifactContent = "content"

// Changes returns one change for each field of ChangedFields, in the same order.
func Changes(word, artifactURL string) []Change {
	const (
		step  = `[{"name": "prepare", "command": ["true"]}]`
		asked = `{"exec": ["true"], "period": "1s"}`
		again = `{"exec": ["true", "again"], "period": "1s"}`
		role  = `{"exec": ["echo", "leader"], "period": "1s"}`
	)
	var (
		init    = map[string]string{"init": step}
		scratch = map[string]string{"scratch": `[{"name": "tmp"}]`}
		placed  = "Applies only to members that are assigned to a node after the change."
		asRoot  = "Refused only if the command is configured to run as root. Otherwise, the change needs no restart."
		fresh   = "Applies only to directories that are created after the change."

		forPostgres = "Refused only if the set does not run PostgreSQL. Otherwise, the members reload as for `settings`."
	)

	of := func(field, was, is string) Change { return Change{Field: field, Was: was, Is: is} }
	noted := func(field, was, is, note string) Change { return Change{Field: field, Was: was, Is: is, Note: note} }
	in := func(field, was, is string) Change { return Change{Field: field, Was: was, Is: is, With: init} }

	return []Change{
		noted("replicas", `3`, `4`, "Members are added with the next ordinals, or removed starting with the highest ordinal, one at a time."),
		of("serviceName", `"one"`, `"two"`),
		noted("ordinals.start", `0`, `1`, "Members are added at one end of the ordinal range and removed at the other."),
		noted("podManagementPolicy", `"OrderedReady"`, `"Parallel"`, "Applies to future starts and scaling operations."),
		noted("updateStrategy.type", `"RollingUpdate"`, `"OnDelete"`, "Applies to the next rollout."),
		noted("updateStrategy.rollingUpdate.partition", `0`, `1`, "Applies to the next rollout."),
		noted("updateStrategy.rollingUpdate.maxUnavailable", `1`, `2`, "Applies to a rollout in progress and to future rollouts."),
		{
			Field: "updateStrategy.rollingUpdate.roleLast", Is: `"leader"`, With: map[string]string{"processes.role": role},
			Note: "Applies to the next rollout.",
		},
		noted("minReady", `"0s"`, `"1s"`, "Applies to a rollout in progress and to future rollouts."),
		of("progressDeadline", `"1m"`, `"2m"`),
		noted("autoRollback", `false`, `true`, "Applies to a rollout in progress and to future rollouts."),
		of("revisionHistoryLimit", `5`, `6`),
		noted("volumeRetention.whenScaled", `"Retain"`, `"Delete"`,
			"Applies to members that are removed after the change, including by a scale-down in progress."),
		noted("volumeRetention.whenDeleted", `"Retain"`, `"Delete"`, "Applies when the set is deleted."),
		noted("onNodeLoss", `"Keep"`, `"Fence"`, "Switching to `Fence` takes effect as soon as a member's node receives the change. "+
			"Switching to `Keep` takes effect at the member's next start (`supctl restart`). "+
			"Until then, `Fence` still applies: if the node's lease expires, the member is stopped. A member without volumes then starts on another node."),
		noted("failover", ``, `{}`, "The block can be added or removed only while the set has one member, which is then restarted. "+
			"Changing `passwordSecret` causes a rolling restart, and the block's other fields need no restart."),
		noted("tls", ``, `{"required": false}`, "Changing `names` needs no restart. With several members, add or remove the block in "+
			"[two rollouts](../guides/tls.md#add-tls-to-a-running-set)."),
		noted("archive", ``, `{"to": "/srv/backups"}`, "Refused only if the set is not one database that supports archives. Otherwise, adding or "+
			"removing the block, or changing `to` or `secret`, causes a rolling restart. The block's other fields need no restart."),
		noted("restore", ``, `{"from": "/srv/backups", "set": "db"}`, "Only a new set can have the block added. "+
			"It can stay in the definition, and removing it causes a rolling restart."),
		noted("settings", ``, `{"work_mem": "32MB"}`, "Refused only if the set runs no supported database, or for [some settings](settings.md#refused-settings). "+
			"Otherwise, the members reload one at a time, and `supctl status` lists the settings that wait for a restart. "+
			"A set with [pulled images](settings.md#pulled-images) may restart once."),
		noted("access", ``, `["host all all all scram-sha-256"]`, forPostgres),
		noted("logins", ``, `[{"name": "app", "passwordSecret": "app/password"}]`, forPostgres),
		noted("databases", ``, `[{"name": "app"}]`, forPostgres),
		noted("network.mode", `"Member"`, `"Node"`, "This applies to switching to or from the `Member` mode. "+
			"Switching between the `Node` and `Pool` modes is allowed, and causes a rolling restart."),
		of("network.resolve", `"Private"`, `"Host"`),
		noted("network.allow", ``, `["cluster"]`, "Refused only where it [cannot be enforced](../concepts/network.md#restrict-the-clients), "+
			"such as in the `Member` mode. Otherwise, the change takes effect immediately and needs no restart."),
		of("isolation", `"Host"`, `"Private"`),
		of("systemdDefaults", ``, `true`),
		noted("placement.nodeSelector", ``, `{"zone": "elsewhere"}`, placed),
		noted("placement.nodeAffinity", ``, `[{"match": [{"key": "zone", "operator": "Exists"}]}]`, placed),
		noted("placement.spread", `"node"`, `"none"`, placed),
		noted("placement.maxPerNode", `5`, `1`, placed),
		noted("placement.onePer", ``, `"zone"`, placed),
		{
			Field: "volumes",
			At:    "volumes.1",
			Is:    `{"name": "more"}`,
			Note:  "When a member restarts, added volumes are created. Removing a volume that has data needs [`--confirm`](risks.md).",
		},
		{Field: "volumes.name", Was: `"data"`, Is: `"rows"`, Note: "Needs [`--confirm`](risks.md) if the volume has data, because each member gets a new, empty directory."},
		noted("volumes.size", `"1Gi"`, `"2Gi"`, "An [enforced](../guides/enforce-sizes.md) limit grows immediately. Reducing the size is refused."),
		of("volumes.mountPath", `"/mnt"`, `"/srv"`),
		noted("volumes.mode", `"0700"`, `"0750"`, fresh),
		noted("volumes.owner", `"root"`, `"root:root"`, fresh),
		noted("volumes.single", ``, `true`, "Refused only if the set has more than one member. Otherwise, the change needs no restart."),
		noted("volumes.storageClass", ``, `"fast"`, "Existing data stays where it is until you [move the member](../guides/storage-classes.md#change-the-class-of-a-volume)."),
		of("scratch", ``, `[{"name": "tmp"}]`),
		{Field: "scratch.name", Was: `"tmp"`, Is: `"work"`, With: scratch},
		{Field: "scratch.mountPath", Was: `"/mnt"`, Is: `"/srv"`, With: scratch},
		noted("artifacts", ``, fmt.Sprintf(`[{"name": "app", "url": %q, "sha256": "%x"}]`, artifactURL, sha256.Sum256([]byte(ArtifactContent))),
			"The first member restarts only after the nodes have downloaded and verified the artifacts."),
		noted("images", ``, `"Host"`, "Applies only to a change that keeps the mode, or to a set without images. Switching between `Host` and `Pull` "+
			"causes a rolling restart, and needs [`--confirm`](../guides/pull-images.md) if the set has data."),
		noted("imagePullSecrets", ``, `["login"]`, "Applies to the next pull."),
		of("init", ``, step),
		in("init.name", `"prepare"`, `"begin"`),
		in("init.image", ``, `"prepare:1"`),
		in("init.command", `["true"]`, `["true", "again"]`),
		in("init.args", ``, `["again"]`),
		in("init.env", ``, `[{"name": "A", "value": "b"}]`),
		in("init.user", `"root"`, `"0"`),
		in("init.group", `"root"`, `"0"`),
		in("init.supplementaryGroups", ``, `["root"]`),
		in("init.workingDir", `"/"`, `"/usr"`),
		in("init.umask", `"022"`, `"077"`),
		in("init.mounts", ``, `[{"volume": "data", "mountPath": "/mnt"}]`),
		in("init.once", `false`, `true`),
		in("init.timeout", `"1m"`, `"2m"`),
		in("init.retries", `1`, `2`),
		in("init.limits", ``, `{"nofile": 1000}`),
		in("init.capabilities", ``, `["CHOWN"]`),
		in("init.noNewPrivileges", `false`, `true`),
		in("init.readOnlyPaths", ``, `["/srv"]`),
		in("init.privateTmp", ``, `true`),
		in("init.seccomp", ``, `"Default"`),
		{Field: "init.nonRoot", Is: `true`, With: init, Note: asRoot},
		in("init.rootCapabilities", ``, `["CHOWN"]`),
		{Field: "processes", At: "processes.1", Is: `{"name": "side", "command": ["/bin/sleep", "100000"]}`},
		of("processes.name", `"main"`, `"first"`),
		of("processes.image", ``, `"main:1"`),
		of("processes.command", changeCommand(word, "100000"), changeCommand(word, "100001")),
		of("processes.args", ``, `["again"]`),
		of("processes.env", ``, `[{"name": "A", "value": "b"}]`),
		of("processes.user", `"root"`, `"0"`),
		of("processes.group", `"root"`, `"0"`),
		of("processes.supplementaryGroups", ``, `["root"]`),
		of("processes.workingDir", `"/"`, `"/usr"`),
		of("processes.umask", `"022"`, `"077"`),
		of("processes.mounts", ``, `[{"volume": "data", "mountPath": "/mnt"}]`),
		of("processes.output", `"file"`, `"pipe"`),
		of("processes.ports", ``, `[{"name": "web", "port": 0}]`),
		noted("processes.files", ``, `[{"path": "${volume.data}/conf", "content": "a"}]`,
			"With an `onReload` hook, new contents are [reloaded](../guides/rollouts.md#reload-instead-of-restarting) instead."),
		of("processes.startup", asked, again),
		of("processes.readiness", asked, again),
		of("processes.liveness", asked, again),
		of("processes.role", asked, role),
		of("processes.mayStop", ``, `{"exec": ["true"]}`),
		of("processes.hooks", ``, `{"preStop": {"command": ["true"]}}`),
		noted("processes.backups", ``, `[{"name": "nightly", "command": ["true"], "every": "24h"}]`,
			"Applies to the next run. Removing a backup cancels its current run."),
		noted("processes.replication", ``, `{"rejoin": ["true"], "follow": ["true"], "detach": ["true"], "promote": ["true"], "status": ["true"]}`,
			"Refused only in a set without `failover`. Otherwise, the change causes a rolling restart."),
		noted("processes.stop.signal", `"SIGTERM"`, `"SIGINT"`, "Applies to the next stop."),
		noted("processes.stop.timeout", `"5s"`, `"6s"`, "Applies to the next stop, unless that stop is caused by the node's lease expiring."),
		of("processes.signalMainOnly", ``, `true`),
		of("processes.restart.backoff.first", `"1s"`, `"2s"`),
		of("processes.restart.backoff.max", `"1m"`, `"2m"`),
		noted("processes.restart.neverOn", ``, `[77]`, "Applies to the next exit. To start a member that has already failed, run `supctl restart`."),
		of("processes.mountUsers", ``, `["root"]`),
		of("processes.limits", `{"nofile": 1000}`, `{"nofile": 2000}`),
		of("processes.capabilities", ``, `["CHOWN", "KILL"]`),
		of("processes.noNewPrivileges", `false`, `true`),
		of("processes.readOnlyPaths", ``, `["/srv"]`),
		of("processes.privateTmp", ``, `true`),
		of("processes.seccomp", ``, `"Default"`),
		noted("processes.nonRoot", ``, `true`, asRoot),
		of("processes.rootCapabilities", ``, `["CHOWN", "KILL"]`),
	}
}

// leaves are the structs that change as a whole, so that one Change covers all of their fields.
var leaves = []reflect.Type{
	reflect.TypeFor[spec.Probe](), reflect.TypeFor[spec.Limits](), reflect.TypeFor[spec.Port](), reflect.TypeFor[spec.File](),
	reflect.TypeFor[spec.Mount](), reflect.TypeFor[spec.EnvVar](), reflect.TypeFor[spec.NodeTerm](), reflect.TypeFor[spec.Backup](),
	reflect.TypeFor[spec.TLSSpec](), reflect.TypeFor[spec.ArchiveSpec](), reflect.TypeFor[spec.RestoreSpec](),
	reflect.TypeFor[spec.Artifact](), reflect.TypeFor[spec.FailoverSpec](), reflect.TypeFor[spec.Replication](),
	reflect.TypeFor[spec.Login](), reflect.TypeFor[spec.Database](),
}

// ChangedFields are the fields of a set's definition in the order of their declaration.
func ChangedFields() []string { return fieldsOf(reflect.TypeFor[spec.StatefulSetSpec](), "") }

func fieldsOf(t reflect.Type, path string) (out []string) {
	for f := range t.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		at := strings.Trim(path+"."+name, ".")
		inner := f.Type
		if inner.Kind() == reflect.Pointer || inner.Kind() == reflect.Slice {
			inner = inner.Elem()
		}

		switch {
		case f.Name == "ImageDigest": // the server sets this field, and ignores the value in a definition
		case f.Anonymous:
			out = append(out, fieldsOf(f.Type, path)...)
		case inner.Kind() != reflect.Struct || slices.Contains(leaves, inner):
			out = append(out, at)
		default:
			if f.Type.Kind() == reflect.Slice { // adding or removing an element is a separate change
				out = append(out, at)
			}
			out = append(out, fieldsOf(inner, at)...)
		}
	}
	return out
}

// Definitions returns the definitions of a set with three members before and after the change.
func (c Change) Definitions(name, word string) (was, is *spec.StatefulSet) {
	at := c.At
	if at == "" {
		at = c.Field
	}

	make := func(value string) *spec.StatefulSet {
		var tree any = map[string]any{}
		put := func(path, value string) { tree = putAt(tree, strings.Split(path, "."), value) }
		put("replicas", `3`)
		put("minReady", `"0s"`)
		put("volumes", `[{"name": "data"}]`)
		put("processes", `[{"name": "main", "command": `+changeCommand(word, "100000")+`}]`)
		for path, v := range c.With {
			put(path, v)
		}
		if value != "" {
			put(at, value)
		}

		b, err := json.Marshal(map[string]any{
			"apiVersion": spec.APIVersion,
			"kind":       spec.KindStatefulSet,
			"metadata":   spec.Meta{Namespace: spec.DefaultNS, Name: name},
			"spec":       tree,
		})
		s := new(spec.StatefulSet)
		if err == nil {
			err = json.Unmarshal(b, s)
		}
		if err != nil {
			panic(fmt.Sprintf("servertest: the change of %s: %v", c.Field, err))
		}
		return s
	}

	return make(c.Was), make(c.Is)
}

// putAt stores a JSON value at a path in a tree. Where the path has no index for a list, it uses the first element.
func putAt(tree any, path []string, value string) any {
	if len(path) == 0 {
		var v any
		if err := json.Unmarshal([]byte(value), &v); err != nil {
			panic(fmt.Sprintf("servertest: %s: %v", value, err))
		}
		return v
	}

	if l, ok := tree.([]any); ok {
		i, err := strconv.Atoi(path[0])
		if err != nil {
			i, path = 0, append([]string{"0"}, path...)
		}
		if i == len(l) {
			l = append(l, nil)
		}
		l[i] = putAt(l[i], path[1:], value)
		return l
	}

	m, ok := tree.(map[string]any)
	if !ok {
		m = map[string]any{}
	}
	m[path[0]] = putAt(m[path[0]], path[1:], value)
	return m
}

// These are the effects that a change can have on running members.
const (
	Restarted = "Rolling restart"
	TakenUp   = "Rolling probe update"
	RunOn     = "No restart"
	Refused   = "Refused"
)

// Effect returns the effect of a change, according to its plan.
func Effect(p *api.Preview, err error) string {
	if err != nil {
		return Refused
	}

	var order []string // the restarted members, in the order in which they stop
	probed := false
	for _, s := range p.Steps {
		probed = probed || s.Verb == "probe"
		if s.Verb == "stop" && slices.Contains(p.Restarts, s.Subject) {
			order = append(order, s.Subject)
		}
	}

	switch {
	case len(order) == 3 && slices.IsSortedFunc(order, func(a, b string) int { return strings.Compare(b, a) }):
		return Restarted
	case len(order) > 0:
		return "restart: " + strings.Join(order, ", ")
	case probed:
		return TakenUp
	}
	return RunOn
}
