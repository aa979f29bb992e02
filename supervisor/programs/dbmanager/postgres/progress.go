package postgres

import (
	"context"
	"strings"

	"supd/supervisor/programs/dbmanager/manager"
)

// testCommit writes and flushes WAL. It needs no table or privilege, and gives a logical consumer no change. It does not wait for
// a replica, because the replicas are not what it tests.
const testCommit = "SET TRANSACTION READ WRITE; " + unreplicatedWrites + "; SELECT lo_unlink(lo_create(0))"

// testSilentPrimary runs on a streaming replica, which has received that position.
func (m *member) testSilentPrimary(ctx context.Context, received int64) {
	for _, peer := range m.SilentPeers() {
		m.TestPeer(ctx, peer, received, func(ctx context.Context) bool { return mayCommit(commitOnPrimary(ctx, m.Call)) })
	}
}

func commitOnPrimary(ctx context.Context, call *manager.Call) error {
	s, err := connectToPrimary(ctx, call)
	if err != nil {
		return asRefusal(err)
	}
	defer s.Close()
	_, err = s.Run(ctx, testCommit)
	return err
}

// mayCommit takes the result of testCommit. A server that refuses it may still serve its applications, unless its disk is the cause.
func mayCommit(err error) bool {
	const diskFull, systemErrors = "53100", "58"
	if answer := serverError(err); answer != nil {
		return answer.Code != diskFull && !strings.HasPrefix(answer.Code, systemErrors)
	}
	return err == nil
}
