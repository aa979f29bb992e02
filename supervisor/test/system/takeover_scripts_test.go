package system

import (
	"cmp"
	"os"
	"strings"
	"testing"

	"supd/supervisor/sys/xslices"
	"supd/supervisor/test/manualtest"
	"supd/supervisor/test/waittest"
)

// TestLabUnitsKeepTheHostsScripts runs a cold backup, a restore, a rotation of the log, a package's restart and a reboot with a
// dependent application. The results must be the same before and after an import.
func TestLabUnitsKeepTheHostsScripts(t *testing.T) {
	waittest.Long(t)
	useDatabaseImage(t)
	h := &manualHosts{t: t, lab: newTakeoverLab(t)}
	blocks := manualtest.Blocks(t, repository+"/configs/docs/reference/units.md")
	dropIn, _ := xslices.Find(blocks, func(b manualtest.Block) bool { return b.Lang == "ini" })
	if err := os.WriteFile(h.lab.Layer()+"/root/foreground.conf", []byte(dropIn.Text), 0o644); err != nil {
		t.Fatal(err)
	}
	h.doInLab("up")

	servers := []string{"mariadb", "postgres", "redis"}
	each := func(action string) (output string) {
		for _, server := range servers {
			output += h.must(1, "sh database.sh "+server+" "+action)
		}
		return output
	}
	awaitAll := func(command string) {
		for _, server := range servers {
			h.until(1, strings.ReplaceAll(command, "SERVER", server))
		}
	}
	expectResults := func(when string) {
		got := each("maintain")
		h.doInLab("off", "1")
		h.doInLab("boot", "1")
		awaitAll("systemctl is-active app-SERVER")
		got += each("finish")

		want := strings.Repeat("before-backup after-backup ", 3) + strings.Repeat("before-backup after-restore app-started app-saved app-started ", 3)
		if got := strings.ReplaceAll(got, "\n", " "); got != want {
			t.Fatalf("%s the import, got the rows %q, want %q", when, got, want)
		}
	}

	each("install")
	expectResults("before")
	each("import")
	expectResults("after")
	h.restoreImportedRedis()

	// Without a quorum, the second stop ends a start that cannot finish.
	h.must(2, "systemctl stop supd")
	h.must(3, "systemctl stop supd")
	each("stop")
	each("start")
	h.until(1, "journalctl -u redis-server | grep 'Waiting for member'")
	each("stop")
	h.must(2, "systemctl start supd")
	h.until(1, "test $(supctl get members -o json | grep -c 'its unit is stopped') = 3")
	each("start")
	awaitAll("sh database.sh SERVER serves")

	h.must(1, "systemctl start app-redis && systemctl restart supd && systemctl stop supd && systemctl is-active app-redis")
	each("stop")
	each("start")
	h.must(1, "systemctl start supd")
	awaitAll("sh database.sh SERVER serves")

	// As under systemd, a server's own shutdown leaves its application running.
	h.must(1, "systemctl start app-mariadb && systemctl stop supd")
	each("shut-down")
	h.must(1, "systemctl is-active app-mariadb && systemctl start supd")
	h.until(1, "test $(supctl get members -o json | grep -c 'its unit is stopped') = 3")
	each("start")
	awaitAll("sh database.sh SERVER serves")

	// Debian's script needs root to upgrade MariaDB's system tables.
	h.must(1, "printf 10.6.1-MariaDB | tee /var/lib/mysql/*_upgrade_info && systemctl restart mariadb")
	h.until(1, "! grep 10.6.1-MariaDB /var/lib/mysql/*_upgrade_info")
}

