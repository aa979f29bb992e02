package configs

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
)

// storedAddresses is the content of AddressesFile.
type storedAddresses struct {
	API       string `json:"api"`
	Raft      string `json:"raft"`
	Gossip    string `json:"gossip"`
	Advertise string `json:"advertise,omitempty"`
	HostIP    string `json:"host_ip,omitempty"`
}

// AddressesFile is where supd init and supd join keep a copy of the node's addresses. It is in the data directory,
// because configuration management may replace or delete configuration files at any time.
func (d Daemon) AddressesFile() string { return filepath.Join(d.DataDir, "addresses.json") }

// AddressesJSON returns the content of AddressesFile for this configuration.
func (d Daemon) AddressesJSON() ([]byte, error) {
	b, err := json.MarshalIndent(storedAddresses{d.API, d.Raft, d.Gossip, d.Advertise, d.HostIP}, "", "  ")
	return append(b, '\n'), err
}

// StoredAddress returns the address on which the node listened according to AddressesFile, if the host still has it.
// Otherwise it returns the zero Addr.
func (d Daemon) StoredAddress() (netip.Addr, error) {
	stored, err := d.readStoredAddresses()
	if err != nil || stored.Raft == "" {
		return netip.Addr{}, err
	}
	at, err := netip.ParseAddrPort(stored.Raft)
	if err != nil || at.Addr().IsLoopback() || at.Addr().IsUnspecified() {
		return netip.Addr{}, err
	}
	if here, err := OnThisHost(at.Addr().String()); err != nil || !here {
		return netip.Addr{}, err
	}
	return at.Addr(), nil
}

// readStoredAddresses reads AddressesFile. The result is empty if the file does not exist.
func (d Daemon) readStoredAddresses() (stored storedAddresses, err error) {
	if !filepath.IsAbs(d.DataDir) {
		return stored, nil
	}
	b, err := os.ReadFile(d.AddressesFile())
	if errors.Is(err, fs.ErrNotExist) || (errors.Is(err, fs.ErrPermission) && os.Geteuid() != 0) {
		return stored, nil // any user may check a configuration file
	}
	if err == nil {
		err = json.Unmarshal(b, &stored)
	}
	if err != nil {
		return stored, fmt.Errorf("cannot read the node's addresses from %s: %w. Remove the file, then run supd init", d.AddressesFile(), err)
	}
	return stored, nil
}

// useStoredAddresses fills in the addresses that are not configured from AddressesFile, if that exists.
func (d *Daemon) useStoredAddresses(configured func(key string) bool) error {
	if configured("api") && configured("raft") && configured("gossip") {
		return nil
	}
	stored, err := d.readStoredAddresses()
	if err != nil {
		return err
	}

	fill := func(key string, value *string, from string) {
		if !configured(key) {
			*value = cmp.Or(from, *value)
		}
	}
	fill("api", &d.API, stored.API)
	fill("raft", &d.Raft, stored.Raft)
	fill("gossip", &d.Gossip, stored.Gossip)
	if !configured("raft") { // otherwise their defaults follow the configured address
		fill("advertise", &d.Advertise, stored.Advertise)
		fill("host_ip", &d.HostIP, stored.HostIP)
	}
	return nil
}
