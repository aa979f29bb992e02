package system

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"supd/supervisor/test/labtest"
	"supd/supervisor/test/waittest"
)

const (
	importLedger = "supd import --unit ledger -f ledger.hcl"
	undoLedger   = "supd import --unit ledger --undo"
)

// newTakeoverLab returns a lab whose hosts have the files of testdata/takeover in root's home.
func newTakeoverLab(t testing.TB) *labtest.Lab {
	t.Helper()
	lab := labtest.New(t, "the import of systemd services")
	if err := os.CopyFS(lab.Layer()+"/root", os.DirFS("testdata/takeover")); err != nil {
		t.Fatal(err)
	}
	return lab
}

// ledgerRunsAs waits until the ledger runs under systemd or as a member, and checks that the old path has its live data.
func (h *manualHosts) ledgerRunsAs(host int, owner string) {
	h.t.Helper()
	h.until(host, "pgrep -x ledger && tail -n 1 /srv/out/starts | grep '^"+owner+" '")
	h.must(host, `! cat /srv/out/faults 2>/dev/null && tar -cC / srv/ledger | tar -xO | grep -F "$(tail -n 1 /srv/out/starts)"`)
}

func (h *manualHosts) failsWith(host int, command, want string) {
	h.t.Helper()
	if out, err := h.run(host, command); err == nil || !strings.Contains(out, want) {
		h.t.Fatalf("h%d# %s: got %v, want a failure with %q:\n%s", host, command, err, want, out)
	}
}

// refusesMove expects a command to fail before it has stopped the ledger.
func (h *manualHosts) refusesMove(host int, command, want string) {
	h.t.Helper()
	pid := h.must(host, "pgrep -ox ledger")
	h.failsWith(host, command, want)
	h.must(host, "kill -0 "+pid)
}

// awaitHeartbeat waits until a host that has booted is ready because of a new heartbeat. After a quick boot, the state from before
// it is shown for the rest of known.Grace, so the node can be Ready, then Unknown, and then Ready again.
func (h *manualHosts) awaitHeartbeat(host int) {
	h.t.Helper()
	h.until(host, fmt.Sprintf(`supctl get node h%d -o json | grep '"leaseUntil": *"'`, host))
	h.until(host, fmt.Sprintf("supctl get node h%d | grep -w Ready", host))
}

// TestLabUnitsRestartWithinTheirStartLimit restarts a member whose unit is still stopping when the member may run again.
func TestLabUnitsRestartWithinTheirStartLimit(t *testing.T) {
	waittest.Long(t)
	h := &manualHosts{t: t, lab: newTakeoverLab(t)}
	h.doInLab("new", "1", "installed")
	h.must(1, "supd init && sh ledger.sh && "+importLedger)

	const slowStop = `[Unit]\nStartLimitIntervalSec=1h\nStartLimitBurst=1\n[Service]\nExecStopPost=sleep 3`
	h.must(1, "printf '"+slowStop+"' >/etc/systemd/system/ledger.service.d/zzz-slow.conf && systemctl daemon-reload")
	pid := h.must(1, "pgrep -ox ledger")
	h.must(1, "supctl wait sts/ledger --for=healthy && supctl restart ledger --wait --timeout 1m")
	h.must(1, "! kill -0 "+pid)
	h.until(1, "systemctl is-active ledger")
	h.ledgerRunsAs(1, "ledger-0")
}

