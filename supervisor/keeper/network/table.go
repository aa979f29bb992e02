package network

import (
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"supd/supervisor/sys/xslices"
)

// table is the desired content of one of supd's nftables tables. A table without chains should not exist.
type table struct {
	family nftables.TableFamily
	name   string
	sets   []nftables.Set
	chains []chain
}

// chain is a base chain that accepts by default or, without a hook, a chain that rules jump to.
type chain struct {
	name     string
	kind     nftables.ChainType
	hook     *nftables.ChainHook
	priority *nftables.ChainPriority
	rules    [][]expr.Any
}

func (t table) id() *nftables.Table { return &nftables.Table{Family: t.family, Name: t.name} }

// restore replaces the table if the kernel's differs from it.
func (t table) restore(r *repairs) error {
	same, err := t.installed()
	if err != nil && len(t.chains) == 0 { // a host that needs no rules works without nftables; checkFirewall reports the error
		return nil
	}
	if !same { // a table that cannot be read is replaced too
		err = r.note("nftables table "+t.name, t.install())
	}
	if err != nil {
		return t.writeError(err)
	}
	return nil
}

func (t table) writeError(cause error) error {
	return advise(fmt.Errorf("cannot write the nftables table %s: %w", t.name, cause), "nft list ruleset; journalctl -k")
}

// installed reports whether the kernel has exactly these chains and rules, and applies them.
func (t table) installed() (bool, error) {
	have, err := t.installedChains()
	if err != nil {
		return false, err
	}
	if len(have) != len(t.chains) || len(have) == 0 {
		return len(have) == len(t.chains), nil
	}

	for i, want := range t.chains {
		c := have[i]
		sameChain := c.Name == want.name && c.Type == want.kind && !dropsByDefault(c)
		sameHook := reflect.DeepEqual(c.Hooknum, want.hook) && reflect.DeepEqual(c.Priority, want.priority)
		if !sameChain || !sameHook {
			return false, nil
		}
		rules, err := listRules(c.Table, c.Name)
		if err != nil || !reflect.DeepEqual(withoutCounts(rules), want.rules) {
			return false, err
		}
	}

	off, err := dormant(t.id())
	return err == nil && !off, err
}

// install replaces the table in one transaction.
func (t table) install() error {
	c, err := nftables.New(nftables.WithSockOptions(enlargeBuffers))
	if err != nil {
		return err
	}
	id := t.id()
	c.DelTable(c.AddTable(id)) // deleting a table that does not exist would fail
	if len(t.chains) == 0 {
		return c.Flush()
	}

	c.AddTable(id)
	for i, set := range t.sets {
		set.Table = id
		set.ID = uint32(i + 1) // without an ID, the library takes one from a global counter that has no lock
		if err := c.AddSet(&set, nil); err != nil {
			return err
		}
	}
	for _, want := range t.chains { // a rule can jump only to an earlier chain
		added := c.AddChain(&nftables.Chain{Table: id, Name: want.name, Type: want.kind, Hooknum: want.hook, Priority: want.priority})
		for _, rule := range want.rules {
			c.AddRule(&nftables.Rule{Table: id, Chain: added, Exprs: rule})
		}
	}
	return c.Flush()
}

// enlargeBuffers makes room for a transaction with thousands of rules, and for the kernel's reply to each.
func enlargeBuffers(c *netlink.Conn) error {
	const size = 64 << 20
	return errors.Join(c.SetWriteBuffer(size), c.SetReadBuffer(size))
}

// watchedTable maintains a table whose rules the library cannot read back exactly. It compares the kernel's table with
// what it read right after writing it.
type watchedTable struct {
	want table
	seen *tableReading // nil before the table was first written
}

// tableReading is the content of a table in the kernel.
type tableReading struct {
	chains  []*nftables.Chain
	rules   [][]*nftables.Rule
	dormant bool
}

// hasShapeOf reports whether the table is active, and each of its chains has the wanted number of rules.
func (r tableReading) hasShapeOf(want table) bool {
	sameLength := func(have []*nftables.Rule, c chain) bool { return len(have) == len(c.rules) }
	return !r.dormant && slices.EqualFunc(r.rules, want.chains, sameLength)
}

func (w *watchedTable) isInstalled() bool { return w.seen != nil && len(w.seen.chains) > 0 }

// restore replaces the table if it is not want, or if another program has changed it.
func (w *watchedTable) restore(want table) error {
	now, err := want.read()
	absentAsWanted := len(want.chains) == 0 && len(now.chains) == 0
	unchanged := w.seen != nil && reflect.DeepEqual(now, *w.seen) && reflect.DeepEqual(want, w.want)
	intact := unchanged && now.hasShapeOf(want) // another program may have been faster than the first reading
	if err != nil || (!absentAsWanted && !intact) {
		if err = want.install(); err == nil {
			now, err = want.read()
		}
	}
	if err != nil {
		return want.writeError(err)
	}
	w.want, w.seen = want, &now
	return nil
}

func (t table) read() (r tableReading, err error) {
	r.chains, err = t.installedChains()
	if err != nil || len(r.chains) == 0 {
		return tableReading{}, err
	}

	c, err := nftables.New(nftables.AsLasting()) // closing a netfilter socket is slow
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, c.CloseLasting()) }()
	for _, chain := range r.chains {
		rules, err := c.GetRules(chain.Table, chain)
		if err != nil {
			return r, err
		}
		r.rules = append(r.rules, rules)
	}
	r.dormant, err = dormant(t.id())
	return r, err
}

// installedChains returns the chains that the kernel has in this table.
func (t table) installedChains() ([]*nftables.Chain, error) {
	all, err := listChains()
	return slices.DeleteFunc(all, func(c *nftables.Chain) bool { return c.Table.Family != t.family || c.Table.Name != t.name }), err
}

// listChains returns the chains of all tables. A kernel without nftables has none.
func listChains() ([]*nftables.Chain, error) {
	chains, err := new(nftables.Conn).ListChains()
	if errors.Is(err, unix.EPROTONOSUPPORT) || errors.Is(err, unix.EINVAL) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("cannot list the nftables chains: %w", err)
	}
	return chains, nil
}

func listRules(t *nftables.Table, chain string) ([][]expr.Any, error) {
	rules, err := new(nftables.Conn).GetRules(t, &nftables.Chain{Name: chain})
	return xslices.Map(rules, func(r *nftables.Rule) []expr.Any { return r.Exprs }), err
}

func dropsByDefault(c *nftables.Chain) bool {
	return c.Policy != nil && *c.Policy == nftables.ChainPolicyDrop
}

// dormant reports whether a table is switched off.
func dormant(t *nftables.Table) (bool, error) {
	have, err := new(nftables.Conn).ListTableOfFamily(t.Name, t.Family)
	if err != nil {
		return false, err
	}
	flags := binary.BigEndian.Uint32(binary.NativeEndian.AppendUint32(nil, have.Flags)) // the library does not convert them
	return flags&unix.NFT_TABLE_F_DORMANT != 0, nil
}
