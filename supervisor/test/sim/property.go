package sim

// Properties are the promises that the checker holds the cluster to, by the name in Violation.Property.
//
// Two have an exception:
//   - S1 does not cover an epoch on a host where an operator has vouched that it is over (checker.vouched).
//   - S7 needs an operator after a restore has shrunk a set with unhealthy members, which no scale-down may do: the
//     operator must accept them as lost (World.accept).
var Properties = map[string]string{
	"S1": "a member has at most one live process group at every instant, whatever is cut off, paused, or wrong about the time",
	"S2": "a directory has one writer, and epochs only grow",
	"S3": "no directory is removed, emptied or given to another member but by a release of that very volume or the cancellation of that very copy",
	"S4": "the volume of an ordinal changes only on request",
	"S5": "a scale-down is accepted only when all members are healthy, or names those that are not",
	"S6": "when nothing has changed, nothing is done",
	"S7": "with a template that works and hosts that are up, all members become healthy " +
		"and every move, rebuild, snapshot and restore ends without a human",
	"S8":  "voluntary restarts make no more members unavailable than the budget allows",
	"S9":  "the repair of a member never waits for the health of another, nor for a change that waits for consent",
	"S10": "undoing a rollout restarts only the members that it had reached",
	"S11": "every wait reports its subject and its reason",
	"S12": "a member's name resolves to its address, and the service lists the ready members whose node answers " +
		"(or else those on Suspect nodes, and those on Lost nodes only if no other member runs)",
	"S13":           "the exit of supd stops no member",
	"S14":           "the same log makes the same View on every node, also by way of a snapshot",
	"S15":           "a member that serves and has a mayStop probe is stopped for a voluntary reason only if it agreed a moment before",
	"D1":            "each volume has exactly one live directory at every index of the log, and a switch replaces all of a member's or a set's",
	"D2":            "a member starts on older or empty data only after a restore, a rebuild, an adoption or an abandonment",
	"D6":            "a run of a backup is executed at most once, and is recorded as a success only if it succeeded",
	"records":       "the log has one record for each directory's UID, and a volume in use has its claim name",
	"in use":        "no directory is moved to the trash or deleted while a process uses it or a record that was not released names it",
	"start order":   "an ordinal starts for the first time only after the lower ones, as its policy says",
	"removal order": "members are removed one at a time, the highest first",
	"placement":     "members are placed only on nodes that are Ready and not cordoned",
	"stop":          "a member that an operator has stopped does not start before the stop is ended, also after an undelete",
	"adoption":      "directories that were written together are adopted together, and leave a member on one node",
	"archive": "an archive holds one database, a run counts only for the lineage in which it started, " +
		"the restore test starts only with a window, a pending restore lasts, and a restored snapshot begins a lineage",
	"artifacts": "a member is stopped for a rollout or a move only after its next artifacts are on the host, and a running member's artifacts stay",
	"downtime":  "a member is not stopped for a move whose final pass is expected to exceed the limit",
	"drain":     "nothing starts on a draining node except members that the drain will move, and only its members are stopped for the drain",
	"freeze":    "a frozen cluster carries out nothing but a shutdown and backups",
	"hooks":     "onFormed, onLeave and afterLeave run in their turn, and succeed before the next step",
	"pause":     "a paused rollout touches no member",
	"waits":     "no wait begins at a time from a node's clock",
	"expiry":    "no step of a clock ends a stay in the trash",
	"majority":  "the log's time steps only as far as a majority of the clocks",
	"position":  "after a cold start the member with the newest data goes first",
	"probes":    "a correct probe kills no member, and a wrong one costs no more than the budget",
	"reload":    "a failed reload returns the member to its previous revision, and halts the set",
	"restore":   "a restore is accepted only in the incarnation that asked for it",
	"rollback":  "a set rolls back automatically only if its definition enables that, and to the last revision that all members ran",
	"trial":     "a rollout continues only past members that have proved themselves",

	"recovery":      "after any wrong definitions, the last good one makes every reachable member healthy without another command",
	"same result":   "a set that has reached a definition through changes has the same files as a new set",
	"containment":   "a wrong change harms at most one member, and no hook kills a process that is starting",
	"honest status": "a change counts as complete only if it works, and as failed only if it does not",
}
