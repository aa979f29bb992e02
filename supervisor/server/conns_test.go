package server

import (
	"net"
	"testing"
	"time"
)

// An account's many connections from one address do not displace a node's connection from that address, although the server
// cannot identify the node before its first request.
func TestManyConnectionsDoNotDisplaceANode(t *testing.T) {
	t.Parallel()
	for name, priority := range map[string]int{"an account": priorityUser, "root": priorityNode} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cs := &conns{all: 400, each: 100}
			began := time.Now().Add(-time.Minute)
			add := func(priority int, since time.Time) (h, out *trackedConn) {
				c, other := net.Pipe()
				t.Cleanup(func() { c.Close(); other.Close() })
				h = &trackedConn{conn: c, in: cs, key: "10.0.0.1", since: since, priority: priority}
				return h, cs.add(h)
			}
			for range 100 {
				if _, out := add(priority, began); out != nil {
					t.Fatal("a connection was closed although the limit was not reached")
				}
			}
			node, out := add(priorityUnknown, time.Now())
			if out != nil {
				t.Fatalf("a new connection displaced one of priority %d before its caller was identified", out.priority)
			}
			node.priority = priorityNode
			gone := 0
			for range 40 { // the clients of the closed connections reconnect
				switch _, out := add(priorityUnknown, time.Now()); {
				case out == node:
					t.Fatal("the node's connection was closed")
				case out != nil && out.priority == priorityUser:
					gone++
				}
			}
			if want := map[int]int{priorityUser: 1, priorityNode: 0}[priority]; gone != want {
				t.Errorf("got %d closed connections of the account, want %d", gone, want)
			}
		})
	}
}
