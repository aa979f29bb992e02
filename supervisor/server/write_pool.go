package server

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

func (s *Server) setAddressPool(w http.ResponseWriter, r *http.Request) error {
	var pool spec.AddressPool
	if err := decode(r, &pool); err != nil {
		return err
	}
	err := pool.Check()
	if err == nil && !pool.Local() {
		err = s.inOwnNetwork(pool)
	}
	if err != nil {
		return spec.Errorf(spec.CodeInvalid, "cannot set the address pool: %v", err)
	}
	return s.proposeAndAnswer(w, r, &state.SetAddressPool{Pool: pool, Adopted: s.opts.Store.View().Supports(state.PoolRecovery)})
}

func (s *Server) removeAddressPool(w http.ResponseWriter, r *http.Request) error {
	return s.proposeAndAnswer(w, r, &state.SetAddressPool{})
}

// inOwnNetwork rejects a range outside this host's networks, because other hosts could not reach its addresses.
func (s *Server) inOwnNetwork(pool spec.AddressPool) error {
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return err
	}
	var networks []netip.Prefix
	for _, a := range addrs {
		if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().IsGlobalUnicast() {
			networks = append(networks, p.Masked())
		}
	}
	for text := range strings.FieldsSeq(pool.String()) {
		r := netip.MustParsePrefix(text)
		if !slices.ContainsFunc(networks, func(n netip.Prefix) bool { return n.Contains(r.Addr()) && n.Bits() <= r.Bits() }) {
			return fmt.Errorf("%s is outside the networks of node %s %v. Specify an unused range in a network that all hosts share", r, s.opts.Node, networks)
		}
	}
	return nil
}
