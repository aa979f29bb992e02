package state

import (
	"cmp"
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	"supd/supervisor/spec"
	"supd/supervisor/sys/phrase"
	"supd/supervisor/sys/xslices"
)

// A node that encounters an entry it does not understand stops applying the log (see Decode). So while a cluster has
// nodes of several versions, nothing may enter the log that the oldest of them does not support. Each node registers
// its Level, and the leader calls Fit before it proposes.

// Level is how much of the log a version understands. Levels only grow.
type Level struct {
	// Commands it knows, counted in the order of Commands.
	Commands int `json:"commands,omitempty"`
	// Fields is FirstFields plus how many of Fields the version knows.
	Fields int `json:"fields,omitempty"`
}

// The Level of the first release, which every node has at least. Nodes compare these counts, so they never change.
const (
	FirstCommands = 48
	FirstFields   = 49
)

// ownLevel is computed once, because every entry needs it.
var ownLevel = Level{Commands: len(Commands()), Fields: FirstFields + len(addedFields)}

// OwnLevel returns the Level of this version.
func OwnLevel() Level { return ownLevel }

// addedField is a field that was added to a command after the first release.
type addedField struct {
	name string // the command's kind and a JSON path
	// droppable means that Fit removes the field while a node does not know it. Otherwise Fit refuses the command.
	droppable bool
}

const droppable, required = true, false

// Fields returns the names of the added fields, oldest first.
func Fields() []string { return xslices.Map(addedFields, func(f addedField) string { return f.name }) }

