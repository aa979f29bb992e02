package launch

import (
	"os"
	"reflect"
	"testing"
)

func TestMountPointOnAMissingDiskIsPrivate(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	if err := os.Mkdir(root+"/bare", 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink("dead", root+"/dead"); err != nil { // like a failed disk, it exists and cannot be read
		t.Fatal(err)
	}

	e := &Exec{Mounts: []Mount{{Target: root + "/bare/supd/volumes/default", OnDataDisk: true}, {Target: root + "/dead/supd", OnDataDisk: true}}}
	got, err := planMirrors(e, mountNSSteps(e))
	if want := (map[string][]string{root + "/bare": {"supd"}, root: {"dead"}}); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got the mirrors %v (%v), want %v", got, err, want)
	}
}
