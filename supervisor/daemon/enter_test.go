package daemon_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"supd/configs"
	"supd/supervisor/client"
	"supd/supervisor/daemon"
	"supd/supervisor/pki"
	"supd/supervisor/spec"
)

// Enter admits a host before its supd starts, so that supd needs no token. A refused host is left unchanged.
func TestEnter(t *testing.T) {
	t.Parallel()
	first := together(t, 1)[0]
	made, err := first.api.CreateJoinToken(t.Context(), client.NewJoinToken{Uses: 1, Expires: spec.Duration(time.Hour)}, client.WriteOptions{})
	if err != nil {
		t.Fatal(err)
	}
	text := pki.WithAddresses(made.Token, made.Join)
	for name, x := range map[string]struct{ node, token, want string }{
		"another secret": {"node-2", text[:len(text)-8] + "00000000", "is incorrect"},
		"a taken name":   {"node-1", text, "the node name node-1 is in use by"},
		"no address":     {"node-2", made.Token, "does not include the cluster's address"},
	} {
		c := conf(t, x.node, 0)
		c.DataDir, c.Token = filepath.Join(c.DataDir, "new"), configs.Secret(x.token)
		if err := daemon.Enter(t.Context(), c); err == nil || !strings.Contains(err.Error(), x.want) {
			t.Errorf("%s: %v; want %q", name, err, x.want)
		}
		if _, err := os.Lstat(c.DataDir); !os.IsNotExist(err) {
			t.Errorf("%s: the refused node has left its data directory (%v)", name, err)
		}
	}
	c := conf(t, "node-2", 0)
	if s, err := daemon.ReadMembership(c.DataDir); err != nil || s != (daemon.Standing{}) {
		t.Errorf("ReadMembership of a new directory returned %+v, %v, want the zero value", s, err)
	}
	c.Token = configs.Secret(text)
	for range 2 { // the first response may have been lost
		if err := daemon.Enter(t.Context(), c); err != nil {
			t.Fatal(err)
		}
	}
	pinned, err := pki.ParseToken(text)
	if err != nil {
		t.Fatal(err)
	}
	if s, err := daemon.ReadMembership(c.DataDir); err != nil || s != (daemon.Standing{Node: "node-2", Pin: pinned.Pin}) {
		t.Errorf("ReadMembership of an admitted node returned %+v, %v, want its name and the token's pin", s, err)
	}
	c.Token, c.BootstrapSecret = "", ""
	second := start(t, c)
	eventually(t, "the admitted node is in the cluster", func(ctx context.Context) error { return allReady(ctx, second, 2) })
}