// addedFields is counted by Level, so new fields go at the end. A test finds any that are missing.
var addedFields = []addedField{
	{"Report epoch", droppable},
	{"StopMember shaky", required},
	{"Report members.seen.crashing", droppable},
	{"Report running", droppable},
	{"Report found.epoch", droppable},
	{"Reserve aside", required},
	{"DeleteSet keep", droppable},
	{"DeleteSet bytes", droppable},
	{"DeleteService keep", droppable},
	{"DeleteService bytes", droppable},
	{"DeleteProgram keep", droppable},
	{"DeleteProgram bytes", droppable},
	{"Report strays", droppable},
	{"Report volumes.epoch", droppable},
	{"Report volumes.usedAt", droppable},
	{"Report found.usedAt", droppable},
	{"RegisterNode node.life", droppable},
	{"PutSet keepReplicas", droppable},
	{"ForgetNode keep", droppable},
	{"PutSet probeRevisions", droppable},
	{"Restart anew", required},
	{"Report members.seen.probes", droppable},
	{"StartMember ip", droppable},
	{"StartHeld ip", required},
	{"Reserve rest", required},
	{"TakeOver misplaced", required},
	{"DeleteProgram ifUnused", droppable},
	{"PutSet spec.placement.nodeAffinity", required},
	{"PutSet spec.placement.onePer", required},
	{"PutSet spec.volumes.single", required},
	{"PutSet template.shape.volumes.single", required},
	{"PutSet spec.init.env.fromDir", required},
	{"PutSet spec.init.env.prefix", required},
	{"PutSet spec.init.env.optional", required},
	{"PutSet spec.init.mounts.hostPath", required},
	{"PutSet spec.init.mounts.hostPathType", required},
	{"PutSet spec.init.nonRoot", required},
	{"PutSet spec.init.rootCapabilities", required},
	{"PutSet spec.init.limits", required},
	{"PutSet template.init.env.fromDir", required},
	{"PutSet template.init.env.prefix", required},
	{"PutSet template.init.env.optional", required},
	{"PutSet template.init.mounts.hostPath", required},
	{"PutSet template.init.mounts.hostPathType", required},
	{"PutSet template.init.nonRoot", required},
	{"PutSet template.init.rootCapabilities", required},
	{"PutSet template.init.limits", required},
	{"PutProgram spec.init.env.fromDir", required},
	{"PutProgram spec.init.env.prefix", required},
	{"PutProgram spec.init.env.optional", required},
	{"PutProgram spec.init.mounts.hostPath", required},
	{"PutProgram spec.init.mounts.hostPathType", required},
	{"PutProgram spec.init.nonRoot", required},
	{"PutProgram spec.init.rootCapabilities", required},
	{"PutProgram spec.init.limits", required},
	{"PutSet spec.processes.env.fromDir", required},
	{"PutSet spec.processes.env.prefix", required},
	{"PutSet spec.processes.env.optional", required},
	{"PutSet spec.processes.mounts.hostPath", required},
	{"PutSet spec.processes.mounts.hostPathType", required},
	{"PutSet spec.processes.nonRoot", required},
	{"PutSet spec.processes.rootCapabilities", required},
	{"PutSet spec.processes.files.fromDir", required},
	{"PutSet spec.processes.files.optional", required},
	{"PutSet spec.processes.mountUsers", required},
	{"PutSet template.processes.env.fromDir", required},
	{"PutSet template.processes.env.prefix", required},
	{"PutSet template.processes.env.optional", required},
	{"PutSet template.processes.mounts.hostPath", required},
	{"PutSet template.processes.mounts.hostPathType", required},
	{"PutSet template.processes.nonRoot", required},
	{"PutSet template.processes.rootCapabilities", required},
	{"PutSet template.processes.files.fromDir", required},
	{"PutSet template.processes.files.optional", required},
	{"PutSet template.processes.mountUsers", required},
	{"PutProgram spec.env.fromDir", required},
	{"PutProgram spec.env.prefix", required},
	{"PutProgram spec.env.optional", required},
	{"PutProgram spec.files.fromDir", required},
	{"PutProgram spec.files.optional", required},
	{"PutProgram spec.mountUsers", required},
	{"PutSet template.pool", required},
	{"PutProgram spec.overrideCommand", required},
	{"PutProgram spec.scripts", required},
	{"PutProgram spec.directories", required},
	{"PutProgram spec.privateTmp", required},
	{"PutProgram spec.capabilities", required},
	{"RegisterNode node.worker", droppable},
	{"RegisterNode node.evictedAt", droppable},
	{"AddJoinToken worker", required},
	{"PutSet spec.isolation", droppable}, // an older node always uses Host, and Private is also in the template
	{"PutSet template.isolated", required},
	{"InitCluster restricted", required},
	{"PutSet limited", required},
	{"PutProgram limited", required},
	{"PutSet ifAbsent", required},
	{"PutService ifAbsent", required},
	{"PutProgram ifAbsent", required},
	{"Report members.seen.log", droppable},
	{"Report members.seen.hasCause", droppable},
	{"StartMember stopPending", droppable},
	{"StartHeld stopPending", required},
	{"LetGo stopPending", required},
	{"StopMember stopPending", required},
	{"PutNamespace spec.quota.addresses", required},
	{"PutNamespace spec.quota.ports", required},
	{"PutNamespace spec.quota.volumes", required},
	{"PutNamespace spec.quota.objects", required},
	{"PutNamespace spec.quota.revisions", required},
	{"PutNamespace spec.quota.definitions", required},
	{"PutNamespace spec.quota.deleted", required},
	{"PutNamespace spec.quota.events", required},
	{"TakeOver stillFenced", required},
	{"DropMember stillFenced", required},
	{"DropMember keepStop", required},
	{"AdoptVolume together", required},
	{"Report members.seen.staleSecrets", droppable},
	{"SetAddressPool adopted", required},
	{"RegisterNode standardLabels", droppable},
	{"Report members.seen.outdatedFiles", droppable},
	{"Report members.seen.changesSettled", droppable},
	{"PutSet spec.processes.backups", required},
	{"PutSet template.processes.backups", required},
	{"Report members.seen.backups", droppable},
	{"RegisterNode node.drainMove", droppable},
	{"DrainNode move", required},
	{"Report volumes.limit", droppable},
	{"Report members.seen.missingUser", droppable},
	{"Report members.seen.missingGroup", droppable},
	{"PutSet spec.init.env.fromSecret", required},
	{"PutSet spec.init.env.inArgs", required},
	{"PutSet template.init.env.fromSecret", required},
	{"PutSet template.init.env.inArgs", required},
	{"PutSet spec.processes.env.fromSecret", required},
	{"PutSet spec.processes.env.inArgs", required},
	{"PutSet spec.processes.files.fromSecret", required},
	{"PutSet template.processes.env.fromSecret", required},
	{"PutSet template.processes.env.inArgs", required},
	{"PutSet template.processes.files.fromSecret", required},
	{"PutProgram spec.init.env.fromSecret", required},
	{"PutProgram spec.init.env.inArgs", required},
	{"PutProgram spec.env.fromSecret", required},
	{"PutProgram spec.env.inArgs", required},
	{"PutProgram spec.files.fromSecret", required},
	{"Report members.seen.secretOverrides", droppable},
	{"RegisterNode node.artifacts", droppable},
	{"Report artifacts", droppable},
	{"PutNamespace spec.artifactSources", required},
	{"PutSet spec.artifacts", required},
	{"PutSet template.artifacts", required},
	{"PutSet spec.init.mounts.subPathExpr", required},
	{"PutSet template.init.mounts.subPathExpr", required},
	{"PutProgram spec.init.mounts.subPathExpr", required},
	{"PutSet spec.processes.mounts.subPathExpr", required},
	{"PutSet template.processes.mounts.subPathExpr", required},
	{"PutSet spec.failover", required},
	{"PutSet spec.processes.replication", required},
	{"PutSet template.processes.replication", required},
	{"PutProgram spec.replication", required},
	{"Report members.seen.replication", droppable},
	{"MarkFormed ifSetUid", droppable},
	{"SetCurrent ifSetUid", droppable},
	{"Reserve ifSetUid", droppable},
	{"UndoRollout ifSetUid", droppable},
	{"RegisterNode node.noMounts", droppable},
	{"Report volumes.memberPath", droppable},
	{"BeginMove limits.acceptOutside", required},
	{"DrainNode move.acceptOutside", required},
	{"RegisterNode node.drainMove.limits.acceptOutside", droppable},
	{"BeginSnapshot acceptOutside", required},
	{"BeginRestore acceptOutside", required},
	{"ReleaseVolume wholeSnapshot", required},
	{"UndoRelease wholeSnapshot", required},
	{"BeginRestore resize", required},
	{"Report members.seen.replication.status.findings", droppable},
	{"Report members.seen.secretComparisons", droppable},
	{"Report members.seen.program", droppable},
	{"Report members.seen.replication.status.progress", droppable},
	{"Report members.seen.replication.status.received", droppable},
	{"Report members.seen.replication.status.hasReceived", droppable},
	{"PutSet spec.processes.ports.nodePort", required},
	{"PutSet spec.processes.ports.targetPort", required},
	{"PutSet template.processes.ports.nodePort", required},
	{"PutSet template.processes.ports.targetPort", required},
	{"PutProgram spec.ports.nodePort", required},
	{"PutProgram spec.ports.targetPort", required},
	{"PutService spec.ports.nodePort", required},
	{"PutService spec.ports.targetPort", required},
	{"PutService spec.address", required},
	{"PutService spec.allow", required},
	{"PutService spec.type", required},
	{"PutService mayOpen", droppable},
	{"PutSet spec.tls", required},
	{"PutSet template.tls", required},
	{"PutProgram spec.tls", required},
	{"Report members.seen.certificate", droppable},
	{"PutSet spec.archive", required},
	{"PutSet spec.restore", required},
	{"PutSet template.archive", required},
	{"PutSet template.restore", required},
	{"PutProgram spec.archive", required},
	{"PutNamespace spec.repositories", required},
	{"Report members.seen.backups.archive", droppable},
	{"Report members.seen.program.archive", droppable},
	{"PutSet spec.images", droppable}, // an older node always uses Host, and Pull is also in the template
	{"PutSet spec.imagePullSecrets", required},
	{"PutSet spec.init.imageDigest", required},
	{"PutSet spec.processes.imageDigest", required},
	{"PutSet template.init.imageDigest", required},
	{"PutSet template.processes.imageDigest", required},
	{"PutProgram spec.init.imageDigest", required},
	{"RegisterNode node.pulledAt", droppable},
	{"RegisterNode node.artifacts.*.progress", droppable},
	{"RegisterNode node.artifacts.*.unpacking", droppable},
	{"Report artifacts.download.progress", droppable},
	{"Report artifacts.download.unpacking", droppable},
	{"Report members.seen.program.inLayer", droppable},
	{"Report members.seen.program.keptLayer", droppable},
	{"PutSet template.images", required},
	{"Report volumes.forecast", droppable},
	{"Report members.seen.failedFor", droppable},
	{"SetReplication resetDelay", required},
	{"Report members.seen.shells", droppable},
	{"RequestBackup full", required},
	{"Report members.seen.restored", droppable},
	{"Report members.seen.backups.archive.damaged", droppable},
	{"Report members.seen.backups.archive.warning", droppable},
	{"Report members.seen.backups.archive.contents", droppable},
	{"Report members.seen.program.notices", droppable},
	{"PutSet spec.settings", required},
	{"PutSet spec.access", required},
	{"PutSet spec.logins", required},
	{"PutSet spec.databases", required},
	{"PutSet template.configuration", required},
	{"Report members.seen.reload", droppable},
	{"PutSet spec.network.allow", required},
	{"RegisterNode node.poolIPs", droppable},
	{"Report members.seen.replication.status.excludes", droppable},
	{"Report members.seen.replication.done.ownIdentity", droppable},
	{"SetReplication exclude", required},
	{"StartElection why", droppable},
	{"Report members.seen.replication.checks", droppable},
	{"PutService annotations", droppable},
	{"PutProgram annotations", droppable},
	{"PutSecret annotations", droppable},
	{"PutSet restore", required},
	{"PutSet spec.processes.files.needsRestart", required},
	{"PutSet template.processes.files.needsRestart", required},
	{"PutProgram spec.files.needsRestart", required},
	{"Report members.seen.onTrial", droppable},
	{"Report members.seen.backups.archive.ended", droppable},
	{"Report members.seen.backups.archive.predecessor", droppable},
	{"PutSet spec.init.seccomp", required},
	{"PutSet template.init.seccomp", required},
	{"PutProgram spec.init.seccomp", required},
	{"PutSet spec.processes.seccomp", required},
	{"PutSet template.processes.seccomp", required},
	{"StopMember unreadyBudget", droppable},
	{"FollowRevision unreadyBudget", droppable},
	{"StartMember ifSet", droppable},
	{"PutSet spec.systemdDefaults", required},
	{"PutSet template.systemdDefaults", required},
	{"PutSet spec.init.env.fromEnvFile", required},
	{"PutSet spec.processes.env.fromEnvFile", required},
	{"PutSet template.init.env.fromEnvFile", required},
	{"PutSet template.processes.env.fromEnvFile", required},
	{"PutProgram spec.env.fromEnvFile", required},
	{"PutProgram spec.init.env.fromEnvFile", required},
	{"PutProgram spec.replication.env.fromEnvFile", required},
	{"PutSet spec.processes.signalMainOnly", required},
	{"PutSet template.processes.signalMainOnly", required},
	{"PutSet spec.volumes.storageClass", required},
	{"PutSet template.shape.volumes.storageClass", required},
	{"Report found.storageClass", droppable}, // a node reports no directory in a class until all nodes support classes
	{"Report strays.storageClass", droppable},
	{"Report running.volumes.storageClass", droppable},
	{"RegisterNode node.unavailableClasses", droppable},
	{"RegisterNode node.storageClasses", droppable},
	{"ConfirmMembers name", required}, // the command is new as a whole, but its features need a threshold
	{"Report volumes.run", droppable},
	{"RegisterNode node.shutdownAt", droppable},
	{"Report members.seen.replication.status.saved", droppable},
	{"ScaleSet keepMembership", required},
	{"StopMember excused", droppable},
	{"FollowRevision excused", droppable},
	{"StopMember ifUnreadySince", droppable},
	{"FollowRevision ifUnreadySince", droppable},
	{"DropMember mayReturn", droppable},
	{"Report members.seen.awaitsRestore", droppable},
	{"PutSet hidesData", required},
	{"UndoRollout hidesData", required},
	{"Undelete hidesData", required},
}

