package render

import (
	"path/filepath"
	"slices"

	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
)

// TLSDir holds the member's certificate and key. It is outside the volumes, so no copy or backup contains the key.
func (rd Renderer) TLSDir() string { return filepath.Join(rd.Dir(), "tls") }

// KeyReaders returns the users that need permission to read the member's key. Root is included only if it may lack the
// capability to bypass file modes.
func (rd Renderer) KeyReaders() (uids []uint32, err error) {
	add := func(e spec.Exec, p spec.Privileges, more []string) error {
		capabilities, limited := p.CapabilityList()
		bypassesModes := !limited || slices.Contains(capabilities, "DAC_OVERRIDE")

		for _, user := range append([]string{e.User}, more...) {
			acc, err := rd.AccountOf(e, user, "", nil)
			if err != nil {
				return err
			}
			if acc.UID != 0 || !bypassesModes {
				uids = append(uids, acc.UID)
			}
		}
		return nil
	}

	for _, p := range rd.Part.Template.Processes {
		if err := add(p.Exec, p.Privileges, slices.Concat(p.MountUsers, rd.serverUser(p))); err != nil {
			return nil, err
		}
	}
	for _, s := range rd.Part.Template.Init {
		if err := add(s.Exec, s.Privileges, nil); err != nil {
			return nil, err
		}
	}
	slices.Sort(uids)
	return slices.Compact(uids), nil
}

// serverUser returns the user that a built-in Program switches to, if the process starts it as root.
func (rd Renderer) serverUser(p spec.Process) []string {
	user := builtin.UserAfterRoot(p.Exec)
	if user == "" {
		return nil
	}
	if _, err := rd.AccountOf(p.Exec, user, "", nil); err != nil { // the Program's script explains which package is missing
		return nil
	}
	return []string{user}
}

// hasTLSDir can be false in a set with TLS, for a session on a stopped member.
func (rd Renderer) hasTLSDir() bool {
	return rd.Part.Template.TLS != spec.TLSOff && !IsMissing(rd.TLSDir())
}