// TestLabUnitsSurviveInterruptedMoves kills the import and the undo in each step, and continues in each direction. One of
// the two cases of a step also cuts the host's power.
func TestLabUnitsSurviveInterruptedMoves(t *testing.T) {
	waittest.Long(t)
	h := &manualHosts{t: t, lab: newTakeoverLab(t)}
	h.doInLab("new", "1", "installed")
	h.must(1, "supd init && sh ledger.sh")
	finish := func(command string) {
		h.must(1, command)
		h.ledgerRunsAs(1, map[string]string{importLedger: "ledger-0", undoLedger: "systemd"}[command])
		if command == undoLedger {
			h.until(1, "! { supctl get volumes -o json; supctl get nodes -o json; findmnt; systemctl list-unit-files 'supd*'; } | grep ledger")
		}
	}

	for _, commands := range [][]string{{importLedger, undoLedger}, {undoLedger, importLedger}} {
		interrupted, opposite := commands[0], commands[1]
		finish(opposite)
		steps := strings.Count(h.must(1, interrupted+" --dry-run"), "\n[")
		if steps == 0 {
			t.Fatal("the dry run printed no steps")
		}

		for step := 1; step <= steps; step++ {
			withCut := waittest.Choose(t, 2)
			for i, next := range commands {
				const killer = `perl -e '$pid = open OUT, "-|", @ARGV; while (<OUT>) { print; last if m{^\[%d/} } select $x, $x, $x, %d / 1000; kill 9, $pid; wait' `
				h.must(1, fmt.Sprintf(killer, step, waittest.Choose(t, 30))+interrupted)
				if i == withCut {
					h.doInLab("cut", "1")
					h.doInLab("boot", "1")
					h.awaitHeartbeat(1)
				}
				h.must(1, "systemd-tmpfiles --create ledger.conf && systemctl reset-failed && systemctl start --no-block ledger")
				finish(next)
				finish(opposite)
			}
		}
	}
}

// TestLabUnitsAreCheckedBeforeTheyStop follows the ledgers of two hosts. Its parts build on each other.
func TestLabUnitsAreCheckedBeforeTheyStop(t *testing.T) {
	waittest.Long(t)
	h := &manualHosts{t: t, lab: newTakeoverLab(t)}
	h.doInLab("up")
	for host := 1; host <= 2; host++ {
		h.must(host, "sh ledger.sh")
		h.ledgerRunsAs(host, "systemd")
	}

	refuseUnfitImports(h)
	importSecondLedger(h)
	controlLedger(h)
	convertEarlierImport(h)
	followLedgerVolume(h)
	abandonFailedUndo(h)
	importDynamicUser(h)
	replaceLedgerHost(h)
}

func refuseUnfitImports(h *manualHosts) {
	h.must(1, `mkdir /run/other && echo 'namespace "ruled" {}' >ruled.hcl && supctl apply -f ruled.hcl`)
	for _, c := range []struct{ edit, want string }{
		{`s/"daemon"/"stranger"/`, "has no entry stranger"},
		{`s|from_env_file = "[^"]*"|name = "A", from_secret = "a/b"|`, "needs the secret a/b"},
		{`s|/srv/ledger|/run/other|`, "file system"},
		{`s|/srv/ledger|/srv/missing|`, "would be empty"},
		{`/^statefulset/s/ledger/renamed/`, "of another set"},
		{`/^statefulset/a replicas = 1`, "specifies replicas"},
		{`/^statefulset/a volume_retention { when_deleted = "Delete" }`, "could not return"},
	} {
		h.refusesMove(1, "sed '"+c.edit+"' ledger.hcl >edited.hcl && supd import --unit ledger -f edited.hcl", c.want)
	}
	h.refusesMove(1, importLedger+" -n ruled", "hostPaths")
	h.refusesMove(1, importLedger+" 3</srv/ledger/starts", "is not part of the unit")
	const mount = "echo 'tmpfs /mnt/my-files tmpfs _netdev,x-systemd.requires=ledger.service 0 0' >/etc/fstab && systemctl daemon-reload"
	h.refusesMove(1, mount+" && "+importLedger, "ordering cycle")
	h.must(1, ": >/etc/fstab && systemctl daemon-reload")
	h.refusesMove(1, "supctl cluster freeze && "+importLedger, "frozen")
	h.must(1, "supctl cluster unfreeze")
	h.must(1, importLedger+" --dry-run 2>&1 | grep 'writes to /srv/out/lock'")
}

