package system

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"supd/supervisor/test/labtest"
	"supd/supervisor/test/waittest"
)

// buildLedgerImages writes ledger1.tar to ledger3.tar to the directory $1. The first has a file capability, which supd's own unit
// cannot set. The second has many files, so that it unpacks slowly. The third is small, but does not fit on a disk when unpacked.
const buildLedgerImages = `build() { ARCHIVE=$1/ledger$2.tar mkimage "ledger:$2" root --config.user app; }
	mkroot root; cp root/usr/bin/busybox root/capable; setcap cap_net_bind_service=p root/capable; build "$1" 1
	mkdir root/many; (cd root/many; seq 20000 | xargs touch); build "$1" 2
	rm -r root/many; truncate -s 700M root/large; build "$1" 3`

// TestLabImages runs members inside images under the packaged systemd units.
func TestLabImages(t *testing.T) {
	waittest.Long(t)
	h := startImageHosts(t)
	for _, part := range []struct {
		name string
		run  func(*manualHosts)
	}{
		{"loaded images run on all hosts", runLoadedImage},
		{"a process restarts without supd", restartImageWithoutDaemon},
		{"a new keeper adopts a member", adoptImageMember},
		{"a move keeps numeric owners", moveImageMember},
		{"a cut-off member stops before its replacement starts", fenceImageMember},
		{"a host loses power while it unpacks", cutWhileUnpacking},
		{"a full disk stops no member", fillDiskWithImage},
	} {
		if !t.Run(part.name, func(t *testing.T) {
			h.t = t
			part.run(h)
		}) {
			h.t = t
			h.must(1, "supctl get members -o wide; supctl events; supctl describe sts ledger")
			return
		}
	}
}

// startImageHosts boots three hosts whose data directories are on ext4, because a writable layer cannot be on their root overlay.
func startImageHosts(t *testing.T) *manualHosts {
	t.Helper()
	for _, tool := range []string{"skopeo", "umoci", "busybox", "setcap"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip(tool + " is not installed")
		}
	}
	h := &manualHosts{t: t, lab: labtest.New(t, "members inside images")}
	tools, toolsErr := filepath.Abs("../e2e/testdata/image_tools")
	sets, setsErr := os.ReadFile("testdata/hosts/images.hcl")
	if err := errors.Join(toolsErr, setsErr, os.WriteFile(h.lab.Layer()+"/images.hcl", sets, 0o644)); err != nil {
		t.Fatal(err)
	}

	build := exec.CommandContext(t.Context(), "sh", "-ec", buildLedgerImages, "sh", h.lab.Layer())
	build.Dir, build.Env = t.TempDir(), append(os.Environ(), "PATH="+tools+":"+os.Getenv("PATH"))
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("building the images: %v: %s", err, out)
	}

	for _, n := range []string{"1", "2", "3"} {
		h.doInLab("disk", n, "data", "/var/lib/supd", "700M")
	}
	h.doInLab("up")
	h.nodesReady()
	return h
}

func (h *manualHosts) nodesReady() {
	h.t.Helper()
	for n := 1; n <= 3; n++ {
		h.until(n, "[ $(supctl get nodes | grep -w Ready | grep -cw voter) = 3 ]")
	}
}

// placeOf returns the host of a member, and the process ID of its first process.
func (h *manualHosts) placeOf(member string) (host int, pid string) {
	h.t.Helper()
	out := h.must(1, "supctl get member "+member+" -o 'jsonpath={.spec.node} {.status.processes[0].pid}'")
	if _, err := fmt.Sscanf(out, "h%d %s", &host, &pid); err != nil {
		h.t.Fatalf("the place of %s is %q: %v", member, out, err)
	}
	return host, pid
}

// ledgerHas waits until a file of ledger-0 has a number of lines.
func (h *manualHosts) ledgerHas(file string, lines int) {
	h.t.Helper()
	h.until(1, fmt.Sprintf("supctl exec ledger-0 -- wc -l %s | grep '^%d '", file, lines))
}

