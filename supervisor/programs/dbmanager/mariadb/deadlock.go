package mariadb

import (
	"fmt"
	"syscall"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/boottime"
)

// A statement that waits for a replica keeps its locks, such as that of CREATE PROCEDURE on mysql.proc. If the copy for that replica
// needs one of them, neither wait ever ends.

// deadlockedFile is in the run directory from the end of such a deadlock until the gate opens. The server is read-only meanwhile,
// because a client that retries its statement would otherwise take the lock again before the copy has begun.
const deadlockedFile = "deadlocked"

// endDeadlock kills a deadlocked server, which supd then starts again. KILL and SHUTDOWN end the sessions one by one. Once they have
// ended the leader of a group commit, the other commits of that group would succeed without any replica.
func (m *member) endDeadlock(active sessions, members replicaCount) error {
	hasWaited := m.server.WaitingCommit.Lasted(active.waitingCommit, boottime.Now(), deadlockAfter)
	if !hasWaited || !active.copyIsBlocked || members.streaming > 0 {
		return nil
	}

	text, err := manager.ReadText(m.Path("server"))
	if err != nil {
		return err
	}
	pid := int(number(text))
	if pid <= 0 {
		return fmt.Errorf("cannot restart the server, because %q is not the ID of a process", text)
	}

	m.Say("restarting the server, because a lock blocks the copy for the replica that commits wait for. It stays read-only until that copy is complete")
	if err := m.Store(deadlockedFile); err != nil {
		return err
	}
	return syscall.Kill(pid, syscall.SIGKILL)
}

// adoptReadOnlyStart makes the gate responsible for the setting read_only with which the server has started after a deadlock.
func (m *member) adoptReadOnlyStart() {
	if m.followsDeadlock() {
		m.server.Gate.Closing, m.server.Gate.ReadOnly = true, true
	}
}

func (m *member) followsDeadlock() bool { return manager.Exists(m.Path(deadlockedFile)) }