// orFirst raises l to the Level of the first release, which every node has even if it has registered none.
func (l Level) orFirst() Level {
	return Level{Commands: max(l.Commands, FirstCommands), Fields: max(l.Fields, FirstFields)}
}

// Level returns how much of the log all nodes understand: the lowest counts among this version and the nodes in the View. The
// leader proposes nothing above that level. commands and fields are the nodes that limit each count, so that a refusal can name
// them. They are nil if no node knows less than this version.
func (v *View) Level() (least Level, commands, fields *Node) {
	least = OwnLevel()
	for n := range v.Nodes() {
		if n.Evicted() { // it gets no more entries
			continue
		}
		l := n.Level.orFirst()
		if l.Commands < least.Commands {
			least.Commands, commands = l.Commands, n
		}
		if l.Fields < least.Fields {
			least.Fields, fields = l.Fields, n
		}
	}
	return least, commands, fields
}

// commandNumber maps a kind to its position in Commands, counted from 1.
var commandNumber = func() map[string]int {
	m := map[string]int{}
	for i, c := range Commands() {
		m[Kind(c)] = i + 1
	}
	return m
}()

// Fit returns the command c in a form that all nodes of the View understand, or refuses it. The leader calls it before each
// proposal, because during an upgrade, an older node stops applying the log at the first entry that it cannot decode.
//
// Fit removes a newer field only if the command is still correct without it, so a definition that uses a newer field is refused.
// A node whose registration has lost fields registers again once the others are upgraded.
func (v *View) Fit(c Command) (Command, *spec.Error) {
	if e, ok := c.(*EvictNode); ok {
		return v.fitEviction(e)
	}

	least, commands, fields := v.Level()
	if commandNumber[Kind(c)] > least.Commands {
		return nil, tooOld(commands, c, "")
	}
	if fields == nil {
		return c, nil
	}

	// These cases depend on a field's value, so addedFields cannot express them.
	r, isRegistration := c.(*RegisterNode)
	addsWorker := isRegistration && r.Node.Worker && v.Node(r.Node.Name) == nil
	if addsWorker && !v.Supports(Workers) { // without that field, the worker would get the rights of an ordinary node
		return nil, tooOld(fields, c, "node.worker")
	}
	if a, ok := c.(*PutAccount); ok && a.Role == spec.RoleMetrics && !v.Supports(MetricsRole) {
		return nil, tooOld(fields, c, "role=metrics") // an older node would refuse the entry, and lack the account
	}
	if p, ok := c.(*PutSet); ok && slices.ContainsFunc(p.Template.Processes, spec.OnReload.In) && !v.Supports(Reloads) {
		return nil, tooOld(fields, c, "spec.processes.hooks."+spec.HookOnReload) // an older node would name the revision differently
	}

	p, isDefinition := c.(*PutSet)
	hasZeroMinReady := isDefinition && p.Spec.MinReady != nil && *p.Spec.MinReady == 0
	if hasZeroMinReady && !v.Supports(ZeroMinReady) {
		compatible := *p // an older node would drop the 0, and differ from the others after its upgrade
		compatible.Spec.MinReady = nil
		c = &compatible
	}
	return fitFields(c, fields, addedFields[least.Fields-FirstFields:])
}