// restoreImportedRedis first tries vendors' procedures, which fill, replace or cover the directory, and then follows the manual.
func (h *manualHosts) restoreImportedRedis() {
	h.must(1, "mount --make-rshared / && systemctl restart supd") // as on a real host, where the daemon sees an unmount
	const mountVolume = "systemctl start supd-paths-redis-server.service"
	for _, c := range []struct{ restore, undo string }{
		{"cp -a redis.backup/. /var/lib/redis", "rm -r /var/lib/redis"},
		{"mv /var/lib/redis /var/lib/redis.aside && cp -a redis.backup /var/lib/redis", "rm -r /var/lib/redis"},
		{"mount --bind redis.backup /var/lib/redis", "umount /var/lib/redis"},
	} {
		h.must(1, "systemctl stop redis-server && umount /var/lib/redis")
		h.until(1, `supctl status | tr -s ' \n' ' ' | grep 'redis was unmounted'`)
		h.must(1, c.restore)
		h.until(1, `supctl status | tr -s ' \n' ' ' | grep 'redis was replaced'`)
		h.must(1, "! systemctl start redis-server && systemctl stop redis-server")
		h.must(1, "! "+mountVolume+" && diff -r -x DATA-MOVED-TO-SUPD.txt redis.backup /var/lib/redis") // a boot starts that unit too
		h.must(1, c.undo+" && "+mountVolume+" && mountpoint /var/lib/redis")
		h.until(1, "supctl status >status; ! grep 'redis was' status")
	}

	// The start of the unit mounts a path that was only unmounted, before ExecStartPost can write there.
	h.must(1, "umount /var/lib/redis && systemctl start redis-server && mountpoint /var/lib/redis && systemctl stop redis-server")

	// A path that was unmounted together with its disk returns with that disk, although the unit is down.
	const volume = "volume=$(echo /var/lib/supd/volumes/default/data-redis-server-0.*) && "
	h.must(1, volume+"umount /var/lib/redis && mount -t tmpfs absent $volume")
	h.until(1, "! test -e /var/lib/redis")
	h.must(1, volume+"umount $volume")
	h.until(1, "mountpoint /var/lib/redis")

	// A start that has waited for the disk mounts the path before ExecStartPost, whose files would otherwise look like a restore.
	const post = "/etc/systemd/system/redis-server.service.d/zz-post.conf"
	h.write(1, post, "[Service]\nExecStartPost=+/usr/bin/mountpoint /var/lib/redis\n")
	h.must(1, volume+"systemctl daemon-reload && umount /var/lib/redis && mount -t tmpfs absent $volume")
	h.until(1, "! test -e /var/lib/redis")
	h.must(1, volume+"systemctl start --no-block redis-server")
	h.until(1, "supctl get members | grep ForeignMarker")
	h.must(1, volume+"umount $volume")
	h.until(1, "systemctl is-active redis-server")
	h.must(1, "journalctl -u redis-server >journal && grep 'is a mountpoint' journal && ! grep 'is not a mountpoint' journal")
	h.must(1, "systemctl stop redis-server && rm "+post+" && systemctl daemon-reload")

	// A restore that is running when the disk returns does not reach the volume, although the unit starts.
	h.must(1, volume+"umount /var/lib/redis && mount -t tmpfs absent $volume")
	h.until(1, "! test -e /var/lib/redis")
	h.must(1, volume+"systemctl start --no-block redis-server && mkdir /var/lib/redis && touch /var/lib/redis/first && umount $volume")
	h.until(1, `touch /var/lib/redis/rest && systemctl is-active redis-server && supctl status | tr -s ' \n' ' ' | grep 'redis has files that'`)
	const metrics = `perl -MIO::Socket::UNIX -e '$s = IO::Socket::UNIX->new("/run/supd/supd.sock"); print $s "GET /metrics HTTP/1.0\r\n\r\n"; print <$s>'`
	h.must(1, metrics+" | grep -x 'supd_host_trouble 1'")
	h.must(1, "! mountpoint /var/lib/redis && "+mountVolume+" && mountpoint /var/lib/redis")
	h.until(1, metrics+" | grep -x 'supd_host_trouble 0'")
	h.must(1, "! test -e /var/lib/redis/rest && ls /var/lib/redis.supd-*/rest && systemctl stop redis-server")

	// A mount over supd's own also propagates to the volume's directory.
	h.must(1, "mount --bind redis.backup /var/lib/redis && ! systemctl start redis-server && systemctl stop redis-server && ! "+mountVolume)
	h.must(1, "umount /var/lib/redis && "+mountVolume+" && systemctl start redis-server")

	h.typed("reference/units.md", "Import and undo", 1, 1, 1, 1)
	h.must(1, `test "$(sh database.sh redis serves)" = before-backup`)
}

