package explain

import (
	"slices"
	"strings"

	"supd/supervisor/api"
	"supd/supervisor/sys/xslices"
)

// remedies holds the effect and risk of every suggested command, keyed by prefix. The first match wins.
var remedies = []struct{ prefix, effect, risk string }{
	{"supctl logs", "shows the member's log", ""},
	{"supctl explain", "explains the current state and what happens next", ""},
	{"supctl describe member", "shows the member's processes, probes and events", ""},
	{"supctl describe node", "shows the node's state, members and events", ""},
	{"supctl describe", "shows detailed status and events", ""},
	{"supctl volume describe", "shows the volume's state and events", ""},
	{"supctl get members", "lists the members and their nodes", ""},
	{"supctl get namespaces", "shows how many addresses each namespace needs and how many are free", ""},
	{"supctl get nodes", "lists the nodes and their versions", ""},
	{"supctl node list", "lists the nodes and their states", ""},
	{"supctl volume snapshots", "lists the snapshots of the set's volumes", ""},
	{"supctl volume snapshot --cancel", "cancels the snapshot and deletes its unfinished copies", ""},
	{"supctl volume restore --cancel", "cancels the restore, so that the members keep their current volumes", ""},
	{"supctl volume list", "lists the volumes and their nodes", ""},
	{"supctl get volumes", "lists all volumes, including unused ones, and their disk usage", ""},
	{"supctl webhook test", "sends a test message and shows the receiver's answer", ""},
	{"supctl top", "shows resource usage", ""},
	{"supctl cluster status", "shows the voters and which of them are reachable", ""},
	{"supd recover --help", "explains how to recover if a majority of the voters is permanently lost", ""},
	{"supd recover --rejoin", "discards the node's Raft log and fetches a new copy from the cluster. " +
		"Stop supd on the affected node first, and run the command there", "any changes that were recorded only on that node are lost"},
	{"supd check", "checks the host and shows how to fix its problems. Run the command on the affected node", ""},
	{syncClock, "synchronizes the clock with a time server. Run the command on the affected node", ""},
	{"supd init", "reconfigures the node's addresses. Run the command on the affected node", ""},
	{"supctl cluster join-token", "creates a token that lets another host join the cluster", ""},
	{"supctl reload", "reloads the members one at a time, and tries a failed reload again", ""},
	{"supctl rollout history", "lists the revisions and who applied each one", ""},
	{"supctl rollout pause", "pauses the rollout, so that no more members are updated until you resume it", ""},
	{"supctl rollout resume", "resumes the rollout", ""},
	{"supctl start", "starts the stopped set or member with its existing data", ""},
	{"supctl upgrade-database", "continues the major upgrade of the set's database, unless another user's command is already doing so", ""},
	{"supctl node uncordon", "allows members to run on the node again and cancels any drain", ""},
	{"supctl node drain", "moves the node's members to other nodes together with their volumes, and keeps the old volumes", ""},
	{"supctl node unforget", "lets the node rejoin the cluster with its data", ""},
	{"supctl node upgrade-keeper", "upgrades the keeper without stopping any members", ""},
	{"supctl volume undo-release", "restores the volume from the trash", ""},
	{"supctl move --cancel", "cancels the move. The member stays on its current node with its volumes", ""},
	{"supctl rebuild --cancel", "cancels the rebuild. The member stays on its current node with its volumes", ""},
	{"supctl rebuild", "restarts the member with empty volumes, and keeps the old volumes", "the member must copy all data from the primary again"},
	{
		"supctl move", "moves the member and its volumes to another node, and keeps the old volumes",
		"the member is unavailable while it is stopped for the move",
	},
	{"supctl failover", "replaces the primary with the replica that has the newest data. Clients must reconnect", ""},
	{"supctl backup", "runs the backup now and waits for the result", ""},
	{"supctl cluster unfreeze", "resumes normal operation", "all changes that were requested during the freeze take effect"},
	{
		"supctl rollout undo", "rolls back to the previous revision",
		"updated members are restarted, and any changes that the new revision made to their data are not undone",
	},
	{"supctl restart", "restarts the set or member and keeps its data", "a member is unavailable while it restarts, and any recovery in progress starts over"},
	{
		"supctl delete member", "stops the member immediately. It then starts again with its existing data and the newest revision, unless its node is drained",
		"this bypasses the mayStop probe and maxUnavailable, so it can end a quorum or spread a failing revision",
	},
	{
		"supctl confirm-members", "records that the program lists the same members as the set, and runs no further hook for removed ones. First correct the program's list with its own tools",
		"if the program's list is still wrong, the next drain or rollout can end its quorum",
	},
	{"supctl scale --replicas", "adds the members again, with their retained volumes", ""},
	{"supctl scale", "removes the member regardless of its state", "this skips the mayStop probe and the onLeave hook"},
	{"supctl stop", "stops the set or member until you start it, without waiting for unhealthy members", "a member may not have time to hand over its work, and the set may lose its quorum"},
	{"supctl volume adopt", "assigns this volume to the member", "the volume's data may be older than the other members' data"},
	{"supctl volume release", "moves the volume to the trash", "the data is permanently deleted when the trash retention period ends"},
	{
		"supctl volume abandon", "abandons the volume, so that the member starts with an empty one",
		"the member loses any data that exists only on this volume. " +
			"If the node is only partitioned, two copies of the member will run (split brain)",
	},
	{
		"supctl node confirm-move", "lets the node run its members at the new address",
		"if the original host is still running, members with onNodeLoss: Keep will run on both hosts (split brain)",
	},
	{
		"supctl node forget", "removes the node from the cluster, so that members without volumes can start on other nodes",
		"if the host is only partitioned, members with onNodeLoss: Keep will run twice (split brain). Power it off first",
	},
}

