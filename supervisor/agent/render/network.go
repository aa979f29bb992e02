package render

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"supd/netid"
	"supd/supervisor/agent/failure"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// renderEtc renders the member's own hosts, nsswitch.conf and resolv.conf. It renders none if supd is not root, or if
// the definition selects the host's files.
func (rd Renderer) renderEtc(r *Rendering) error {
	if !rd.Privileged || rd.Part.Template.Resolve == spec.ResolveHost {
		return nil
	}

	p := rd.Part
	_, all := rd.Set.all(p.Service)
	if rd.Set.Unlisted && rd.MemberDNS != "" {
		all = nil
	}
	me := netid.MemberHost(p.Member.IP, p.Member.Name(), p.Service, p.Member.Namespace, p.Cluster.Zone)
	r.hosts = netid.Hosts(me, all)

	nss, err := rd.Root().readNSSwitch()
	switch {
	case err == nil:
		r.nss = netid.NSSwitch(string(nss))
	case !errors.Is(err, fs.ErrNotExist): // without the file, the C library's defaults already use the member's files
		return failure.Newf(spec.ReasonFileFailed, "cannot read the host's nsswitch.conf: %v", err)
	}

	server := rd.MemberDNS
	if p.OwnNetwork() { // the member cannot reach the host's loopback addresses
		server = netid.Gateway(server).String()
	}
	if server == "" {
		return nil
	}
	host, err := netid.HostResolver(rd.HostResolv)
	if err != nil {
		return failure.Newf(spec.ReasonFileFailed, "cannot read the host's resolver settings: %v", err)
	}
	if rd.Set.Unlisted { // so that "web-1" is found without the hosts file
		host.Search = slices.Insert(host.Search, 0, spec.ServiceFQDN(p.Service, p.Member.Namespace, p.Cluster.Zone))
	}
	r.resolv = netid.ResolvConf(server, p.Member.Namespace, p.Cluster.Zone, host)
	return nil
}

// WriteEtc writes what renderEtc has rendered, and the files for containers. start is false for a member that is already
// running.
func (rd Renderer) WriteEtc(r *Rendering, start bool) error {
	if err := rd.writeShellRecord(r.Shells); err != nil {
		return err
	}
	if start {
		if err := cmp.Or(rd.writeContainerFiles(), rd.writeHostname()); err != nil {
			return err
		}
	}

	if !start && rd.usesFallbackGateway() {
		r.resolv = nil
	}
	if r.hosts == nil {
		return nil
	}
	for name, content := range map[string][]byte{"hosts": r.hosts, "resolv.conf": r.resolv, "nsswitch.conf": r.nss} {
		if content == nil {
			continue
		}
		if err := overwrite(filepath.Join(rd.Dir(), name), content, 0o644); err != nil {
			return WriteFailure("/etc/"+name, err)
		}
	}
	return MakeDir(rd.emptyNSCD(), 0o755)
}

// usesFallbackGateway reports whether the member sends DNS queries to the gateway used by a node that has no member DNS
// address. A running member keeps its gateway, so it could not reach the one that the node has acquired since.
func (rd Renderer) usesFallbackGateway() bool {
	if !rd.Part.OwnNetwork() || rd.MemberDNS == "" {
		return false
	}
	r, err := netid.HostResolver(filepath.Join(rd.Dir(), "resolv.conf"))
	return err == nil && slices.Contains(r.Servers, netid.Gateway("").String()) // an unreadable file is written again
}

// overwrite writes a file in place, so that bind mounts of it see the change. The file is never empty. Members must not
// be able to write to its directory.
func overwrite(path string, content []byte, mode fs.FileMode) error {
	fd, err := unix.Open(path, unix.O_RDWR|unix.O_CREAT|unix.O_NOFOLLOW|unix.O_CLOEXEC, uint32(mode))
	if err != nil {
		return &fs.PathError{Op: "open", Path: path, Err: err}
	}
	f := os.NewFile(uintptr(fd), path)
	old := make([]byte, len(content)+1)
	n, err := f.Read(old)
	switch {
	case errors.Is(err, io.EOF):
		_, err = f.WriteAt(content, 0)
	case err == nil && !bytes.Equal(old[:n], content):
		err = overwriteOpen(f, content)
	}
	return errors.Join(err, f.Chmod(mode), f.Close())
}

// nscdDir is where the C library finds the host's name cache. It queries that first, and the cache has no member names.
const nscdDir = "/var/run/nscd"

// emptyNSCD is an empty directory, shown in place of the host's cache.
func (rd Renderer) emptyNSCD() string { return filepath.Join(RunDir(rd.DataDir), ".nscd") }

// etcMounts returns the mounts for the files of renderEtc, except for targets that others mount already.
func (rd Renderer) etcMounts(r *Rendering, e spec.Exec, others []keeper.Mount) []keeper.Mount {
	all := rd.hostEtcMounts
	if e.Runtime() == spec.PulledImage {
		all = rd.imageEtcMounts
	}
	return slices.DeleteFunc(all(r), func(m keeper.Mount) bool {
		return slices.ContainsFunc(others, func(o keeper.Mount) bool { return filepath.Clean(o.Target) == m.Target })
	})
}

func (rd Renderer) hostEtcMounts(r *Rendering) []keeper.Mount {
	if r.hosts == nil {
		return nil
	}
	out := []keeper.Mount{{Source: filepath.Join(rd.Dir(), "hosts"), Target: "/etc/hosts"}}
	if r.resolv != nil {
		out = append(out, keeper.Mount{Source: filepath.Join(rd.Dir(), "resolv.conf"), Target: "/etc/resolv.conf"})
	}
	if r.nss != nil {
		out = append(out, keeper.Mount{Source: filepath.Join(rd.Dir(), "nsswitch.conf"), Target: "/etc/nsswitch.conf"})
	}
	return append(out, keeper.Mount{Source: rd.emptyNSCD(), Target: nscdDir, ReadOnly: true})
}

// address returns what the keeper needs to set up the member's network, or zero if the member shares the host's.
func (rd Renderer) address() keeper.Address {
	if !rd.Part.OwnNetwork() {
		return keeper.Address{}
	}
	pool, ip := rd.Part.Cluster.Pool, rd.Part.Member.IP
	a := keeper.Address{IP: netip.MustParseAddr(ip), Gateway: netid.Gateway(rd.MemberDNS), Pool: pool.Range(), Local: pool.Local()}
	if a.Local { // clusters on the same host share their firewall rules
		a.Pool = spec.LocalPools
	}
	if v6 := pool.IPv6Of(ip); v6 != "" {
		a.IPv6 = netip.MustParseAddr(v6)
	}
	return a
}
