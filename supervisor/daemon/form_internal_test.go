package daemon

import (
	"context"
	"crypto/tls"
	"testing"

	"supd/raftstore"
	"supd/supervisor/node/identity"
)

func TestAStopBeforeTheBootstrapLeavesTheNodeNew(t *testing.T) {
	t.Parallel()
	stream, err := raftstore.Listen("127.0.0.1:0", "")
	if err != nil {
		t.Fatal(err)
	}
	unusedTLS := raftstore.TLS{Server: new(tls.Config), Client: func(string) *tls.Config { return new(tls.Config) }}
	s, err := raftstore.Open(raftstore.Options{ID: "n", Dir: t.TempDir(), Stream: stream, TLS: unusedTLS})
	if err != nil {
		t.Fatal(err)
	}
	stopped, stop := context.WithCancel(t.Context())
	stop()
	if err := s.Run(stopped); err != nil {
		t.Fatal(err)
	}

	f := formation{id: identity.Blank(t.TempDir()), store: store{s}}
	if _, _, err := f.step(stopped); err == nil || f.id.Member {
		t.Errorf("got the error %v and Member %t, want an error and a node that is no member", err, f.id.Member)
	}
}