// Remedy returns a suggested command with its effect and risk.
func Remedy(command string) api.Remedy {
	for _, r := range remedies {
		if strings.HasPrefix(command, r.prefix) {
			return api.Remedy{Command: command, Effect: r.effect, Risk: r.risk}
		}
	}
	return api.Remedy{Command: command}
}

// isClusterCommand reports whether a command applies to nodes or the cluster rather than to one namespace.
func isClusterCommand(command string) bool {
	prefixes := []string{"supd ", "supctl node ", "supctl cluster ", "supctl describe node ", "supctl explain node/", "supctl get nodes", "supctl top nodes"}
	return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(command, p) })
}

// needsAllNamespaces reports whether an account that is limited to namespaces cannot run a command.
func needsAllNamespaces(command string) bool {
	return isClusterCommand(command) || strings.HasPrefix(command, "supctl move ") || strings.HasPrefix(command, "supctl webhook ")
}

// askAdmin returns the text that replaces advice which a limited account cannot follow.
func askAdmin(noNodeFits bool) string {
	if noNodeFits {
		return "Ask a cluster administrator to add, label or uncordon a node, or relax the set's placement"
	}
	return "Only a cluster administrator can inspect or change nodes"
}

// LimitAdvice replaces the command in x if an account that is limited to namespaces cannot run it.
func LimitAdvice(x *api.Explanation) {
	if needsAllNamespaces(x.Command) {
		x.Next, x.Command = x.Next+". "+askAdmin(x.Command == listNodes), ""
	}
}

// listNodes is the command for a member that fits on no node.
const listNodes = "supctl node list"

// offer adds commands to the remedies, skipping empty strings and duplicates.
func (p *problem) offer(commands ...string) {
	for _, command := range commands {
		if command != "" {
			p.Remedies = xslices.AppendNew(p.Remedies, Remedy(command))
		}
	}
}

// advise takes the next step and the command from the table of reasons.
func (p *problem) advise(reason string, args map[string]string) {
	var x api.Explanation
	advise(&x, reason, args)
	p.Next = x.Next
	p.offer(x.Command)
}
