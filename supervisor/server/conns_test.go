package server

import (
	"net"
	"testing"
	"time"
)

// TestWhoeverHasManyConnectionsKeepsNobodyOut: an account's connections from an address take no place from the node
// there, which nobody knows before its first request.
func TestWhoeverHasManyConnectionsKeepsNobodyOut(t *testing.T) {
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
					t.Fatal("closed within the limit")
				}
			}
			node, out := add(priorityUnknown, time.Now())
			if out != nil {
				t.Fatalf("a new connection has one of standing %d closed before anybody knows whose it is", out.priority)
			}
			node.priority = priorityNode
			gone := 0
			for range 40 { // those that were closed come again
				switch _, out := add(priorityUnknown, time.Now()); {
				case out == node:
					t.Fatal("the node's connection was closed")
				case out != nil && out.priority == priorityUser:
					gone++
				}
			}
			if want := map[int]int{priorityUser: 1, priorityNode: 0}[priority]; gone != want {
				t.Errorf("%d connections made room, want %d", gone, want)
			}
		})
	}
}