func importSecondLedger(h *manualHosts) {
	const join = "supd import --unit ledger --member ledger-1"
	crashThenImport := func(host int, command string) {
		h.failsWith(host, "touch /srv/out/crash && "+command, "cannot open the ledger")
		h.ledgerRunsAs(host, "systemd")
		h.must(host, "rm /srv/out/crash && "+command)
	}
	h.must(1, `printf '[Unit]\nBindsTo=ledger.service\nAfter=ledger.service\n[Service]\nExecStart=sleep infinity' >/etc/systemd/system/bound.service`)
	h.must(1, "systemctl start bound")
	h.must(1, `printf 'hook "%s_leave" { command = ["touch", "/srv/out/expelled"] }\n' on after | sed -i '/^  process /r /dev/stdin' ledger.hcl`)
	crashThenImport(1, importLedger)
	h.until(1, "systemctl is-active bound")
	h.must(1, "systemctl revert ledger && systemctl restart ledger && supctl wait sts/ledger --for=healthy")
	h.ledgerRunsAs(1, "ledger-0")
	h.must(1, importLedger+" && ls /etc/systemd/system/ledger.service.d/*")

	h.refusesMove(2, importLedger, join)
	h.refusesMove(2, "supd import --unit ledger --member ledger-0", "next one is ledger-1")
	h.refusesMove(2, "sed -i '/^User/a Nice=3' /etc/systemd/system/ledger.service && "+join, "nice: 3")
	h.refusesMove(2, "sed -i /^Nice/d /etc/systemd/system/ledger.service && supctl stop ledger-0 --wait && "+join, "ledger-0 is not healthy")
	h.must(1, "supctl start ledger-0 --wait && supctl wait sts/ledger --for=healthy")
	h.until(2, join+" --dry-run")

	first := h.must(1, "pgrep -ox ledger")
	crashThenImport(2, join)
	h.must(1, "supctl apply -f ledger.hcl | grep unchanged")
	h.ledgerRunsAs(2, "ledger-1")
	h.refusesMove(1, undoLedger, "highest ordinal")

	// Without the member at which a rollout has stalled, that rollout would break the next one.
	h.must(1, "sed 's|/usr/local/bin/ledger|/bin/false|' ledger.hcl >broken.hcl && supctl apply -f broken.hcl")
	h.until(2, "! pgrep -x ledger")
	h.failsWith(2, undoLedger, "would restart member ledger-0")
	h.must(1, "supctl rollout undo ledger --wait")
	h.must(2, undoLedger)
	h.ledgerRunsAs(2, "systemd")
	h.must(1, "kill -0 "+first)

	// Neither the failed import nor the undo has run a leave hook.
	for host := 1; host <= 2; host++ {
		h.must(host, "! test -e /srv/out/expelled")
	}
	h.must(1, "sed -i /expelled/d ledger.hcl && supctl apply -f ledger.hcl --wait")
}

// controlLedger expects a masked or disabled unit to keep its member down after a boot.
func controlLedger(h *manualHosts) {
	h.must(1, "mv /etc/systemd/system/ledger.service /usr/lib/systemd/system && systemctl mask ledger")
	h.doInLab("off", "1")
	h.doInLab("boot", "1")
	h.until(1, "supctl status -o json | grep 'systemctl unmask ledger'")
	h.must(1, "! pgrep -x ledger && systemctl unmask ledger && mv /usr/lib/systemd/system/ledger.service /etc/systemd/system")
	h.must(1, "systemctl daemon-reload && systemctl start ledger")

	h.must(1, "systemctl disable --now ledger && ! pgrep -x ledger")
	h.until(1, "supctl status | grep -A3 ledger-0 | grep 'On node h1, run: systemctl start ledger'")
	h.must(1, "supctl start ledger-0 --wait=false 2>&1 | grep 'On node h1, run: systemctl start ledger' && ! pgrep -x ledger")
	h.doInLab("off", "1")
	h.doInLab("boot", "1")
	h.until(1, "mount --make-rshared / && supctl get member ledger-0 | grep UnitPending")
	h.must(1, "! pgrep -x ledger && systemctl enable --now ledger && systemctl restart supd")

	// The member waits for its unit's dependency, and a stop without the daemon marks its volume.
	h.must(1, `printf '[Service]\nType=oneshot\nExecStart=false' >/etc/systemd/system/fails.service`)
	h.must(1, `printf '[Unit]\nRequires=fails.service\nAfter=fails.service' >/etc/systemd/system/ledger.service.d/needs.conf`)
	h.doInLab("off", "1")
	h.doInLab("boot", "1")
	h.until(1, "mount --make-rshared / && supctl get member ledger-0 | grep UnitPending")
	h.must(1, "! pgrep -x ledger && rm /etc/systemd/system/ledger.service.d/needs.conf && systemctl daemon-reload && systemctl start ledger")
	h.must(1, "systemctl stop supd && systemctl stop ledger && grep ended /var/lib/supd/volumes/default/data-ledger-0.*/claim")
	h.must(1, "systemctl start supd && systemctl start ledger")
	h.must(1, "mkdir /snapshot && unshare -m sh -c 'mount --bind / /snapshot && grep /var/lib/supd/ /snapshot/srv/ledger/*.txt'")
}