// FitEntry returns a log entry in a form that all nodes understand, or refuses it. Beyond what Fit does for the command, it drops
// the entry's default quota while a node could not decode that.
func (v *View) FitEntry(e Entry) (_ Entry, refusal *spec.Error) {
	if e.DefaultQuota != nil && !v.Supports(SharedResourceQuotas) {
		e.DefaultQuota = nil
	}
	e.Cmd, refusal = v.Fit(e.Cmd)
	return e, refusal
}

// Knows reports whether all nodes of the View understand a kind of command.
func (v *View) Knows(c Command) bool {
	least, _, _ := v.Level()
	return commandNumber[Kind(c)] <= least.Commands
}

// fitFields removes from the command c the fields in added, which the node n does not know and could not decode. If c uses one
// that is not droppable, the command would be wrong without it, so fitFields refuses the command and names the node to upgrade.
func fitFields(c Command, n *Node, added []addedField) (Command, *spec.Error) {
	tree, err := treeOf(c)
	if err != nil {
		return nil, spec.Errorf(spec.CodeInternal, "%v", err)
	}

	changed := false
	for _, f := range added {
		kind, path, _ := strings.Cut(f.name, " ")
		if kind != Kind(c) || !cut(tree, strings.Split(path, ".")) {
			continue
		}
		if !f.droppable {
			return nil, tooOld(n, c, path)
		}
		changed = true
	}
	if !changed {
		return c, nil
	}

	fitted := reflect.New(kinds[Kind(c)]).Interface().(Command)
	raw, err := json.Marshal(tree)
	if err == nil {
		err = json.Unmarshal(raw, fitted)
	}
	if err != nil {
		return nil, spec.Errorf(spec.CodeInternal, "cannot convert %s to a form that node %s supports: %v", Kind(c), n.Name, err)
	}
	return fitted, nil
}

