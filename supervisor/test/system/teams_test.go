package system

// hostsRefuseTeams continues from the commands of access.md, and checks the restrictions that only a host can enforce.
func hostsRefuseTeams(h *manualHosts) {
	t := h.t
	const team = "supctl --addr https://10.77.0.1:7950 --token-file data.token -n data "
	h.must(2, "mkdir -p /srv/data /etc/supd/secrets/data/db && umask 077 && echo ours >/etc/supd/secrets/data/db/key && "+
		"echo theirs >/srv/other && ln -s ../other /srv/data/link")
	for name, field := range map[string]string{
		"secret": `env = [{ name = "KEY", from_file = "/etc/supd/secrets/data/db/key" }]`,
		"link":   `env = [{ name = "KEY", from_file = "/srv/data/link" }]`,
		"point":  `file { path = "/etc/${member.name}" }`,
	} {
		h.write(1, name+".hcl", "statefulset \""+name+"\" {\nprocess \"main\" {\ncommand = [\"sleep\", \"infinity\"]\n"+field+"\n}\n}\n")
		h.must(1, team+"apply -f "+name+".hcl")
	}
	h.until(1, team+"exec secret-0 -- printenv KEY | grep -x ours")
	h.until(1, "supctl -n data get member link-0 -o wide | grep 'resolves to /srv/other'")
	h.until(1, "supctl -n data get member point-0 -o wide | grep 'mount point /etc/point-0'")
	h.must(2, "test ! -e /etc/point-0")
	if out, err := h.run(1, team+"exec secret-0 -- supctl auth whoami"); err == nil {
		t.Errorf("a team's member has a role on its node's socket: %s", out)
	}
	h.must(1, team+"exec secret-0 -- sh -c 'test ! -e /etc/supd/secrets/data && ! pgrep -x systemd'")

	// Rules that are added to a namespace later leave its member and the member's probe running.
	h.write(1, "early.hcl", "statefulset \"early\" {\nmin_ready = \"0s\"\nprocess \"main\" {\nuser = \"backup\"\ncommand = [\"sleep\", \"infinity\"]\nreadiness {\nperiod = \"1s\"\nexec = [\"true\"]\n}\n}\n}\n")
	h.write(1, "late.hcl", `namespace "late" { users = ["backup"] }`)
	const pid = "supctl -n late get member early-0 -o 'jsonpath={.status.processes[0].pid}'"
	h.must(1, "supctl -n late apply -f early.hcl --wait")
	before := h.must(1, pid)
	h.must(1, `supctl apply -f late.hcl && sed 's/"true"/"pgrep", "-fx", "sleep infinity"/' early.hcl >probe.hcl && supctl -n late apply -f probe.hcl --wait --timeout 1m`)
	if after := h.must(1, pid); after != before {
		t.Errorf("the member's pid changed from %s to %s after the rules were added", before, after)
	}
}