// TestLabUnitsOutlastMaintenance signals, edits and drains an imported unit.
func TestLabUnitsOutlastMaintenance(t *testing.T) {
	waittest.Long(t)
	h := &manualHosts{t: t, lab: newTakeoverLab(t)}
	h.doInLab("new", "1", "installed")
	h.must(1, "supd init && sh ledger.sh")
	edit := func(line string) {
		h.must(1, "sed -i '/^User/a "+line+"' /etc/systemd/system/ledger.service && systemctl daemon-reload")
	}
	edit("EnvironmentFile=-/run/once")
	edit("Restart=on-abnormal")
	edit("StartLimitInterval=0")
	edit(`ExecStartPost=+sh -c "id -un >/root/post"`)
	h.must(1, "supctl convert -f /etc/systemd/system/ledger.service --volume /srv/ledger -o hcl >ledger.hcl")

	// Without a probe, a server that is about to exit is ready for a moment.
	const probe = `readiness {\n exec = ["sh", "-c", "! test -e /srv/out/unready && pgrep -u daemon -x sleep"]\n period = "200ms"\n failure_threshold = 50\n }\n`
	h.must(1, "printf '"+probe+"' | sed -i '/^  process /r /dev/stdin' ledger.hcl && "+importLedger)

	// A privileged command stays with systemd, and a restart reports an edit that has no effect.
	edit("ExitType=cgroup")
	h.must(1, "rm post && systemctl restart ledger && grep -x root post")
	h.until(1, "journalctl -u ledger | grep 'has changed since its import (ExitType)'")
	h.until(1, "supctl status >status && grep ExitType status")
	h.must(1, "pid=$(pgrep -ox ledger) && supd import --unit ledger --member ledger-0 && kill -0 $pid")
	h.until(1, "supctl status >status && ! grep ExitType status")

	// supd's restart does not start another service that an application wants.
	h.write(1, "/etc/systemd/system/other.service", "[Service]\nExecStart=tail -f /dev/null\n")
	h.must(1, "systemctl daemon-reload && systemd-run --unit web -p Wants=other.service -p After=ledger.service tail -f /dev/null")
	h.must(1, "systemctl stop other && supctl restart ledger --wait && systemctl is-active web && ! systemctl is-active other && systemctl stop web")

	// The status reports a drop-in that takes the unit away from supd.
	const override = "/etc/systemd/system/ledger.service.d/zz-override.conf"
	h.must(1, `printf '[Service]\nExecStart=\nExecStart=/bin/true\n' >`+override+" && systemctl daemon-reload")
	h.until(1, "supctl status >status; grep 'sorts after' status")
	h.must(1, "rm "+override+" && systemctl daemon-reload")
	h.until(1, "supctl status >status; ! grep 'sorts after' status")

	// It also reports a unit whose supd has moved, and a repeated import corrects the path.
	h.must(1, "sed -i s,/usr/local/bin/supd,/opt/gone/supd, /etc/systemd/system/ledger.service.d/*supd*.conf && systemctl daemon-reload")
	h.until(1, "supctl status >status; grep /opt/gone/supd status")
	h.must(1, "supd import --unit ledger --member ledger-0")
	h.until(1, "supctl status >status; ! grep /opt/gone/supd status")

	// A flag for one start is no outdated secret. It does not return after a crash. That restart needs no daemon, and stays in its epoch.
	const environment = "/proc/$(pgrep -ox ledger)/environ"
	h.must(1, "echo BOOTSTRAP=1 >/run/once && systemctl restart ledger && rm /run/once && grep BOOTSTRAP "+environment)
	h.must(1, "echo ADDED=1 >>/etc/default/ledger")
	h.until(1, "supctl status >status; grep /etc/default/ledger status")
	h.must(1, "! grep /run/once status && sed -i /ADDED/d /etc/default/ledger")
	const epoch = "supctl get member ledger-0 -o 'jsonpath={.spec.epoch}'"
	h.must(1, epoch+" >epoch && systemctl stop supd && kill -9 $(pgrep -ox ledger)")
	h.until(1, "cat "+environment+" >environment && grep OWNER environment && ! grep BOOTSTRAP environment && systemctl is-active ledger")
	h.must(1, "systemctl start supd && supctl wait sts/ledger --for=healthy && "+epoch+" | cmp - epoch")

	// A restart by supd that overlaps an operator's still ends with a start.
	h.must(1, "rm -f /srv/out/stopping && touch /srv/out/slow && pgrep -ox ledger >before && systemctl restart --no-block ledger")
	h.until(1, "test -e /srv/out/stopping")
	h.must(1, "supctl restart ledger-0")
	h.until(1, "grep Owed /var/lib/supd/units/*.agenda")
	h.must(1, "rm /srv/out/slow /srv/out/stopping")
	h.until(1, "systemctl is-active ledger && pgrep -ox ledger >after && ! cmp before after && supctl wait sts/ledger --for=healthy --timeout 5s")

	// A stop outlasts the signals of systemctl kill, which reach a server that has refused to exit.
	const waiter = "pgrep -f '^[^ ]*supd-keeper halt'"
	h.must(1, "rm -f /srv/out/signals && touch /srv/out/slow killed && systemctl stop --no-block ledger")
	const waitsAgain = "test -e /srv/out/stopping && pid=$(" + waiter + ") && ! grep -x $pid killed && systemctl is-active ledger | grep deactivating"
	for range 2 {
		h.until(1, waitsAgain)
		h.must(1, waiter+" >killed && systemctl kill ledger")
	}
	h.until(1, waitsAgain+" && test $(wc -l </srv/out/signals) -gt 1")
	h.must(1, "rm /srv/out/slow && systemctl stop ledger && ! pgrep -x ledger")
	h.must(1, "supd import --unit ledger --member ledger-0 && systemctl is-active ledger | grep -x inactive")
	h.until(1, "supctl status | grep 'is down, because its unit has stopped or failed'")
	h.failsWith(1, "supctl start ledger-0", "cannot become ready")
	h.failsWith(1, "supctl start ledger", "cannot become ready")

	// After a failed start, nothing starts the server during its repair, not even a rollout or a drain.
	const dependent = `printf '[Unit]\nRequires=ledger.service\nAfter=ledger.service\n[Service]\n%s\n' `
	h.must(1, dependent+"'ExecStart=sleep infinity' >/etc/systemd/system/app.service")
	h.must(1, dependent+"'Type=oneshot\nExecStart=touch /root/job-ran' >/etc/systemd/system/job.service")
	h.failsWith(1, "touch /srv/out/broken && systemctl start ledger app job", "failed")
	h.must(1, "systemctl is-failed ledger && rm /srv/out/broken")
	h.until(1, `supctl status | tr -s ' \n' ' ' | grep 'waits for its systemd unit.*systemctl start ledger'`)
	h.must(1, "supctl node drain h1 --wait && supctl node uncordon h1")
	h.until(1, "supctl get members | grep UnitStopped")
	h.must(1, "! pgrep -x ledger && systemctl start ledger")

	// A user who names a failed member starts its unit.
	h.failsWith(1, "touch /srv/out/broken && systemctl restart ledger", "failed")
	h.until(1, "supctl get members | grep UnitFailed")
	h.must(1, "rm /srv/out/broken && supctl restart ledger-0 --wait")
	h.until(1, "systemctl is-active ledger")

	// After a start has timed out, the application follows the server, but a job that has failed does not.
	h.failsWith(1, "! systemctl is-active app && systemctl stop ledger supd && systemctl start ledger app job", "failed")
	h.must(1, "systemctl start supd")
	h.until(1, "systemctl is-active app")
	h.must(1, "systemctl stop app && ! test -e job-ran")

	// An operator's restart that interrupts supd's start still brings back the application that supd has stopped.
	h.must(1, "systemctl start app && touch /srv/out/unready && supctl restart ledger-0")
	h.until(1, "grep Tried /var/lib/supd/units/*.agenda && systemctl is-active ledger | grep -x activating && pgrep -ox ledger >before")
	h.must(1, "! systemctl is-active app && systemctl restart --no-block ledger")
	h.until(1, "pgrep -ox ledger >after && ! cmp before after")
	h.must(1, "rm /srv/out/unready")
	h.until(1, "systemctl is-active app")
	h.must(1, "systemctl stop app")

	// Scripts for 0.7.0 stop both the unit and the set.
	h.until(1, "systemctl stop ledger && supctl get members | grep UnitStopped")
	h.until(1, "supctl stop ledger --wait")
	h.must(1, "systemctl start ledger && supctl start ledger --wait")

	// A repeated start fails while the cause remains, and then succeeds with the corrected environment file.
	h.failsWith(1, "echo TYPO=1 >/run/once && systemctl restart ledger", "failed")
	h.failsWith(1, "systemctl start ledger", "failed")
	h.must(1, "echo TYPO= >/run/once && systemctl start ledger && pgrep -x ledger")

	// A stop reaches the server although systemd has forgotten the unit's commands.
	h.must(1, "mv /etc/systemd/system/ledger.service . && systemctl daemon-reload && systemctl stop ledger && ! pgrep -x ledger")
	h.must(1, "mv ledger.service /usr/lib/systemd/system && systemctl reenable ledger && systemctl start ledger")
	h.must(1, "systemctl mask --now ledger && ! pgrep -x ledger && systemctl unmask ledger")

	// A start also follows the shutdown of a masked unit, whose ExecStopPost newer versions of systemd skip.
	h.must(1, "systemctl start ledger && systemctl mask ledger && kill $(pgrep -ox ledger)")
	h.until(1, "supctl get members | grep -e UnitStopped -e UnitFailed")
	h.must(1, "systemctl unmask ledger && systemctl start ledger && pgrep -x ledger")

	// The server's own shutdown stops a unit that is bound to it, and outdates an earlier copy of its volume.
	h.must(1, "systemd-run -u bound -p BindsTo=ledger.service -p After=ledger.service sleep infinity")
	const volume = "volume=$(echo /var/lib/supd/volumes/default/data-ledger-0.*) && "
	h.must(1, volume+"cp -a $volume/a-mark mark.running && kill $(pgrep -ox ledger)")
	h.until(1, "systemctl is-active ledger bound | grep -cx inactive | grep 2")
	h.must(1, volume+"mv $volume/a-mark mark.stopped && cp -a mark.running $volume/a-mark && systemctl start --no-block ledger")
	h.until(1, "supctl get members | grep VolumeOutdated")
	h.must(1, volume+"! pgrep -x ledger && cp -a mark.stopped/. $volume/z-mark && rm -r $volume/a-mark && mv mark.stopped $volume/a-mark && systemctl restart ledger")

	// The member starts while the old path still shows a replaced directory, and keeps its volume when that is deleted.
	h.must(1, volume+"systemctl stop ledger && mv $volume replaced && cp -a replaced $volume && systemctl start ledger && rm -r replaced")
	h.must(1, "test -s /proc/$(pgrep -ox ledger)/root/srv/ledger/starts && systemctl start supd-paths-ledger")

	// After a downgrade, the unit does nothing, and the units that require it still start.
	const programs = "for program in /usr/local/bin/supd /usr/local/bin/supd-keeper; do "
	h.must(1, programs+"mount --bind /usr/bin/false $program; done; systemctl restart ledger")
	h.must(1, "systemd-run --wait -p Requires=ledger.service -p After=ledger.service true && ! systemctl --failed | grep ledger")
	h.must(1, programs+"umount $program; done; systemctl start ledger && pgrep -x ledger")

	// The unit follows the members' own unit.
	h.must(1, "systemctl start app && systemctl stop supd-members && ! pgrep -x ledger")
	h.must(1, "systemctl is-active ledger app | grep -cx inactive | grep 2 && systemctl start supd")
	h.until(1, "systemctl is-active app && pgrep -x ledger")
	h.must(1, "systemctl stop app")

	followDefinition(h)

	// A drained host finishes a package's restart and a boot. An application that has failed without its server returns with it.
	h.must(1, dependent+"'Restart=on-failure\nExecStartPre=pgrep -x ledger\nExecStart=sleep infinity' >/etc/systemd/system/app.service")
	for _, name := range []string{"loose", "stopped"} {
		h.must(1, "sed s/^Requires/Wants/ /etc/systemd/system/app.service >/etc/systemd/system/"+name+".service")
	}
	h.must(1, "systemctl add-wants multi-user.target app loose && systemctl start app loose stopped")
	h.must(1, "systemctl restart ledger && supctl wait sts/ledger --for=healthy && supctl node drain h1 --wait && timeout 30 deb-systemd-invoke restart ledger.service")
	h.must(1, "systemctl is-active stopped && systemctl stop stopped")
	h.doInLab("off", "1")
	h.doInLab("boot", "1")
	h.until(1, "systemctl is-active multi-user.target && systemctl is-failed app && systemctl is-failed loose && journalctl -u ledger | grep 'is drained'")
	h.must(1, "systemctl restart ledger && ! systemctl is-active ledger && ! pgrep -x ledger && supctl node uncordon h1")
	h.ledgerRunsAs(1, "ledger-0")
	h.until(1, "systemctl is-active app && systemctl is-active loose")
	h.must(1, "! systemctl is-active stopped && systemctl stop loose")

	// A unit that an operator has disabled during a drain stays down, and an undo does not start it either.
	h.must(1, "supctl wait sts/ledger --for=healthy && supctl node drain h1 --wait && systemctl disable --now app ledger && supctl node uncordon h1")
	h.until(1, "supctl get members | grep UnitStopped")
	h.must(1, undoLedger+" | grep 'stays down' && ! systemctl is-active ledger && ! pgrep -x ledger")
}

