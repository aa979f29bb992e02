// Package failoversim tests the rules of failover on a simulated cluster. It uses the real Apply, Plan, Diff, Observe and
// Replicator, with a model of the keeper and of a database that follows the contract of the replication commands.
//
// Random walks start elections at any moment, let agents act on old Views, and may never kill a deposed primary. They
// check that no promotion loses an acknowledged write, that no deposed primary acknowledges one, and that no diverged
// directory is rewound. Other walks leave each fault in place for a while, and check that the planner replaces a working
// or recovering primary only with a better successor. Each planted bug breaks one safeguard, and some walk must notice.
// Scripted tests cover timing and the planned operations.
package failoversim
