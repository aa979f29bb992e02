package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
)

// resolves DNS NAME [IP...] waits until the server at DNS (HOST:PORT) returns these addresses, in any order.
// Without addresses, the name must not exist.
func cmdResolves(ts *testscript.TestScript, neg bool, args []string) {
	lookUp(ts, "resolves to", args, func(ctx context.Context, r *net.Resolver, name string) ([]string, error) {
		return r.LookupHost(ctx, name)
	})
}

// srv DNS NAME [PORT/TARGET...] waits until the server at DNS (HOST:PORT) returns these SRV records, in any order.
// Without records, the name must not exist.
func cmdSRV(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: srv DNS NAME [PORT/TARGET...]")
	}
	lookUp(ts, "has SRV", args, func(ctx context.Context, r *net.Resolver, name string) (got []string, err error) {
		_, list, err := r.LookupSRV(ctx, "", "", name)
		for _, s := range list {
			got = append(got, fmt.Sprintf("%d/%s", s.Port, s.Target))
		}
		return got, err
	})
}

// saysfirst DNS NAME [IP...] is like resolves, but the server's first answer must be correct. Only errors may precede it.
func cmdSaysFirst(ts *testscript.TestScript, neg bool, args []string) {
	want := slices.Sorted(slices.Values(args[2:]))
	ts.Check(until(eventually, func() error {
		got, err := askFor(args[0], args[1], func(ctx context.Context, r *net.Resolver, name string) ([]string, error) {
			return r.LookupHost(ctx, name)
		})
		if err == nil && !slices.Equal(got, want) {
			ts.Fatalf("the first answer of %s is %v for %s, want %v", args[0], got, args[1], want)
		}
		return err
	}))
}

// lookUp queries the server at args[0] for the name args[1] until the answer equals the remaining arguments.
func lookUp(ts *testscript.TestScript, verb string, args []string, ask func(context.Context, *net.Resolver, string) ([]string, error)) {
	want := slices.Sorted(slices.Values(args[2:]))
	ts.Check(until(eventually, func() error {
		got, err := askFor(args[0], args[1], ask)
		if err == nil && !slices.Equal(got, want) {
			return fmt.Errorf("%s %s %v, want %v", args[1], verb, got, want)
		}
		return err
	}))
}

// askFor queries one server once. It returns no results and no error if the name does not exist.
func askFor(server, name string, ask func(context.Context, *net.Resolver, string) ([]string, error)) ([]string, error) {
	r := &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		var d net.Dialer
		return d.DialContext(ctx, network, server)
	}}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	got, err := ask(ctx, r, name+".")
	var dns *net.DNSError
	if err != nil && (!errors.As(err, &dns) || !dns.IsNotFound) {
		return nil, err
	}
	slices.Sort(got)
	return got, nil
}