// TestLabUnitsResumeBehindAFailedMigration has applications that require another service, which fails while the server is down.
// systemd leaves such an application inactive, as if an operator had stopped it.
func TestLabUnitsResumeBehindAFailedMigration(t *testing.T) {
	waittest.Long(t)
	h := &manualHosts{t: t, lab: newTakeoverLab(t)}
	h.doInLab("new", "1", "installed")
	h.must(1, "supd init && sh ledger.sh && "+importLedger)

	const (
		afterLedger = "Wants=ledger.service\nAfter=ledger.service\n"
		needsServer = "ExecStartPre=sh -c 'systemctl is-active ledger'\n"
		runs        = "ExecStart=sleep infinity\n"
	)
	behind := func(name string) string {
		return "Requires=" + name + ".service\nAfter=" + name + ".service\n" + afterLedger + "[Service]\n" + runs
	}
	for name, text := range map[string]string{
		"migrate": afterLedger + "[Service]\nType=oneshot\n" + needsServer + "ExecStart=true\n",
		"web":     behind("migrate"),
		"stopped": behind("migrate"),
		"api":     "StartLimitIntervalSec=1h\nStartLimitBurst=2\n" + afterLedger + "[Service]\nRestart=always\n" + needsServer + runs,
		"gateway": behind("api"),
	} {
		h.write(1, "/etc/systemd/system/"+name+".service", "[Unit]\n"+text+"[Install]\nWantedBy=multi-user.target\n")
	}
	h.must(1, "systemctl daemon-reload && systemctl enable --now web gateway && systemctl start stopped")

	const drain = "supctl wait sts/ledger --for=healthy && supctl node drain h1 --wait"
	expectReturn := func() {
		h.must(1, "systemctl is-active web | grep -x inactive && supctl node uncordon h1")
		h.until(1, "systemctl is-active web && systemctl is-active gateway")
		h.must(1, "! systemctl is-active stopped")
	}

	// A package restarts the application during a drain.
	h.must(1, drain+" && systemctl stop stopped && ! systemctl restart web")
	expectReturn()

	// The drained host boots. supd first sees a new application as a queued job, and its name has an escape sequence.
	const escaped = `'web\x2dshop.service'`
	h.must(1, drain+" && cd /etc/systemd/system && cp web.service "+escaped+" && systemctl enable "+escaped)
	h.doInLab("off", "1")
	h.doInLab("boot", "1")
	h.until(1, "systemctl is-active multi-user.target && systemctl is-failed api && supctl get nodes | grep -w Ready")
	expectReturn()
	h.until(1, "systemctl is-active "+escaped)
}