// cut removes the value at a path, through lists and maps, and reports whether it existed. "*" matches any map key.
func cut(tree any, path []string) (found bool) {
	switch x := tree.(type) {
	case []any:
		for _, e := range x {
			found = cut(e, path) || found
		}
	case map[string]any:
		for k, e := range x {
			switch {
			case path[0] != "*" && path[0] != k:
			case len(path) == 1:
				delete(x, k)
				found = true
			default:
				found = cut(e, path[1:]) || found
			}
		}
	}
	return found
}

// tooOld returns the refusal of a command, or of one of its fields, that the node n could not decode. It names the node to
// upgrade.
func tooOld(n *Node, c Command, field string) *spec.Error {
	what := Kind(c)
	if field != "" {
		what += "." + field
	}
	return refuse(spec.ReasonNodeTooOld,
		"node %s (supd %s) %s, so this change would stop the node from applying the Raft log. "+
			"Upgrade supd on that node first, "+
			"or forget the node if it is permanently gone", n.Name, cmp.Or(n.Version, "version unknown"), phrase.Unsupported(what))
}

// checkLevel refuses the registration of a node whose version is too old for what the cluster already uses. Such a node could
// never follow the log, and the leader would have to hold back newer commands and fields from all other nodes too.
func (t *tx) checkLevel(n *Node) *spec.Error {
	if have := n.Level.Commands; have > 0 && have < t.Cluster.Commands {
		return refuse(spec.ReasonNodeTooOld,
			"node %s (supd %s) is too old for this cluster: it supports %d kinds of Raft log entries, but the cluster requires %d. "+
				"Upgrade supd on that node. Its data directory can stay as it is", n.Name, n.Version, have, t.Cluster.Commands)
	}
	if !n.Level.Supports(StorageClasses) && t.hasStorageClasses() { // Fit would drop the classes of the other nodes
		return refuse(spec.ReasonNodeTooOld,
			"node %s (supd %s) is too old for this cluster, which has storage classes. Upgrade supd on that node", n.Name, n.Version)
	}
	return nil
}

// unnotedCommands is how many of Commands leave Cluster.Commands at 0. All versions must agree on it to reach the same
// state.
const unnotedCommands = 27

// noteCommand records the newest kind of command that has entered the log, so that checkLevel can refuse a node that does not
// know it.
func (t *tx) noteCommand() {
	if p := commandNumber[Kind(t.entry.Cmd)]; p > unnotedCommands && p > t.Cluster.Commands {
		t.Cluster.Commands = p
	}
}
