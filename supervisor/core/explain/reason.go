package explain

import (
	"slices"

	"supd/supervisor/spec"
)

// Reason holds the advice for one cause of a wait or of an unhealthy member.
type Reason struct {
	Word    string // one of spec's Reason constants, or a spec.ReasonOfHook
	outlook outlook
	// Rule is the rule that applies. Next describes what happens next and what the operator can do.
	Rule, Next string
	// Command is the suggested command. It may contain one placeholder:
	//   - {member}, {set}, {node}, {volume}: that object's name
	//   - {on}: the member being waited for (spec.Wait.On)
	//   - {log}, {hookLog}: arguments of supctl logs (logOf, pendingHookLog)
	//   - {override}: a command that stops the member despite the wait (overrideCommand)
	Command string
}

// outlook classifies a reason by whether it is expected to clear without an operator's help.
type outlook int

const (
	lasting outlook = iota // not expected to clear
	patient                // often clears, and becomes an error if the set stalls
	passing                // a normal stage of starting or stopping
)

// reasonNamed returns the row of a reason, or general advice if the table has none.
func reasonNamed(word string) Reason {
	if i := slices.IndexFunc(reasons, func(r Reason) bool { return r.Word == word }); i >= 0 {
		return reasons[i]
	}
	return Reason{
		word,
		lasting,
		word + ": a member does not count as healthy while its node reports a problem with it",
		"supd retries with backoff",
		"supctl describe member {member}",
	}
}

// Reasons returns the whole table, which is also the source of the reasons page in the manual.
func Reasons() []Reason { return slices.Clone(reasons) }