func runLoadedImage(h *manualHosts) {
	h.must(1, "supctl images load /ledger1.tar && supctl apply -f /images.hcl --wait --timeout 5m")
	for _, member := range []string{"ledger-0", "ledger-1", "lone-0"} {
		h.must(2, "supctl exec "+member+" -- sh -c 'test ! -e /images.hcl && id' | grep -F 'uid=4001(app)'")
	}
	h.must(3, "supctl cp ledger-0:/data/starts starts && grep start starts")
}

func restartImageWithoutDaemon(h *manualHosts) {
	n, pid := h.placeOf("ledger-0")
	volume := strings.TrimSpace(h.must(n, "supctl get volume data-ledger-0 -o 'jsonpath={.status.path}'"))
	h.must(n, "systemctl stop supd && kill -KILL "+pid)
	h.until(n, "[ $(wc -l <"+volume+"/starts) = 2 ]")
	h.must(n, "systemctl start supd")
	h.nodesReady()
	h.ledgerHas("/tmp/starts", 2)
}

func adoptImageMember(h *manualHosts) {
	n, _ := h.placeOf("ledger-0")
	for i, replace := range []string{"systemctl kill -s KILL --kill-whom=main supd-keeper", "supctl node upgrade-keeper h" + strconv.Itoa(n)} {
		h.must(n, replace)
		h.ledgerHas("/tmp/starts", 2+i)
		h.until(n, "kill -KILL $(supctl get member ledger-0 -o 'jsonpath={.status.processes[0].pid}')")
		h.ledgerHas("/tmp/starts", 3+i)
	}
}

func moveImageMember(h *manualHosts) {
	from, _ := h.placeOf("ledger-0")
	other, _ := h.placeOf("ledger-1")
	h.must(1, fmt.Sprintf("supctl wait sts/ledger --for=ready && supctl move ledger-0 --to h%d --wait --timeout 5m", 1+2+3-from-other))
	h.ledgerHas("/data/starts", 5)
	h.ledgerHas("/tmp/starts", 1)
	h.must(1, "supctl exec ledger-0 -- stat -c %u:%g /data/starts | grep -x 4001:4001")
}

func fenceImageMember(h *manualHosts) {
	const running = "pgrep -f '^sleep 86400'"
	lost, _ := h.placeOf("lone-0")
	other := lost%3 + 1
	h.doInLab("unplug", strconv.Itoa(lost))
	h.until(other, fmt.Sprintf("supctl get member lone-0 -o 'jsonpath={.spec.node}' | grep -vx h%d", lost))
	h.must(lost, "! "+running)
	h.until(other, "supctl exec lone-0 -- ps | grep 'sleep 86400'")

	h.doInLab("plug", strconv.Itoa(lost))
	h.nodesReady()
	h.must(lost, "! "+running)
}

func cutWhileUnpacking(h *manualHosts) {
	n, _ := h.placeOf("ledger-0")
	h.must(1, "supctl images load /ledger2.tar")
	h.must(n, `supctl apply -f /images.hcl --var tag=2 &&
		timeout 300 sh -c 'until test -e /var/lib/supd/images/default/*/root/many; do :; done'`)
	h.doInLab("cut", strconv.Itoa(n))
	h.doInLab("boot", strconv.Itoa(n))
	h.nodesReady()
	h.must(1, "supctl rollout status ledger --timeout 5m && supctl wait sts/lone --for=ready")
	h.must(1, "supctl exec ledger-0 -- ls /many | wc -l | grep -x 20000")
}

func fillDiskWithImage(h *manualHosts) {
	before := h.members()
	h.must(1, "supctl images load /ledger3.tar && supctl apply -f /images.hcl --var tag=3")
	h.until(1, "supctl describe sts ledger | grep 'not enough disk space'")
	h.must(1, "supctl exec ledger-0 -- dd if=/dev/zero of=/data/more bs=1M count=5 conv=fsync")
	h.must(1, "supctl rollout undo ledger --wait --timeout 5m")
	if after := h.members(); after != before {
		h.t.Errorf("members before the failed update:\n%s\nand after it:\n%s", before, after)
	}
}
