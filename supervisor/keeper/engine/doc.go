// Package engine implements the keeper, the small parent process of all member processes on a host. Package keeper
// defines its protocol, and that package's DESIGN.md explains the design.
//
// A keeper starts processes, waits for them, restarts them in place, stops them and gives each a log file. legalMoves
// lists the state transitions. The keeper is unaware of the cluster. It runs as a separate process (Main,
// cmd/supd-keeper), so members are unaffected when supd crashes, hangs or is upgraded. If the keeper dies, members keep
// running, and the next keeper adopts them from its records. Even then, fenced processes are killed when the node's
// lease expires (see package guard), and the log guard copies their output.
//
// No process is started twice. A start requires that the process's cgroup (or, without cgroups, its process group) is
// empty and that its lock file is free. The lock is an flock on an open file that every process of the member inherits
// as LockFD, so it is held as long as one of them is alive, whatever its parent.
//
// This guarantee has two limits:
//   - Without cgroups, a program that closes LockFD and leaves its process group and session is invisible once its main
//     process has died, unless it is fenced and escapeWatch has found it.
//   - If the epoch files are removed while no keeper is running, the host forgets which epochs it has abandoned. Only
//     the cluster's log rejects them then.
//
// # Goroutines
//
// Keeper.Run starts all of them, directly or indirectly, and returns when all have exited. "Last" means after
// connections and tasks.
//
//	name        fed by                                 owns                          ends
//	reaper      SIGCHLD                                wait(2), for every child      last
//	watcher     epoll: pidfds of adopted processes,    the epoll descriptor          last
//	            cgroup.events, notify sockets, output
//	            pipes, inotify of quiet logs, mount
//	            points and the keeper's directory
//	lease       a timerfd                              the timerfd                   last
//	mounts      the host's mountinfo                   its descriptor                last
//	network     a timer, while members have addresses  the host's forwarding setup   last
//	systemd     a ticker                               READY and WATCHDOG            last
//	journal     changes of records and epochs          checkpoints                   last
//	memory      starts                                 freeing memory after them     last
//	thread      a start that needs mounts, host name,  a thread                      last; with the fork if its setup
//	            umask, nice, capabilities or                                         cannot be undone
//	            no_new_privs
//	remount     one repair of a mount namespace        a thread, then discarded      when done, unless a mount hangs
//	sighup      SIGHUP                                 an upgrade                    with Run's context
//	accept      the socket                             the connections' wait group   when the socket is closed
//	connection  one client's calls                     its connection                with the client, or Run's context
//	hangup      a client's hangup in List, Run, Exec   nothing                       with the call
//	output      the pipe of a Run or check-state       the bytes kept                with the command, or its handover
//	task        a child's exit, a timer, an event of   nothing; takes a member's     soon
//	            the watcher                            or an output's lock
//
// An upgrade quiesces the keeper, except for the watcher and the lease: connections and accept park, tasks are
// deferred, and the reaper pauses. A long-running call must return errQuiesced when untilQuiesce's context is canceled,
// and park with a handedConn.
//
// There is no goroutine per member. Every operation on a member runs under its lock, including disk writes and forks.
// List shows a copy of the statuses, so it never waits for that lock.
//
// # Files
//
//	DIR/keeper.sock, keeper.lock      recreated by the running keeper if removed, as are the next three
//	DIR/records/MEMBER@PROCESS.json   the requested start; durable before it takes effect
//	DIR/records/MEMBER@PROCESS.life   pid, start time, last exit; not synced, meaningless after a reboot
//	DIR/epochs/MEMBER.json            the highest abandoned epoch; durable, never removed
//	DIR/journal                       changes of records and epochs whose files are not synced yet
//	DIR/lease.json                    the node's lease, while anything is fenced; meaningless after a reboot
//	DIR/escaped.json                  fenced processes that have left their group; meaningless after a reboot
//	DIR/locks/MEMBER@PROCESS.lock     the lock, if Start names no lock file
//	DIR/notify/MEMBER@PROCESS         the socket of a Start with Notify; a hash if that name is too long
//	LOGDIR/PROCESS.log, .log.1 ... .5 logs of the current and earlier starts; bounded by holes at the head
//	LOGDIR/PROCESS.log.idx, ...       (time, offset) pairs for Since; only a hint
package engine