// TestLabUnitsAreImportedBesideCrashingApplications has applications that exit as soon as the server is unavailable.
// Their restarts cancel the import's stop of the unit, and then reach the start limit.
func TestLabUnitsAreImportedBesideCrashingApplications(t *testing.T) {
	waittest.Long(t)
	t.Setenv("LAB_RELEASE", cmp.Or(os.Getenv("LAB_RELEASE"), "trixie")) // the undo's race has shown only with its systemd
	h := &manualHosts{t: t, lab: newTakeoverLab(t)}
	h.doInLab("new", "1", "installed")
	h.must(1, "supd init && sh ledger.sh")

	const client = "ExecStart=sh -c 'while pgrep -x ledger && ! ls /srv/out/stopping /srv/out/slow; do sleep 0.1; done >/dev/null 2>&1; exit 1'\n"
	for name, text := range map[string]string{
		"shop":   "Requires=ledger.service\nStartLimitBurst=3\n[Service]\nRestart=always\n" + client,
		"report": "Wants=ledger.service\n[Service]\n" + client,
		"steady": "Requires=ledger.service\n[Service]\nExecStart=sleep infinity\n",
	} {
		h.write(1, "/etc/systemd/system/"+name+".service", "[Unit]\nAfter=ledger.service\n"+text)
	}
	const steadyPID = "systemctl show -P MainPID steady"
	h.must(1, "systemctl daemon-reload && systemctl start shop report steady && "+steadyPID+" >before")

	h.must(1, "touch /srv/out/slow && systemd-run --unit import --working-directory=/root -p Type=oneshot -r --no-block "+importLedger)
	h.until(1, "test $(systemctl show -P NRestarts shop) != 0 && systemctl is-failed report")
	h.must(1, "rm /srv/out/slow")
	h.until(1, "! systemctl is-active import | grep activating")
	h.must(1, "journalctl -u import -o cat && systemctl is-active import")
	h.until(1, "systemctl is-active shop && systemctl is-active report")
	h.must(1, steadyPID+" | cmp - before")

	// Without After, an application starts the unit again right after the undo has stopped it.
	h.must(1, "systemctl stop shop && systemd-run --unit eager -p Wants=ledger.service -p Restart=always -p RestartSec=0 -p StartLimitIntervalSec=0 false")
	h.must(1, undoLedger+" && systemctl stop eager")
	h.ledgerRunsAs(1, "systemd")
}