var reasons = []Reason{
	{
		spec.ReasonOrder,
		lasting,
		"new members start in ordinal order, and each waits until the previous member reaches the state that podManagementPolicy requires",
		"the member starts as soon as the previous member reaches the required state",
		"supctl explain {on}",
	},
	{
		spec.ReasonScaleDownBlocked,
		lasting,
		"a set can be scaled down only while all of its members are healthy",
		"the scale-down continues when all members are healthy again",
		"supctl explain {set}",
	},
	{
		spec.ReasonBudget,
		passing,
		"maxUnavailable limits planned downtime, and every unavailable member counts toward that limit regardless of the cause",
		"supd restarts the member when enough other members are available",
		"supctl explain {set}",
	},
	{
		spec.ReasonMayStop,
		patient,
		"a running member is stopped for a rollout, restart, scale-down or drain only after its mayStop probe passes",
		"supd retries the probe at its configured interval. " +
			"To stop the member anyway, run the suggested command or remove the probe from the definition. " +
			"Removing the probe does not cause a restart",
		"supctl {override}",
	},
	{
		spec.ReasonRoleLast,
		lasting,
		"the primary of a set with failover, or the member with the role named in spec.updateStrategy.rollingUpdate.roleLast, is updated last",
		"supd restarts this member when no other member can be updated",
		"supctl explain {set}",
	},
	{
		spec.ReasonElecting,
		passing,
		"a replica is promoted only after every replica has detached from the last primary and reported its position. " +
			"The last primary can be promoted again once it has restarted",
		"supd promotes a replica when all replicas have reported their positions, or the last primary when it has restarted",
		"supctl describe sts {set}",
	},
	{
		spec.ReasonNoPrimary,
		lasting,
		"supd promotes a member only if that member is known to have every acknowledged commit",
		"the set gets a primary when the last primary or the missing replicas are back, or after you force a failover",
		"supctl describe sts {set}",
	},
	{
		spec.ReasonHandoverLoss,
		lasting,
		"a planned change of primary must not lose access rules, settings or replication slots, or use indexes with another sort order",
		"the primary keeps running until you remove the cause, or confirm a switchover",
		"supctl describe sts {set}",
	},
	{
		spec.ReasonNoFailover,
		patient,
		"a replica can take over from the primary only while one replica has caught up and all replicas are running",
		"a planned stop of the primary continues when a replica can take over",
		"supctl describe sts {set}",
	},
	{
		spec.ReasonPromotionFailed, lasting, "if a promotion fails during a rollout or a scale-down, the former primary gets its role back on its old revision",
		"the change continues when you apply another definition, undo the change, or complete a switchover", "supctl rollout undo {set}",
	},
	{
		spec.ReasonWaitsForPrimary,
		passing,
		"a new member or a former primary copies data from the current primary before it starts",
		"the member starts when the set has a primary",
		"supctl explain {set}",
	},
	{
		spec.ReasonNotStreaming,
		passing,
		"a replica is ready only while it streams from the primary",
		"if the replica neither streams nor synchronizes for a minute while the primary can commit without it, supd restarts it and runs the rejoin command",
		"supctl logs {member}",
	},
	{
		spec.ReasonRejoinFailed,
		lasting,
		"a member that is not a replica yet starts only after its rejoin command has succeeded",
		"supd retries the command with backoff",
		"supctl logs {log}",
	},
	{
		spec.ReasonReplicationFailed,
		lasting,
		"a member of a set with failover is not ready until its replication commands succeed",
		"supd retries the command with backoff, or restarts a replica that must rejoin",
		"supctl logs {log}",
	},
	{
		spec.ReasonNeedsRebuild,
		lasting,
		"a member whose data cannot be rewound is rebuilt on empty volumes, and its old volumes are kept",
		"supd rebuilds the member automatically if the volumes from its previous rebuild have been released, or if commits are waiting for a replica",
		"supctl rebuild {member}",
	},
	{
		spec.ReasonVersionsDiffer,
		lasting,
		"supd never copies the primary to a member whose version could not load that copy, or could change its data",
		"the member keeps its data, and returns automatically once it and the primary run the same release series",
		"supctl describe sts {set}",
	},
	{
		spec.ReasonDiverged,
		lasting,
		"supd never rewinds volumes that were skipped by a forced failover, were adopted, or were written without failover",
		"the member starts after you rebuild it. supd rebuilds it only if commits have waited a minute for a replica. Its current volumes are kept",
		"supctl rebuild {member}",
	},
	{
		spec.ReasonDeposed,
		passing,
		"a primary that has lost its role is killed, so that it serves no stale reads",
		"the member starts again, and rejoins if another member has been promoted",
		"supctl explain {set}",
	},
	{
		spec.ReasonIsolated,
		passing,
		"a primary whose commits wait for a replica is killed if it can reach neither the leader nor any replica",
		"the member starts again when its node can reach the leader",
		"supctl explain {set}",
	},
	{
		spec.ReasonDrainBudget,
		passing,
		"a drain respects each set's maxUnavailable, and every unavailable member counts toward that limit regardless of the cause",
		"supd stops the member when enough other members are available. " +
			"To stop more members at the same time, raise spec.updateStrategy.rollingUpdate.maxUnavailable",
		"supctl explain {set}",
	},
	{
		spec.ReasonDrained,
		lasting,
		"a drained node runs no members until it is uncordoned. Members with volumes stay assigned to the node, unless you drain it with --move",
		"the member starts again when its node is uncordoned, or after you move it",
		"supctl node uncordon {node}",
	},
	{
		spec.ReasonFrozen,
		lasting,
		"while the cluster is frozen, supd does not start, stop, place or delete members. " +
			"Running members keep running and are still restarted in place if they exit",
		"pending changes resume when you unfreeze the cluster",
		"supctl cluster unfreeze",
	},
	{
		spec.ReasonNodeLost,
		lasting,
		"the member's node is unreachable. The member may still be running there, so supd does not start it on another node",
		"normal operation resumes when the node is reachable again",
		"supctl describe node {node}",
	},
	{
		spec.ReasonNodeSuspect,
		lasting,
		"a node that misses heartbeats is marked Suspect, and its members do not count as healthy",
		"the node becomes Ready when it responds again, or Lost when its lease expires",
		"supctl describe node {node}",
	},
	{
		spec.ReasonNoLeader,
		lasting,
		"without a leader, the state of other nodes is unknown and supd cannot start, stop or move members. " +
			"Members with onNodeLoss: Keep continue to run and are restarted in place if they exit. " +
			"Members with onNodeLoss: Fence are stopped when their node's lease expires",
		"the cluster recovers automatically when a majority of the voters can reach each other again",
		"supctl cluster status",
	},
	{
		spec.ReasonBehind,
		lasting,
		"a node answers queries from its local copy of the Raft log, which can lag behind the leader's",
		"the node receives heartbeat replies but no Raft log entries. " +
			"Check that the leader can reach the node's Raft port. In the meantime, query another node",
		"supctl cluster status",
	},
	{
		spec.ReasonNodeSilent,
		patient,
		"the member's node is not responding, so the member's status is unknown. " +
			"The member does not count as healthy, but this does not cause supd to stop any members",
		"the node becomes Ready when it responds again, or Lost when its lease expires",
		"supctl describe node {node}",
	},
	{
		spec.ReasonNotReported,
		lasting,
		"after supd starts on a node, the members there do not count as healthy until the node has reported their status",
		"the node normally reports within seconds. If it has not reported after 15 seconds, supctl status shows an error with the cause",
		"supctl describe node {node}",
	},
	{
		spec.ReasonHostRebooted,
		lasting,
		"members that went down when their host rebooted are started again automatically",
		"the node confirms that the old processes are gone, and then starts the member",
		"supctl describe node {node}",
	},
	{
		spec.ReasonUnconfirmed,
		patient,
		"supd does not stop members while any member's status is stale, so rollouts, restarts, scale-downs and drains wait",
		"the operation continues when the status of every member is confirmed. Members that are known to be down are still started in the meantime",
		"supctl explain {member}",
	},
	{
		spec.ReasonNodeMoved,
		lasting,
		"a node that comes back from a reboot with a different address might be a clone, so it does not start any members",
		"the node starts its members after you confirm the move (supctl node confirm-move)",
		"supctl cluster status",
	},
	{
		spec.ReasonNodeUnknown,
		lasting,
		"the member's node is not registered in the cluster",
		"normal operation resumes when the node registers",
		"supctl node list",
	},
	{
		spec.ReasonVolumeNodeLost,
		lasting,
		"a member with volumes never moves to another node automatically, and the node that holds its volumes cannot run members right now",
		"the member starts when that node is reachable and uncordoned, or after you abandon its volumes",
		"supctl describe node {node}",
	},
	{
		spec.ReasonVolumesApart,
		lasting,
		"all of a member's volumes must be on the same node, and supd never moves or deletes a volume automatically",
		"the member is assigned once all of its remaining volumes are on a single node. " +
			"A volume that you release goes to the trash and can be restored from there",
		"supctl volume list",
	},
	{
		spec.ReasonNotFenced,
		lasting,
		"with onNodeLoss: Fence, a member fails over only if its node has already confirmed that the member will be stopped when the lease expires. " +
			"That confirmation is missing if the node's supd or keeper is too old, or if onNodeLoss was changed just before the failure",
		"the member recovers when the node is reachable again, or after you confirm that the host is permanently down (supctl node forget)",
		"supctl explain node/{node}",
	},
	{
		spec.ReasonVolumeMissing,
		lasting,
		"supd never recreates a volume directory that has disappeared, because the most likely cause is an unmounted disk",
		"the member starts when the directory is back, or after you abandon the volume",
		"supctl volume abandon {volume}",
	},
	{
		spec.ReasonVolumeOutdated,
		lasting,
		"supd uses a copy of a directory only if it is exact, because an older copy lacks the latest writes, " +
			"and a copy of several passes keeps files that the member had deleted",
		"the member starts when the directory that it last used is back, or after you accept the copy with the command in the message",
		"supctl explain volume/{volume}",
	},
	{
		spec.ReasonStopNotMarked,
		lasting,
		"supd can tell an older copy of a volume from a current one only if the member's stop has left a mark in the volume",
		"the warning ends when the member starts. Until then, use only a copy that you began after the stop",
		"supctl explain volume/{volume}",
	},
	{
		spec.ReasonVolumeReleasing,
		lasting,
		"while any node runs an older version of supd, the name of a released volume cannot be reused until its directory has been deleted",
		"the member is assigned to a node when the released volume's directory has been deleted or all nodes have been upgraded",
		"supctl volume undo-release {volume}",
	},
	{
		spec.ReasonVolumeReturning,
		patient,
		"a member whose released volume is being restored waits for that volume instead of getting a new one",
		"the member is assigned to its node when the node has restored the volume from the trash",
		"supctl explain volume/{volume}",
	},
	{
		spec.ReasonFound,
		lasting,
		"supd does not start a member with an empty volume when it has found a directory with that member's data",
		"to start the member with that data, adopt one of its volumes marked Found. To start with an empty volume, abandon all of its volumes marked Found",
		"supctl volume adopt {volume}",
	},
	{
		spec.ReasonVolumeDropped,
		lasting,
		"the member's revision needs a volume that has since been removed from the definition and released",
		"the member starts with the set's latest revision after you lower the rollout's partition or resume the paused rollout",
		"supctl rollout history {set}",
	},
	{
		spec.ReasonSecondCluster,
		lasting,
		"the set was recreated on retained volumes, and includes none of the members that have data, so its members would found a second cluster",
		"the member starts after you change replicas or ordinals to include a member with data, or release the volumes of those members",
		"supctl get volumes",
	},
	{
		spec.ReasonNameTaken,
		lasting,
		"the name of the member's volume is already in use, and volume names must be unique",
		"the member waits until the other volume is released",
		"supctl volume list",
	},
	{
		spec.ReasonMisplaced,
		lasting,
		"a running member stays on its node even if spec.placement no longer allows that node",
		"the member moves to an allowed node when you restart it",
		"supctl restart {member}",
	},
	{
		spec.ReasonMisplacedData,
		lasting,
		"a member with volumes stays on the node that holds its data even if spec.placement no longer allows that node. supd moves data only on request",
		"the member stays on this node until you move it, or change the node's labels or spec.placement",
		"supctl move {member}",
	},
	{
		spec.ReasonNoAddress,
		lasting,
		"each member needs its own IP address from the cluster's address range",
		"the member waits until an address is free or you enlarge the pool (supctl cluster address-pool)",
		"supctl get namespaces",
	},
	{
		spec.ReasonAddressInUse,
		lasting,
		"AddressInUse: a member cannot use an IP address that another host on the network is already using",
		"supd retries with backoff. Give the other host an address outside the pool",
		"supctl describe member {member}",
	},
	{
		spec.ReasonAddressUnreachable,
		lasting,
		"AddressUnreachable: a member is not ready while a network problem on its host prevents clients from reaching its address",
		"fix the network problem on the host. The member keeps running and becomes ready again automatically",
		"supctl describe member {member}",
	},
	{
		spec.ReasonNetworkFailed,
		lasting,
		"NetworkFailed: a member with an address from the pool starts only if its host can route traffic to that address",
		"supd retries with backoff. Fix the reported network problem on the host",
		"supctl describe member {member}",
	},
	{
		spec.ReasonNoNode,
		lasting,
		"a member needs a node that is Ready, is not cordoned, matches spec.placement and has the required ports free",
		"the member is assigned as soon as a suitable node is available",
		listNodes,
	},
	{
		spec.ReasonPortTaken,
		lasting,
		"two members cannot use the same port on the same address. After one set stops using a port, another set must wait 10 seconds before using it",
		"the member starts when the port is free or another node becomes available",
		"supctl get members -A -o wide",
	},
	{
		spec.ReasonArtifactDownloading,
		passing,
		"a member is started, updated or moved only after its artifacts and images have been downloaded and verified",
		"supd continues when the download has finished",
		"supctl explain {set}",
	},
	{
		spec.ReasonArtifactFailed,
		lasting,
		"a member is started, updated or moved only after its artifacts and images have been downloaded and verified. " +
			"Running members keep their current revision until then",
		"supd retries the download with backoff. Fix the reported cause, apply a corrected URL, checksum, image or command, or undo the rollout",
		"supctl describe sts {set}",
	},
	{
		spec.ReasonStopping,
		passing,
		"a member counts as stopped only after all of its processes have exited",
		"any process that is still running when the stop timeout expires is killed",
		"supctl logs {member}",
	},
	{
		spec.ReasonRecreate,
		passing,
		"with updateStrategy Recreate, all members must stop before any member starts again",
		"the member starts when all members have stopped",
		"supctl get members -l " + LabelSet + "={set}",
	},
	{
		spec.ReasonPaused,
		lasting,
		"a paused rollout does not restart any members. supd still repairs failed members, scales the set and starts new members",
		"the rollout continues when you resume it",
		"supctl rollout resume {set}",
	},
	{
		spec.ReasonStoppedByUser,
		lasting,
		"members that were stopped with supctl stop keep their nodes and volumes, and are never started automatically",
		"the set or member stays stopped until you start it",
		"supctl start {member}",
	},
	{
		spec.ReasonUnitStopped,
		lasting,
		"a member that was imported from systemd stays down while its unit is stopped, and counts as unavailable",
		"the member starts after systemctl start on its node, or after that node's next boot if the unit is enabled",
		"supctl describe member {member}",
	},
	{
		spec.ReasonUnitFailed,
		lasting,
		"the server of a member that was imported from systemd has exited, and its unit's Restart and start limit decide what follows",
		"the member starts when systemd restarts the unit. If the unit has failed, fix the cause, and run systemctl start on the member's node",
		"supctl logs {member}",
	},
	{
		spec.ReasonUnitPending,
		lasting,
		"a member that was imported from systemd waits for its unit, and so for the unit's dependencies",
		"the member starts with its unit. If that is disabled or masked, or if a dependency has failed, run systemctl start on the member's node",
		"supctl describe member {member}",
	},
	{
		spec.ReasonStopBlocked,
		lasting,
		"supctl stop waits if a member becomes unhealthy or its node stops responding",
		"the shutdown of the set resumes after the unhealthy member recovers. To continue without waiting, run the suggested command",
		"supctl {override}",
	},
	{
		spec.ReasonShutdown,
		lasting,
		"supd dev performs an orderly shutdown of the whole cluster. Members stay stopped until the cluster is started again",
		"members start again the next time you run supd dev with the same directory",
		"supctl cluster status",
	},
	{
		spec.ReasonNotStarted,
		lasting,
		"new members start in the order that podManagementPolicy requires",
		"supd starts the member when it is next in line",
		"supctl explain {set}",
	},
	{
		spec.ReasonStarting,
		passing,
		"a member counts as healthy only once it is running and ready, and has stayed up long enough",
		"the member's status is updated as soon as its node reports that the member is running",
		"supctl logs {member}",
	},
	{
		spec.ReasonNotReady,
		lasting,
		"a member is healthy only while its readiness probe passes",
		"supd retries the probe at its configured interval",
		"supctl logs {member}",
	},
	{
		spec.ReasonNotSteady,
		passing,
		"after a start or a crash, a member must stay up for a short time before it counts as healthy",
		"the member becomes healthy automatically if it stays up",
		"supctl logs {member} --previous",
	},
	{
		spec.ReasonNeedsCgroup,
		lasting,
		"CPU, memory, PID and I/O limits require cgroup v2, and by default supd does not start a process whose limits it cannot enforce",
		"the member starts when its node provides the missing cgroup controller or has optional_limits enabled, " +
			"or when you remove the limit from the definition. " +
			"To use only cgroup v2, boot the host with these kernel parameters: systemd.unified_cgroup_hierarchy=1 cgroup_no_v1=all",
		"supctl describe node {node}",
	},
	{
		spec.ReasonOOMKilled,
		lasting,
		"the kernel kills a process and all of its children when they exceed limits.memory or the host runs out of memory",
		"supd restarts the process with backoff. Raise limits.memory or reduce the program's memory use",
		"supctl logs {member} --previous",
	},
	{
		spec.ReasonLeaseEnded,
		lasting,
		"with onNodeLoss: Fence, a member is stopped before its node's lease expires, " +
			"because another node may start the member once the lease has expired. " +
			"The preStop hook is skipped so that the member can stop in time",
		"the member starts again with a new epoch when its node reconnects",
		"supctl describe member {member}",
	},
	{
		spec.ReasonNoLease,
		lasting,
		"with onNodeLoss: Fence, a member starts only if the keeper on its node has a valid lease",
		"the member starts when the lease is renewed, which normally happens twice per second",
		"supctl describe member {member}",
	},
	{
		spec.ReasonExecFailed,
		lasting,
		"the member's program must be visible to the member and executable by its user",
		"supd retries with backoff. Fix the missing file or the permissions on the node, or correct the definition",
		"supctl describe member {member}",
	},
	{
		spec.ReasonDataNotInVolume,
		lasting,
		"in a set with volumes, a built-in Program starts its server only if the data and the transaction log are on persistent storage",
		"supd retries with backoff. Correct the definition or move the data, as described in the error message",
		"supctl describe member {member}",
	},
	{
		spec.ReasonUserUnknown,
		lasting,
		"the user and group in a member's definition must exist on its node",
		"supd retries with backoff. Create the account on the node, or specify a different one in the definition",
		"supctl describe member {member}",
	},
	{
		spec.ReasonSecretInvalid,
		lasting,
		"a secret that is used as an environment variable must not contain a NUL byte or exceed the kernel's size limit",
		"supd retries with backoff. " +
			"Correct the value with supctl secret update or in the node's file, or change the definition to provide the secret as a file",
		"supctl describe member {member}",
	},
	{
		spec.ReasonCertificateMissing,
		lasting,
		"a member of a set with TLS starts only with a valid certificate, which the leader signs with the namespace's CA",
		"supd retries with backoff. The message explains why the leader did not sign the certificate",
		"supctl describe member {member}",
	},
	{
		spec.ReasonSecretMissing,
		lasting,
		"a member starts only when all of its required secrets exist in the cluster or as files on its node",
		"supd retries with backoff. Create the missing secret with supctl secret create, or install the missing file on the node",
		"supctl describe member {member}",
	},
	{
		spec.ReasonOnJoinFailed,
		lasting,
		"a member that joins a formed set starts only after its onJoin hook succeeds",
		"supd retries the hook with backoff",
		"supctl logs {member} -c hook-onJoin",
	},
	{
		spec.ReasonOnLeaveRunning,
		patient,
		"before a member is stopped and removed, its onLeave hook must succeed",
		"supd stops the member when the hook succeeds",
		"supctl logs {member} -c hook-onLeave",
	},
	{
		spec.ReasonOnLeaveFailed,
		lasting,
		"before a member is stopped and removed, its onLeave hook must succeed",
		"supd retries the hook with backoff. Fix the error that the hook reports. A corrected definition reaches the leaving member first. " +
			"Passing the member's name to --accept-unhealthy skips the hook, so the program may still list the member",
		"supctl logs {member} -c hook-onLeave",
	},
	{
		spec.ReasonLeaveHookMissing,
		patient,
		"the set's newest definition decides which leave hooks run, but a member can run only the hooks of its own revision",
		"the scale-down continues when the rollout has updated the member that must run the hook. " +
			"A pause or a partition delays that. With updateStrategy OnDelete, supd updates only the leaving member",
		"supctl explain {set}",
	},
	{
		spec.ReasonHookRunning,
		patient,
		"a drain, a move or a rollout does not interrupt a requested hook that is within its timeout, and a removal waits for another member's onLeave hook",
		"the operation continues when the hook has ended",
		"supctl logs {hookLog}",
	},
	{
		spec.ReasonAfterLeaveRunning,
		patient,
		"after a member is removed, the healthy member with the lowest ordinal runs the afterLeave hook. " +
			"The hook must succeed before another member is removed",
		"the operation continues when the hook succeeds",
		"supctl logs {hookLog}",
	},
	{
		spec.ReasonAfterLeaveFailed,
		lasting,
		"after a member is removed, the healthy member with the lowest ordinal runs the afterLeave hook. " +
			"The hook must succeed before another member is removed",
		"supd retries the hook with backoff, and counts the removed member as unavailable until then. " +
			"Correct the hook, or remove the member with the program's own tools and confirm that",
		"supctl logs {hookLog}",
	},
	{
		spec.ReasonAfterLeaveWaits,
		patient,
		"after a member is removed, the healthy member with the lowest ordinal runs the afterLeave hook. " +
			"The hook must succeed before another member is removed or the removed member is added back",
		"the operation continues when a healthy member has run the hook. " +
			"Fix at least one member, apply the hook without changes that need a restart, or remove the member with the program's own tools and confirm that",
		"supctl explain {set}",
	},
	{
		spec.ReasonOnFormedRunning,
		patient,
		"a new set counts as formed once all of its members have started and the onFormed hook has succeeded",
		"the set is marked as formed when the hook succeeds",
		"supctl logs {hookLog}",
	},
	{
		spec.ReasonOnFormedFailed,
		lasting,
		"a new set counts as formed once all of its members have started and the onFormed hook has succeeded",
		"supd retries the hook with backoff. You can change the hook's command without restarting any members",
		"supctl logs {hookLog}",
	},
	{
		spec.ReasonHeld,
		lasting,
		"after an outage of the whole set, each member runs its position hook, and the member with the newest data starts first",
		"the member starts after all members have reported their data positions",
		"supctl explain {set}",
	},
	{
		spec.ReasonPositionWaits,
		patient,
		"after an outage of the whole set, each member runs its position hook, and the member with the newest data starts first",
		"the set starts after all members have reported their data positions. If a member will never be able to report, " +
			"abandon its volumes (supctl volume abandon), forget its node (supctl node forget), or change the hook to print -1 for that member",
		"supctl describe member {member}",
	},
	{
		spec.ReasonBootstrapWaits,
		lasting,
		"after an outage of the whole set, the member with the newest data starts first and the others join it. " +
			"supd does not pick a different member automatically, because the chosen member may already have accepted writes",
		"the other members start when the first member is available. " +
			"If that member cannot recover, move its data out of the volume directory, " +
			"or abandon its volumes if the host is gone (supctl volume abandon). Then restart the set (supctl restart)",
		"supctl explain {on}",
	},
	{
		spec.ReasonNobodyFirst,
		lasting,
		"after an outage of the whole set, the member with the newest data must start first. " +
			"The members crashed and were only restarted in place, so supd has not chosen which one starts first",
		"the set recovers if its members reconnect to each other without help. Otherwise, restart the set. " +
			"A restart stops all members, runs their position hooks and starts the member with the newest data first",
		"supctl restart {set}",
	},
	{
		spec.ReasonPositionFailed,
		lasting,
		"after an outage of the whole set, each member runs its position hook, and the member with the newest data starts first",
		"supd retries the hook with backoff. If the member's data is unreadable, change the hook to print -1 in that case so that the other members can start",
		"supctl logs {member} -c hook-position",
	},
	{
		spec.ReasonPostStartPending,
		passing,
		"a process counts as started only after its postStart hook succeeds",
		"probes begin when the hook succeeds. If the hook fails, supd restarts the process",
		"supctl describe member {member}",
	},
	{
		spec.ReasonPostStartFailed,
		lasting,
		"a failed postStart hook is treated like a crash, so the process is restarted",
		"supd restarts the process with backoff and runs the hook again. You can change the hook's command without restarting other members",
		"supctl logs {member} -c hook-postStart",
	},
	{
		spec.ReasonInit,
		passing,
		"Init: a member's processes start only after its onJoin hook and each of its init steps have succeeded, in order",
		"the processes start when the remaining steps have succeeded",
		"supctl logs {log}",
	},
	{
		spec.ReasonInitFailed,
		lasting,
		"InitFailed: a member's processes start only after every init step has exited with status 0. " +
			"A run-once step that has already succeeded is not repeated",
		"supd retries the step with backoff. A corrected definition takes effect as soon as you apply it",
		"supctl logs {log}",
	},
	{
		spec.ReasonInitWaits,
		lasting,
		"InitWaits: a run-once init step runs only on new volumes, never on a volume that already contains data",
		"the member starts after you specify which volumes the step applies to, " +
			"remove the step from the definition, or abandon the member's volumes that still contain data",
		"supctl describe member {member}",
	},
	{
		spec.ReasonTemplateFailed,
		lasting,
		"TemplateFailed: a member starts only if every template in its definition can be rendered on its node",
		"supd retries with backoff. A corrected definition takes effect as soon as you apply it",
		"supctl describe member {member}",
	},
	{
		spec.ReasonFileFailed,
		lasting,
		"FileFailed: a member starts only if the files in its definition can be written on its node",
		"supd retries with backoff. A corrected definition takes effect as soon as you apply it",
		"supctl describe member {member}",
	},
	{
		spec.ReasonPortInUse,
		lasting,
		"PortInUse: a member cannot start while another process on its node is listening on one of its ports",
		"supd retries with backoff. Stop the other program, or choose a different port",
		"supctl describe member {member}",
	},
	{
		spec.ReasonCrashLoop,
		lasting,
		"CrashLoop: a process that exits is restarted with backoff (restart.backoff), and its member counts as healthy only after the process stays up",
		"supd keeps restarting the process. Check the member's log to see why the process exited",
		"supctl logs {log}",
	},
	{
		spec.ReasonExitedForGood,
		lasting,
		"ExitedForGood: a process is not restarted after it exits with a status that is listed in restart.neverOn",
		"the member stays down until you restart it or fix its definition",
		"supctl restart {member}",
	},
	{
		spec.ReasonStartupPending,
		passing,
		"StartupPending: the other probes begin only after the startup probe passes. " +
			"If the startup probe fails failureThreshold times, the process is restarted",
		"supd retries the probe at its configured interval",
		"supctl logs {log}",
	},
	{
		spec.ReasonStartupFailed,
		lasting,
		"StartupFailed: a process is restarted when its startup probe has failed failureThreshold times",
		"supd restarts the process with backoff. If the program needs more time to start, raise failureThreshold. That change does not restart any members",
		"supctl logs {log}",
	},
	{
		spec.ReasonProbeInvalid,
		lasting,
		"ProbeInvalid: a probe is ignored if its templates or port cannot be resolved for the member. " +
			"The member keeps its previous status, and a newly started member does not become ready",
		"fix the probe in the set's definition. supd then runs the probe again without restarting any members",
		"supctl describe member {member}",
	},
	{
		spec.ReasonReloading, passing, "members reload new files, secrets and settings one at a time, without restarts",
		"the next member reloads after the hooks and probes of this one have passed", "supctl describe sts {set}",
	},
	{
		spec.ReasonReloadFailed, lasting, "if a member fails to reload, supd restores its previous files and reloads no further member",
		"the change continues when you apply another definition, undo the change, update the secret or run supctl reload", "supctl reload {set}",
	},
	{
		spec.ReasonRestartFailed, lasting, "if a database does not start with its new settings, supd restarts no further member",
		"the restart continues when you apply another definition, undo the change or run supctl restart again", "supctl describe sts {set}",
	},
	{
		spec.ReasonConfiguring, passing, "a database server loads the set's settings, access rules, logins and databases after each start and promotion",
		"supd retries with backoff. The server keeps running with the last settings that were valid", "supctl describe sts {set}",
	},
	{
		spec.ReasonProbesUntried,
		passing,
		"ProbesUntried: changes to readiness and liveness probes roll out one member at a time, without restarts. " +
			"The next member is updated after the new probes pass on this one",
		"supd retries the probes at their configured intervals. " +
			"If you correct the probes or undo the rollout (supctl rollout undo), the change applies to this member immediately",
		"supctl describe member {member}",
	},
	{
		spec.ReasonLivenessFailed,
		lasting,
		"LivenessFailed: a process is restarted when its liveness probe has failed failureThreshold times",
		"supd restarts the process with backoff",
		"supctl logs {log}",
	},
	{
		spec.ReasonKeeperDown,
		lasting,
		"KeeperDown: supd-keeper starts, stops and monitors the members on its node. " +
			"While it is down, members keep running, but supd cannot detect whether they have exited",
		"normal operation resumes when the keeper responds again. " +
			"If the keeper does not recover, restart it on that node (systemctl restart supd-keeper). This does not stop any members",
		"supctl describe node {node}",
	},
	{
		spec.ReasonDiskFull,
		lasting,
		"DiskFull: a member starts only if its directories and files can be written",
		"supd retries with backoff. Free up disk space on the node, and check its inodes (df -i)",
		"supctl describe node {node}",
	},
	{
		spec.ReasonReadOnlyDisk,
		lasting,
		"ReadOnlyDisk: a member starts only if its directories and files can be written",
		"supd retries with backoff. Make the node's file system writable again",
		"supctl describe node {node}",
	},
	{
		spec.ReasonStillLocked,
		lasting,
		"StillLocked: supd never runs two copies of a member, and a process from a previous run, " +
			"or an exec or cp session on the stopped member, still holds the member's lock",
		"the member starts when that process or session exits. If supd cannot stop the process, kill the reported PID on the node",
		"supctl describe member {member}",
	},
	{
		spec.ReasonStillRunning,
		lasting,
		"StillRunning: supd never runs two copies of a member, and processes from a previous run have not exited yet",
		"supd continues once it has confirmed that those processes have exited. If supd cannot stop them, kill them on the node. If they survive that, reboot it",
		"supctl describe member {member}",
	},
	{
		spec.ReasonNotAllowed,
		lasting,
		"each time a member starts, its access to the host is checked against the rules of its namespace",
		"supd keeps retrying. To let the member start, change the namespace's rules, the definition, or the affected files on the node",
		"supctl describe member {member}",
	},
	{
		spec.ReasonNeedsRoot,
		lasting,
		"a member that needs root privileges starts only if supd runs as root and has the required capabilities. " +
			"Most containers do not provide these capabilities",
		"the member cannot start until you change the definition or give supd the required privileges on the node",
		"supctl describe member {member}",
	},
	{
		spec.ReasonNodeTooOld,
		patient,
		"supd does not use a feature until every node that is involved runs a version that supports it",
		"the operation continues after you upgrade supd on all nodes",
		"supctl get nodes -o wide",
	},
	{
		spec.ReasonHookFailed,
		lasting,
		"a lifecycle step that has a hook completes only after the hook succeeds",
		"supd retries the hook with backoff. You can change the hook's command without restarting any members",
		"supctl logs {log}",
	},
	{
		spec.ReasonVolumeElsewhere,
		lasting,
		"a member can start only on the node that holds all of its volumes",
		"the member starts when it is assigned to the node that holds all of its volumes",
		"supctl volume list",
	},
	{
		spec.ReasonVolumeAbandoned,
		lasting,
		"an abandoned volume is kept on disk, but no member can use it",
		"the member starts when it gets a different volume, or when you adopt the abandoned volume again",
		"supctl volume list",
	},
	{
		spec.ReasonVolumeDamaged,
		lasting,
		"supd does not use a volume whose metadata is unreadable, because it cannot verify which member the data belongs to",
		"supd retries with backoff. Restore the file named in the error, or abandon the volume (supctl volume abandon)",
		"supctl describe member {member}",
	},
	{
		spec.ReasonOldVolumeWritten,
		lasting,
		"an abandoned volume that has been written to may have the newest data of its member",
		"to continue with the data in the abandoned volume, adopt it. " +
			"To discard that data, make sure that the member no longer uses the old path, and then release the volume",
		"supctl volume list",
	},
	{
		spec.ReasonVolumeInUse,
		lasting,
		"supd does not move or delete a volume directory that is in use by a process or contains a mount point",
		"supd retries with backoff. Stop the process or unmount the file system named in the error",
		"supctl describe member {member}",
	},
	{
		spec.ReasonForeignMarker,
		lasting,
		"supd does not touch a directory that is marked as belonging to a different volume",
		"supd retries with backoff. Move the directory named in the error to another location",
		"supctl describe member {member}",
	},
	{
		spec.ReasonSymlinkInTheWay,
		lasting,
		"supd does not follow symbolic links in the directories that it manages",
		"supd retries with backoff. Replace the symlink named in the error with a real directory",
		"supctl describe member {member}",
	},
	{
		spec.ReasonNotOurDirectory,
		lasting,
		"supd does not use a directory that another user can modify",
		"supd retries with backoff. Move the path named in the error to another location, or change its owner back to the user that runs supd",
		"supctl describe member {member}",
	},
	{
		spec.ReasonNetworkFileSystem,
		lasting,
		"volumes must be on a local disk, because locks on a network file system do not reliably prevent concurrent access",
		"supd retries with backoff. Put data_dir on a local disk",
		"supctl describe node {node}",
	},
	{
		spec.ReasonInvalidClaim,
		lasting,
		"a volume's name must be valid as a directory name",
		"the member cannot start until you fix the definition",
		"supctl describe member {member}",
	},
	{
		spec.ReasonOldEpoch,
		lasting,
		"a member cannot start with an epoch that is older than the one recorded on its volume",
		"supd starts the member again with a new epoch",
		"supctl explain {set}",
	},
	{
		spec.ReasonPermissionDenied,
		lasting,
		"the user that runs supd needs permission to access the path named in the error",
		"supd retries with backoff",
		"supctl describe member {member}",
	},
	{
		spec.ReasonDiskError,
		lasting,
		"a member neither starts nor counts as healthy while disk operations on its node are failing",
		"supd retries with backoff. Check the node's kernel log for details",
		"supctl describe node {node}",
	},
	{
		spec.ReasonKeeperRefused,
		lasting,
		"a node's keeper rejects start requests that it does not support",
		"supd retries with backoff. If the keeper is older than supd, upgrade the keeper",
		"supctl node upgrade-keeper {node}",
	},
	{
		spec.ReasonRevisionUnknown,
		lasting,
		"a member can run only a revision that exists in the cluster",
		"supd starts the member again with an existing revision",
		"supctl explain {set}",
	},
	{
		spec.ReasonCannotStart,
		lasting,
		"a member starts only if its node can provide everything that the definition requires",
		"supd retries with backoff. See the error message for the cause",
		"supctl describe member {member}",
	},
	{
		spec.ReasonNotReserved,
		lasting,
		"a member must be assigned to a node before it can start",
		"the member is assigned as soon as a suitable node is available",
		"supctl explain {set}",
	},
	{
		spec.ReasonDraining,
		lasting,
		"a drain stops the members on a node gracefully, respecting each set's maxUnavailable",
		"supd stops this member next",
		"supctl explain {member}",
	},
	{
		spec.ReasonMovingData,
		passing,
		"a move copies the member's volumes while it runs, stops it, copies the changes, and starts it on the new node",
		"the member starts on the new node when the copy is complete. The previous volumes are kept until you release them",
		"supctl describe member {member}",
	},
	{
		spec.ReasonMoveWaits,
		patient,
		"a move or rebuild needs both nodes and a working connection between them",
		"supd retries automatically. A member that is stopped for the move restarts on its current node when it reaches the downtime limit",
		"supctl describe member {member}",
	},
	{
		spec.ReasonMoveTooSlow,
		lasting,
		"a move does not stop a member if the final copy is expected to exceed the downtime limit",
		"the member keeps running, and supd keeps the copy until you raise the limit or cancel the move",
		"supctl describe member {member}",
	},
	{
		spec.ReasonMoveQueued,
		passing,
		"a drain moves members off the node one at a time",
		"supd moves this member when the earlier moves have ended",
		"supctl describe node {node}",
	},
	{
		spec.ReasonMoveFailed,
		lasting,
		"a cancelled move leaves the member on its node with its volumes, and is not retried automatically",
		"fix the cause, then request the move again",
		"supctl describe member {member}",
	},
	{
		spec.ReasonCannotMove,
		lasting,
		"a member moves only to a node that the set's placement allows, and only if all of its data is in volumes",
		"supd begins the move as soon as the cause is fixed",
		"supctl describe member {member}",
	},
	{
		spec.ReasonCopying,
		passing,
		"a snapshot or restore copies all volumes of a stopped set, each on its own node",
		"the operation finishes when all copies are complete",
		"supctl describe sts {set}",
	},
	{
		spec.ReasonCopyInterrupted,
		patient,
		"a copy resumes after a restart of supd or the keeper, and after a lost connection",
		"supd retries with backoff",
		"supctl explain {set}",
	},
	{
		spec.ReasonCopyFailed,
		lasting,
		"an operation whose copy fails is cancelled, and all members keep their volumes",
		"fix the cause, then request the operation again",
		"supctl explain {set}",
	},
	{
		spec.ReasonCannotCopy,
		lasting,
		"a snapshot or restore needs a stopped set, all of its nodes, and enough free space",
		"fix the cause, then request the operation again",
		"supctl explain {set}",
	},
	{
		spec.ReasonCannotUpgrade,
		lasting,
		"a major upgrade of the database cannot begin or continue, or must be finished or undone before the set can start",
		"run the command that the message suggests",
		"supctl describe sts {set}",
	},
	{
		spec.ReasonKeeperLost,
		lasting,
		"KeeperLost: a member counts as stopped if the keeper on its node no longer has a record of it",
		"supd starts the member again with a new epoch",
		"supctl describe member {member}",
	},
	{
		spec.ReasonRecordDamaged,
		lasting,
		"RecordDamaged: a member counts as stopped if the keeper's record of it is unreadable",
		"supd starts the member again with a new epoch",
		"supctl describe member {member}",
	},
	{
		spec.ReasonDataMoved,
		lasting,
		"DataMoved: members are stopped when their node's data directory is moved, because they still use the old paths to their volumes",
		"supd starts the member again with a new epoch",
		"supctl describe member {member}",
	},
	{
		spec.ReasonSlowShutdown,
		lasting,
		"SlowShutdown: Redis and Valkey save their data when they stop, and keep running if that fails",
		"wait if the log shows a save in progress. If the save has failed, correct the cause, and send the server another SIGTERM with the command in the member's message. " +
			"To have the server killed sooner, apply a shorter stop.timeout",
		"supctl logs {member}",
	},
	{
		spec.ReasonStopTimeout,
		lasting,
		"StopTimeout: a process that does not exit within its stop timeout is killed",
		"the program may need to run crash recovery the next time it starts. To give it more time to shut down, raise stop.timeout",
		"supctl describe member {member}",
	},
}