// convertEarlierImport puts the drop-in of 0.7.0 back, on a disabled unit. Its member has always started at boot.
func convertEarlierImport(h *manualHosts) {
	const loseUnit = "rm /run/supd/units/* /var/lib/supd/units/*.agenda /var/lib/supd/units/*.settings"
	h.must(1, `printf '[Unit]\nConditionPathExists=!/\n' | tee /etc/systemd/system/ledger.service.d/zz-* /usr/local/lib/systemd/system/ledger.service.d/zz-*`)
	h.must(1, "systemctl disable --now ledger && "+loseUnit)
	h.until(1, "supctl status | grep 'would not stop member ledger-0' && supctl wait sts/ledger --for=healthy")
	pid := h.must(1, "pgrep -ox ledger")

	// The upgrade leaves a unit alone that would close an ordering cycle.
	const order = "/etc/systemd/system/ledger.service.d/early.conf"
	h.must(1, `printf '[Unit]\nBefore=remote-fs.target' >`+order+" && systemctl daemon-reload && supd upgrade 2>&1 | grep 'ordering cycle'")
	h.must(1, "! systemctl cat ledger | grep supd-members && rm "+order+" && systemctl daemon-reload")

	// A changeover that fails after the drop-in is an error, and the next run finishes it.
	h.must(1, "mkdir -p /var/lib/supd/units/default.ledger-0.agenda/obstacle")
	h.failsWith(1, "supd upgrade", "To retry, run: supd upgrade")
	h.must(1, "rm -r /var/lib/supd/units/*.agenda && supd upgrade && systemctl is-enabled ledger")

	h.until(1, "systemctl is-active ledger")
	h.must(1, "kill -0 "+pid)
	h.must(1, "systemctl stop ledger && ! pgrep -x ledger && systemctl start ledger && supctl wait sts/ledger --for=healthy")
}

// replaceLedgerHost loses the host of the lower of two members.
func replaceLedgerHost(h *manualHosts) {
	h.until(2, "supd import --unit ledger --member ledger-1")
	h.doInLab("cut", "1")
	h.until(2, "supctl get node h1 | grep -w Lost")
	h.must(2, "supctl volume abandon data-ledger-0 --confirm data-ledger-0")

	h.must(3, "rm -rf /srv/out /srv/ledger && sh ledger.sh") // the node has had its label since the move
	h.until(3, "supctl explain ledger-0 | grep 'has imported the service'")
	h.until(3, `supctl status | tr -s ' \n' ' ' | grep -e '--member ledger-0'`)
	h.must(3, "supd import --unit ledger --member ledger-0")
	h.ledgerRunsAs(3, "ledger-0")
	h.must(3, "systemctl stop ledger && ! pgrep -x ledger")
}