// TestLabUnitsStayDownWithADisabledParent has a unit that a generator links to its parent, as Debian's postgresql@.service is.
// systemctl disable cannot remove that link, so an operator disables the parent.
func TestLabUnitsStayDownWithADisabledParent(t *testing.T) {
	waittest.Long(t)
	h := &manualHosts{t: t, lab: newTakeoverLab(t)}
	h.doInLab("new", "1", "installed")
	h.must(1, "supd init && sh ledger.sh && systemctl disable ledger")
	h.write(1, "/etc/systemd/system/parent.service", "[Service]\nRemainAfterExit=yes\nExecStart=true\n[Install]\nWantedBy=multi-user.target\n")
	h.must(1, "systemctl add-wants --runtime parent.service ledger && systemctl enable --now parent && "+importLedger)

	const drain = "supctl wait sts/ledger --for=healthy && supctl node drain h1 --wait"
	h.must(1, "systemctl is-enabled ledger | grep -x enabled-runtime && "+drain+" && supctl node uncordon h1")
	h.until(1, "systemctl is-active ledger")

	// A job that wants the unit, such as a backup, does not start it at boot.
	h.must(1, "systemd-run --unit backup --on-active=1d -p Wants=ledger.service true")
	h.must(1, drain+" && systemctl disable --now parent ledger && supctl node uncordon h1")
	h.until(1, "supctl get members | grep UnitStopped || systemctl is-active ledger")
	h.must(1, "! pgrep -x ledger && systemctl stop backup.timer")

	// A unit that was started manually returns, although systemd unloads the application that has required it.
	h.write(1, "/etc/systemd/system/app.service", "[Unit]\nRequires=ledger.service\nAfter=ledger.service\n[Service]\nExecStart=sleep infinity\n")
	h.must(1, "systemctl daemon-reload && systemctl start app && "+drain+" && supctl node uncordon h1")
	h.until(1, "systemctl is-active ledger && systemctl is-active app")
}

