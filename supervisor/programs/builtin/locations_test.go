package builtin_test

import (
	"os/exec"
	"strings"
	"testing"
)

// A limit on the size of files stands in for the full disk.
func TestLocationsAreCheckedOnAFullDisk(t *testing.T) {
	t.Parallel()
	const script = `set -e; . scripts/common.sh; . scripts/data.sh
run=$1 data=/data
find_server() { pid=$$; }
is_server() { :; }
locations() { echo unchanged; }
echo "$$ unchanged" >"$run/locations"
echo 1 >"$run/supd-checked-until"
trap '' XFSZ
ulimit -f 0
check
cd "$run"
echo "time: $(<supd-checked-until), files:" *`

	out, err := exec.CommandContext(t.Context(), "env", "PROGRAM_IMAGE=mariadb", "bash", "-c", script, "test", t.TempDir()).CombinedOutput()
	if want := "time: 1, files: locations supd-checked-until\n"; err != nil || !strings.HasSuffix(string(out), want) {
		t.Errorf("got %q and the error %v, want success and an output that ends with %q", out, err, want)
	}
}
