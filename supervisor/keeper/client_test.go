package keeper_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"testing"

	"supd/supervisor/keeper"
)

// A keeper below MinProtocol would silently ignore limits and fences, so it gets no request.
func TestClientRefusesOldKeeper(t *testing.T) {
	t.Parallel()
	refuses(t, keeper.MinProtocol-1, func(c *keeper.Client) error { return c.Start(t.Context(), keeper.Start{}) })
}

func TestOldKeeperStartsNothingIsolated(t *testing.T) {
	t.Parallel()
	refuses(t, 2, func(c *keeper.Client) error {
		return c.Start(t.Context(), keeper.Start{Exec: keeper.Exec{Isolated: true}})
	})
}

func TestOldKeeperRunsNoTool(t *testing.T) {
	t.Parallel()
	refuses(t, 3, func(c *keeper.Client) error {
		_, err := c.RunTool(t.Context(), keeper.Tool{})
		return err
	})
}

func TestOldKeeperGetsNoSecretArgs(t *testing.T) {
	t.Parallel()
	x := keeper.Exec{Argv: []string{"db", keeper.SecretArg("PW")}}
	refuses(t, 4, func(c *keeper.Client) error { return c.Start(t.Context(), keeper.Start{Exec: x}) })
	for _, run := range []keeper.Run{{Exec: x}, {Exec: x, Limits: &keeper.Limits{}}, {Exec: x, Cgroup: "backup"}} {
		refuses(t, 4, func(c *keeper.Client) error {
			_, err := c.Run(t.Context(), run)
			return err
		})
	}
}

// refuses checks that a keeper of an old protocol does not receive the call.
func refuses(t *testing.T, protocol int, call func(*keeper.Client) error) {
	t.Helper()
	socket := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	asked := make(chan []byte, 1)
	go func() { // ends with the listener
		var all []byte
		defer func() { asked <- all }()
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			fmt.Fprintf(c, `{"info":{"protocol":%d}}`+"\n", protocol)
			b, _ := io.ReadAll(c)
			all = append(all, b...)
			c.Close()
		}
	}()
	c := keeper.Dial(socket)
	defer c.Close()
	if err := call(c); !errors.Is(err, keeper.ErrProtocol) {
		t.Fatalf("got %v, want ErrProtocol", err)
	}
	c.Close()
	l.Close()
	if b := <-asked; bytes.Count(b, []byte(`"op"`)) != bytes.Count(b, []byte(`"op":"hello"`)) {
		t.Errorf("the keeper received %s, want only hello", b)
	}
}
