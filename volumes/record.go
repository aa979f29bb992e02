package volumes

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// recordVersion is written into markers and claims. Other versions are rejected.
const recordVersion = 1

// maxRecord bounds what is read of a marker or claim.
const maxRecord = 1 << 20

// claimRecord is the claim file: which epoch may write, the once steps done, and what the last start had. Older
// versions drop the fields that they do not know when they write it.
type claimRecord struct {
	Version int      `json:"version"`
	UID     string   `json:"uid"`
	Epoch   uint64   `json:"epoch"`
	Node    string   `json:"node,omitempty"`
	Once    []string `json:"once,omitempty"`
	// Fresh: no process of the member was ever started on it, only its init steps.
	Fresh bool `json:"fresh,omitempty"`
	// Beside are the templates of all volumes that the member last ran with, this one included.
	Beside []string `json:"beside,omitempty"`
	// Mount is what was mounted at data when the volume was last claimed; nil: nothing.
	Mount *ownMount `json:"mount,omitempty"`
	Role  Role      `json:"role,omitzero"`
	// Ended means that Epoch was stopped in this directory, or in the one that it was copied from afterward.
	Ended bool `json:"ended,omitempty"`
	// HasMarks means that the volume has its two run marks, which then take the place of Ended.
	HasMarks bool `json:"has_marks,omitempty"`
	// SingleMarks means that each of the two directories had only one run mark while Epoch ran, so any other came with a copy.
	SingleMarks bool `json:"single_marks,omitempty"`
	// Born is the creation time of the directory in which Epoch was started, in nanoseconds since 1970.
	Born int64 `json:"born,omitempty"`
}

func (d disk) readRecord(in *folder, name string, into any) error {
	text, err := d.readSmall(in, name)
	if err != nil {
		return err
	}
	return decodeRecord(in.at(name), text, into)
}

// readSmall reads at most maxRecord bytes of a file.
func (d disk) readSmall(in *folder, name string) ([]byte, error) {
	f, err := d.openFile(in, name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxRecord))
	if err != nil {
		return nil, failed("read", in.at(name), err)
	}
	return text, nil
}

func decodeRecord(path string, text []byte, into any) error {
	if err := json.Unmarshal(text, into); err != nil {
		return refuse(ErrDamaged, path, fmt.Sprintf("%s is corrupt: %v", path, err))
	}
	return nil
}

func (d disk) writeRecord(in *folder, name string, r any) error {
	b, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		panic("volumes: failed to marshal a record: " + err.Error())
	}
	mode := uint32(0o644)
	if name == filesName {
		mode = 0o600 // sums of short secrets can be guessed
	}
	return d.write(in, name, append(b, '\n'), mode)
}

// differs describes the first difference between m and want, or returns "".
func (m Marker) differs(want Marker) string {
	for _, f := range []struct{ what, got, want string }{
		{"version", fmt.Sprint(m.Version), fmt.Sprint(want.Version)},
		{"cluster", m.ClusterID, want.ClusterID},
		{"uid", m.UID, want.UID},
		{"namespace", m.Namespace, want.Namespace},
		{"name", m.Name, want.Name},
		{"set", m.Set, want.Set},
		{"template", m.Template, want.Template},
		{"ordinal", fmt.Sprint(m.Ordinal), fmt.Sprint(want.Ordinal)},
	} {
		if f.got != f.want {
			return fmt.Sprintf("the marker file has %s %q instead of %q", f.what, f.got, f.want)
		}
	}
	return ""
}

// checkMarker verifies that an open volume directory has exactly the expected marker. If the marker is missing, corrupt or different,
// the directory may hold another volume's or another cluster's data, so it fails with ErrForeign and supd neither uses nor deletes the
// directory.
func (d disk) checkMarker(volumeDir *folder, want Marker) error {
	var m Marker
	err := d.readRecord(volumeDir, markName, &m)
	switch {
	case isMissing(err):
		return refuse(ErrForeign, volumeDir.path, volumeDir.path+" has no marker file, so supd will not use or delete it")
	case errors.Is(err, ErrDamaged):
		return refuse(ErrForeign, volumeDir.path, err.Error()+". Without a valid marker file, supd will not use or delete the directory")
	case err != nil:
		return err
	}
	if why := m.differs(want); why != "" {
		return refuse(ErrForeign, volumeDir.path, volumeDir.path+" belongs to a different volume or cluster: "+why)
	}
	return nil
}

// readClaim reads the claim file of the volume with this UID. A file that is missing or is another volume's fails with ErrDamaged. It
// is not treated as empty, because supd would then not know which epoch last wrote to the volume, and could admit an older one.
func (d disk) readClaim(volumeDir *folder, uid string) (claimRecord, error) {
	var h claimRecord
	err := d.readRecord(volumeDir, claimName, &h)
	switch {
	case isMissing(err):
		return h, refuse(ErrDamaged, volumeDir.path, volumeDir.at(claimName)+" is missing, so supd cannot determine which epoch may write to the volume")
	case err != nil:
		return h, err
	case h.Version != recordVersion || h.UID != uid:
		return h, refuse(ErrDamaged, volumeDir.path, volumeDir.at(claimName)+" belongs to a different volume or has an unsupported version")
	}
	return h, nil
}