// followLedgerVolume moves the member away and back. The old path must never keep showing the volume that was left behind.
func followLedgerVolume(h *manualHosts) {
	h.must(3, "sh ledger.sh && systemctl stop ledger && rm -r /srv/ledger && supctl node label h3 default.supd/ledger=true")
	const move = "supctl move ledger-0 --to h3 --accept-outside /srv/out --wait"
	const acknowledgement = `annotations = { "supd/unread-paths" = "/srv/ledger" }`
	h.failsWith(1, move, acknowledgement)
	h.must(1, "sed '/^statefulset/a "+acknowledgement+"' ledger.hcl >unread.hcl && supctl apply -f unread.hcl")
	h.must(1, "sed '/^statefulset/a replicas = 2' unread.hcl >two.hcl && supctl apply -f two.hcl --dry-run 2>&1 | grep 'ledger-1 will run on a node that has not imported'")
	h.must(1, move+" 2>warnings && grep 'h3, which has not imported.*ledger.service.*/srv/ledger' warnings")
	h.until(1, "! systemctl is-active ledger")
	takeOverResidentLedger(h)
	h.until(1, "! test -e /srv/ledger")
	h.failsWith(1, undoLedger, "no longer on this node")

	h.until(1, "systemd-tmpfiles --create ledger.conf && supctl status | grep 'was created again'")
	h.must(1, "touch -d '2 minutes ago' /srv/ledger")
	h.until(1, "! test -e /srv/ledger")

	h.must(1, "supctl move ledger-0 --to h1 --accept-outside /srv/out --wait")
	h.until(1, "mountpoint /srv/ledger")
	forgetImport(h, 3)
	h.ledgerRunsAs(1, "ledger-0")

	// Files that a package has created at the bare path neither prevent the undo nor get lost.
	h.must(1, "umount /srv/ledger && touch /srv/ledger/new && "+undoLedger+" && ls /srv/ledger.supd-*/new")
	h.ledgerRunsAs(1, "systemd")
}

// takeOverResidentLedger lets the unit of the member's new host control it.
func takeOverResidentLedger(h *manualHosts) {
	const status = `supctl status | tr -s ' \n' ' ' >status && `
	h.until(3, status+"grep 'ledger.service starts at boot.*/srv/ledger.*--unit ledger --member ledger-0' status")
	pid := h.must(3, "pgrep -ox ledger")
	h.must(3, "echo own >/srv/ledger/rows && supd import --unit ledger --member ledger-0 && grep own /srv/ledger.supd-*/rows && kill -0 "+pid)
	h.until(3, status+"! grep 'starts at boot' status")
	h.must(3, "systemctl restart ledger && ! kill -0 "+pid)
	h.ledgerRunsAs(3, "ledger-0")
}

// forgetImport follows the manual's steps for a host that the data has left permanently.
func forgetImport(h *manualHosts, host int) {
	h.until(host, "! test -e /srv/ledger")
	h.must(host, "rm /var/lib/supd/units/ledger.json /var/lib/supd/units/*.agenda /run/supd/units/default.ledger-0 /etc/systemd/system/supd-paths-ledger.service")
	h.must(host, "rm /etc/systemd/system/ledger.service.d/zz-* /usr/local/lib/systemd/system/ledger.service.d/zz-* && systemctl daemon-reload")
	h.must(host, "supctl node label h3 default.supd/ledger=true")
}

// abandonFailedUndo imports a service again after its unit has failed to take it back.
func abandonFailedUndo(h *manualHosts) {
	h.must(1, importLedger+" && sed -i 's|/usr/local/bin/ledger|/bin/false|' /etc/systemd/system/ledger.service")
	h.failsWith(1, undoLedger, "has its data again")
	h.must(1, "! test -e /var/lib/supd/units/ledger.json")
	h.must(1, importLedger+" && ! systemctl is-failed ledger")
	h.ledgerRunsAs(1, "ledger-0")
}

// importDynamicUser moves a service whose directories are behind links. One of them is empty.
func importDynamicUser(h *manualHosts) {
	const unit = `[Service]
DynamicUser=yes
StateDirectory=dyn empty
LogsDirectory=dyn
ExecStart=/bin/sh -ec "echo >>/var/log/dyn/starts; echo >>/var/lib/dyn/starts; exec sleep infinity"`
	for i, command := range []string{
		"echo '" + unit + "' >/etc/systemd/system/dyn.service && systemctl start dyn",
		"systemctl cat dyn | supctl convert -f - -o hcl >dyn.hcl && supd import --unit dyn -f dyn.hcl 2>notes && grep 'empty has no files' notes",
		"supd import --unit dyn --undo",
	} {
		h.must(2, command)
		h.until(2, fmt.Sprintf("test $(cat /var/log/dyn/starts /var/lib/dyn/starts | wc -l) = %d", 2*(i+1)))
	}
}