// TestLabUnitsReachTheirStartLimit crashes a server on a host whose slow commands let the restarts escape systemd's own count.
func TestLabUnitsReachTheirStartLimit(t *testing.T) {
	waittest.Long(t)
	h := &manualHosts{t: t, lab: newTakeoverLab(t)}
	h.doInLab("new", "1", "installed")
	h.must(1, "supd init && sh ledger.sh && "+importLedger)
	configure := func(file, text string) {
		h.must(1, "printf '"+text+"' >/etc/systemd/system/ledger.service.d/"+file+" && systemctl daemon-reload")
	}
	configure("restart.conf", `[Service]\nRestart=always\n`)
	configure("zzz-slow-host.conf", `[Service]\nExecStopPost=sh -c "echo >>/srv/out/runs; sleep 2"\n`)

	h.must(1, "touch /srv/out/broken && kill -9 $(pgrep -ox ledger)")
	h.until(1, "journalctl -u ledger | grep 'exited 5 times in a row' && systemctl is-failed ledger")
	h.must(1, "rm /srv/out/broken && ! pgrep -x ledger && systemctl start ledger")

	// An operator's later change applies without any command of supd.
	configure("no-limit.conf", `[Unit]\nStartLimitIntervalSec=0\n`)
	h.must(1, ": >/srv/out/runs && touch /srv/out/broken && kill -9 $(pgrep -ox ledger)")
	h.until(1, "test $(wc -l </srv/out/runs) -ge 8")
	h.must(1, "rm /srv/out/broken")
	h.until(1, "systemctl is-active ledger && pgrep -x ledger")
}

