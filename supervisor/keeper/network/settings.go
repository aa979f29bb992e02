package network

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"regexp"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// inherited matches the settings below net. that tune sockets, and that Linux resets in a new namespace. Those for
// routing and interfaces are the keeper's to choose.
var inherited = regexp.MustCompile(`^(core/.*|ipv4/((tcp|udp|ip_local)_.*|ip_nonlocal_bind|ip_default_ttl|ip_no_pmtu_disc))$`)

// fastOpenKey is a secret of the host.
const fastOpenKey = "ipv4/tcp_fastopen_key"

// cachedDefaults is the result of defaultSettings. Reading it for every member would double the cost.
var cachedDefaults atomic.Pointer[map[string]string]

// defaultSettings returns the values that the inherited settings have in a new namespace. The caller must not change them.
func defaultSettings() (map[string]string, error) {
	if cached := cachedDefaults.Load(); cached != nil {
		return *cached, nil
	}

	values := map[string]string{}
	err := inNewNamespace(func() error {
		for _, dir := range []string{"core", "ipv4"} {
			entries, err := os.ReadDir("/proc/sys/net/" + dir)
			if err != nil {
				return err
			}
			for _, e := range entries {
				name := dir + "/" + e.Name()
				if info, err := e.Info(); err != nil || info.Mode()&0o600 != 0o600 || !inherited.MatchString(name) || name == fastOpenKey {
					continue // a read-only setting is the same for the whole host
				}
				if values[name], err = sysctl(name); err != nil {
					return err
				}
			}
		}
		return nil
	})
	if err == nil {
		cachedDefaults.Store(&values)
	}
	return values, err
}

// tunedSettings returns the inherited settings in which the calling thread's namespace differs from a new one.
func tunedSettings(dirs *sysctlDirs) (map[string]string, error) {
	defaults, err := defaultSettings()
	if err != nil {
		return nil, err
	}
	tuned := map[string]string{}
	for name, usual := range defaults {
		switch value, err := dirs.read(name); {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return nil, err
		case value != usual:
			tuned[name] = value
		}
	}
	return tuned, nil
}

// applySettings sets up the calling thread's new namespace. As in a container, every user may bind any port and use ping.
func applySettings(tuned map[string]string) error {
	var dirs sysctlDirs
	defer dirs.close()
	if err := dirs.write("ipv4/ip_unprivileged_port_start", "0"); err != nil {
		return err
	}
	all := map[string]string{"ipv4/ping_group_range": "0\t2147483647"}
	maps.Copy(all, tuned)
	for name, value := range all {
		// The kernel allows some values only on the host, and a user namespace lacks most groups. The default is then kept.
		if err := dirs.write(name, value); err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.EPERM) {
			return err
		}
	}
	return nil
}
