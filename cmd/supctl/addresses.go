package main

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/url"
	"strings"

	"supd/supervisor/client"
)

// client creates a client for the daemon.
func (a *app) client() (*client.Client, error) {
	return a.clientWith(client.Options{RetryUnknown: true, Warn: a.warnOnce})
}

// withClient calls f with a client for the daemon, and closes the client afterwards.
func (a *app) withClient(f func(*client.Client) error) error {
	c, err := a.client()
	if err != nil {
		return err
	}
	defer c.Close()
	return f(c)
}

// onNamed is withClient for one object of kind k. It checks the argument before it connects, and passes the name to f.
func (a *app) onNamed(k kindOf, arg string, f func(c *client.Client, name string) error) error {
	name, err := k.parseName(arg)
	if err != nil {
		return err
	}
	return a.withClient(func(c *client.Client) error { return f(c, name) })
}

// clientWith creates a client from options and the global flags. Given several addresses, it uses the first that responds.
func (a *app) clientWith(options client.Options) (*client.Client, error) {
	options.RequestTimeout = a.requestTimeout
	conn, err := a.connection()
	if err != nil {
		return nil, err
	}

	addrs := withPorts(splitAddresses(cmp.Or(conn.Addr, defaultAddr)))
	var silent []error
	for _, addr := range addrs {
		o := options
		if err := a.access(conn, addr, &o); err != nil {
			return nil, err
		}
		c, err := client.New(addr, o)
		if err != nil || len(addrs) == 1 {
			return c, err
		}

		if err = c.Ping(context.Background()); err == nil {
			return c, nil
		}
		c.Close()
		silent = append(silent, err)
	}
	return nil, errors.Join(silent...)
}

// defaultPort is where the API listens by default.
const defaultPort = "7950"

// withPorts returns the addresses to try, in order. An https:// address without a port is tried with the default port,
// and after all others as it is, because released versions connect to port 443.
func withPorts(addrs []string) []string {
	var first, last []string
	for _, addr := range addrs {
		if u, err := url.Parse(addr); err == nil && u.Scheme == "https" && u.Hostname() != "" && u.Port() == "" {
			last = append(last, addr)
			u.Host = net.JoinHostPort(u.Hostname(), defaultPort)
			addr = u.String()
		}
		first = append(first, addr)
	}
	return append(first, last...)
}

// splitAddresses splits a comma-separated list. A comma that is not followed by a scheme or port is part of a socket path.
func splitAddresses(list string) (addrs []string) {
	for part := range strings.SplitSeq(list, ",") {
		if n := len(addrs); n > 0 && !strings.Contains(part, ":") {
			addrs[n-1] += "," + part
		} else {
			addrs = append(addrs, part)
		}
	}
	return addrs
}