// followDefinition expects a probe and a changed restart policy to restart a server whose unit would not.
func followDefinition(h *manualHosts) {
	const liveness = `liveness {\n exec = ["test", "!", "-e", "/srv/out/sick"]\n period = "200ms"\n failure_threshold = 1\n }\n`
	h.must(1, "sed -i /^Restart=/d /usr/lib/systemd/system/ledger.service && systemctl daemon-reload")
	h.must(1, "printf '"+liveness+"' | sed '/^  process /r /dev/stdin' ledger.hcl >probed.hcl && supctl apply -f probed.hcl --wait")
	const hasRestarted = `systemctl is-active ledger && pgrep -ox ledger && ! pgrep -x ledger | grep -xf pid`
	h.must(1, "pgrep -ox ledger >pid && touch /srv/out/sick")
	h.until(1, "! kill -0 $(cat pid) && rm /srv/out/sick")
	h.until(1, hasRestarted)

	const policy = `restart {\n backoff { first = "200ms" }\n }\n`
	h.must(1, "printf '"+policy+"' | sed '/^  process /r /dev/stdin' ledger.hcl >policy.hcl && supctl apply -f policy.hcl --wait")
	h.until(1, "grep hasOwnPolicy /var/lib/supd/units/*.agenda")
	for range 3 {
		h.must(1, "pgrep -ox ledger >pid && kill -9 $(cat pid)")
		h.until(1, hasRestarted)
	}

	h.must(1, "supctl apply -f ledger.hcl --wait")
	h.until(1, "! grep hasOwnPolicy /var/lib/supd/units/*.agenda")
	h.must(1, "kill -9 $(pgrep -ox ledger)")
	h.until(1, "systemctl is-failed ledger")
	h.must(1, "! pgrep -x ledger && systemctl start ledger")

	// A definition that only repeats an edit of the unit leaves the restarts to systemd.
	h.must(1, `sed -i -e /^ExitType/d -e '/^User/a RestartSec=7' /usr/lib/systemd/system/ledger.service && systemctl daemon-reload`)
	h.must(1, "systemctl cat ledger | supctl convert -f - --volume /srv/ledger -o hcl >edited.hcl && supctl apply -f edited.hcl --wait")
	h.until(1, "grep 7s /var/lib/supd/units/*.agenda")
	h.must(1, "! grep hasOwnPolicy /var/lib/supd/units/*.agenda")
}
