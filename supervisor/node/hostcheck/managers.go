package hostcheck

import (
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"
)

// networkManager is a running service that configures the host's interfaces.
type networkManager struct {
	name string
	// excluded is set if the file that marks the members' interfaces as unmanaged is installed.
	excluded bool
	// manages is a member's interface that it has taken over, or "".
	manages string
	// exclude and reload are the commands that install the file and make the service read it.
	exclude, reload string
}

// sampledLinks is how many of the members' interfaces are checked. A manager's rules match all of them or none.
const sampledLinks = 4

func readNetworkManagers(root fs.FS) (running []networkManager, err error) {
	const networkdFile, nmFile = "/network/00-supd.network", "/NetworkManager/conf.d/supd.conf"
	// The package has this file too, and dpkg would ask what to do if a single byte differed.
	const nmComment = "# The interfaces supd* lead to members. NetworkManager would remove their addresses and routes."

	if exists(root, "run/systemd/netif/state") {
		m := networkManager{
			name:     "systemd-networkd",
			excluded: slices.ContainsFunc(configDirs(), func(dir string) bool { return exists(root, dir+networkdFile) }),
			exclude:  writeFile("/etc/systemd"+networkdFile, "[Match]", "Name=supd*", "[Link]", "Unmanaged=yes"),
			reload:   "networkctl reload",
		}
		m.manages, err = managedLink(root, "run/systemd/netif/links",
			"ADMIN_STATE=configuring", "ADMIN_STATE=configured", "ADMIN_STATE=failed")
		if err != nil {
			return nil, err
		}
		running = append(running, m)
	}

	if exists(root, "run/NetworkManager/devices") {
		m := networkManager{
			name:     "NetworkManager",
			excluded: exists(root, "etc"+nmFile),
			exclude:  writeFile("/etc"+nmFile, nmComment, "[keyfile]", "unmanaged-devices+=interface-name:supd*"),
			reload:   "systemctl reload NetworkManager",
		}
		m.manages, err = managedLink(root, "run/NetworkManager/devices", "managed=true")
		if err != nil {
			return nil, err
		}
		running = append(running, m)
	}
	return running, nil
}

// managedLink returns a member's interface whose file in a manager's state directory has one of the lines, or "". The
// files are named by interface index.
func managedLink(root fs.FS, stateDir string, lines ...string) (string, error) {
	links, _ := fs.Glob(root, "sys/class/net/supd*") // it fails only for a bad pattern
	for _, link := range links[:min(len(links), sampledLinks)] {
		index, err := readText(root, link+"/ifindex")
		if err != nil {
			continue // its member has just stopped
		}
		state, err := readText(root, path.Join(stateDir, index))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
		if slices.ContainsFunc(strings.Split(state, "\n"), func(line string) bool { return slices.Contains(lines, line) }) {
			return path.Base(link), nil
		}
	}
	return "", nil
}

func judgeNetworkManagers(running []networkManager) (out []Finding) {
	for _, m := range running {
		fix := m.exclude + " && " + m.reload
		switch {
		case m.manages != "":
			f := found(NetworkManager, Error, "%s manages the member interface %s, and may remove its address and route at any time.",
				m.name, m.manages).fixedBy(fix)
			f.harmsMembers = true
			out = append(out, f)
		case !m.excluded:
			out = append(out, found(NetworkManager, Warning,
				"%s is not configured to ignore supd* interfaces, so it may disconnect members that have a pool address.", m.name).fixedBy(fix))
		default:
			out = append(out, found(NetworkManager, OK, "%s is configured to ignore supd* interfaces.", m.name))
		}
	}
	if len(running) == 0 {
		out = append(out, found(NetworkManager, OK, "Neither systemd-networkd nor NetworkManager is running."))
	}
	return out
}
