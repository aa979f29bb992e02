package launch

import (
	"fmt"

	"supd/supervisor/keeper/proc"
)

// Volume is a member's data directory as supd has seen it. Under systemd, supd has its own mount namespace, which does
// not follow the host's mounts if those have private propagation. So only the keeper can check what a member would see.
type Volume struct {
	Path string `json:"path"`
	Dev  uint64 `json:"dev"`
}

// VolumeAt identifies the file system that the caller sees at path. The directory itself may be replaced, as in a restore.
func VolumeAt(path string) (Volume, error) {
	id, err := proc.FileIDAt(path)
	return Volume{Path: path, Dev: id.Dev}, err
}

// checkVolumes fails if the host has another file system at the path of a volume.
func checkVolumes(volumes []Volume) error {
	for _, want := range volumes {
		got, err := VolumeAt(want.Path)
		if err != nil {
			return fmt.Errorf("%w. If the volume's disk is not mounted, mount it", err)
		}
		if got != want {
			return fmt.Errorf("%s is no longer on the file system where supd found it, because a disk was mounted or unmounted there. "+
				"Mount the volume's disk. If it is already mounted, restart supd on the node (systemctl restart supd) and then restart the member", want.Path)
		}
	}
	return nil
}
