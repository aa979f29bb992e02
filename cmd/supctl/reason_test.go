package main

import (
	"bytes"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"supd/supervisor/test/servertest"
	"supd/supervisor/test/waittest"
)

// asks lists the commands that change nothing that the cluster records. They only read, work without a cluster, or act
// on one host's processes.
var asks = strings.Fields(`plan diff validate convert get describe explain logs events wait version completion-bash completion-fish completion-powershell
	completion-zsh help status top rollout-status rollout-history ps volume-list volume-describe volume-snapshots node-list cluster-status cluster-snapshot-save cluster-snapshot-inspect
	cluster-join-token-list auth-list auth-whoami ui exec cp node-upgrade-keeper cluster-init man images images-list secret-list schema auth-ca tls-ca archive-list webhook-test
	config-set-context config-use-context config-current-context config-get-contexts config-rename-context config-delete-context config-unset config-view`)

// changes has a call of every command that makes a change. The calls run in this order on servertest's story. Those
// that end in ! are refused there, because the story lacks what they need. Their own tests cover their success.
var changes = []string{
	"auth create ann --role viewer", "auth revoke ann", "cluster prometheus DIR", "cluster restrict", "cluster unrestrict",
	"stop web-1 --wait=false", "start web-1 --wait=false", "label sts web tier=front", "rollout restart sts/db", "edit web !",
	"cordon node-1", "drain node-1 --wait=false", "uncordon node-1",
	"apply -f FILE", "scale kv --replicas 3", "restart web", "rollout pause db", "rollout resume db", "rollout undo db --confirm db", "delete sts kv", "undelete kv",
	"volume release data-web-2", "volume undo-release data-web-2",
	"cluster address-pool 198.18.0.0/24", "node cordon node-1", "node uncordon node-1", "node drain node-2", "node label node-1 disk=fast",
	"secret create db --generate a", "secret update db --generate b", "secret delete db", "create secret generic db --from-literal a=b",
	"create secret docker-registry login --docker-server registry.example --docker-username a --docker-password b",
	"cluster images pull", "cluster images host", "images update web !", "images load FILE !", "images delete app:1 !",
	"cluster freeze", "cluster unfreeze", "cluster rotate-gossip-key",
	"backup db nightly !", "cluster transfer-leader node-2 !", "cluster join-token !", "cluster join-token revoke 0123456789ab !", "cluster leave node-3 !",
	"node confirm-move node-3 !", "node evict node-3 !", "cluster rotate-ca !", "cluster rotate-secret FILE !",
	"reload web !", "confirm-members nothing !", "move web-9 !", "rebuild web-9 !", "switchover db !", "failover db !", "upgrade-database db --to 17 !", "restore db --as copy !",
	"cluster snapshot restore FILE !", "node forget node-3 !", "node unforget node-3 !", "volume abandon data-web-2 !", "volume adopt data-web-2 !",
	"volume snapshot web --name before !", "volume restore web --snapshot before !",
}

// TestReasons checks that exactly the commands that make a change accept --reason, and that the event records the reason,
// the user and the origin of the request.
func TestReasons(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	var verbs []string
	var walk func(c *cobra.Command)
	walk = func(c *cobra.Command) {
		verb := strings.ReplaceAll(strings.TrimPrefix(c.CommandPath(), "supctl "), " ", "-")
		known := false
		for _, a := range asks {
			known = known || a == verb
		}
		switch takes := c.Annotations[writes] != ""; {
		case !c.HasParent(), c.HasSubCommands() && !takes && c.CommandPath() != "supctl cluster join-token":
		case takes == known:
			t.Errorf("%s: accepts --reason is %v and listed in asks is %v, want exactly one of them", c.CommandPath(), takes, known)
		case takes:
			verbs = append(verbs, strings.TrimPrefix(c.CommandPath(), "supctl "))
		}
		for _, sub := range c.Commands() {
			walk(sub)
		}
	}
	walk((&app{stdout: &bytes.Buffer{}, stderr: &bytes.Buffer{}}).root())
	for _, v := range verbs {
		used := false
		for _, c := range changes {
			used = used || strings.HasPrefix(c+" ", v+" ")
		}
		if !used {
			t.Errorf("supctl %s is missing from the list of changes", v)
		}
	}

	n := servertest.Story()
	addr := secure(t, n, "a", 0).root
	paths := strings.NewReplacer("FILE", write(t, "kv.yaml", kvDefinition), "DIR", t.TempDir())
	for _, c := range changes {
		line, needsMore := strings.CutSuffix(c, " !")
		why := "because of " + strings.ReplaceAll(line, " ", "-")
		args := append(strings.Fields(paths.Replace(line)), "--addr", addr, "--reason", why)
		if needsMore {
			args = append(args, "--request-timeout", "100ms")
		}
		before := n.View().Index
		r := call(t, t.Context(), n, "", args...)
		if needsMore {
			if strings.Contains(r.stderr, "--reason") {
				t.Errorf("supctl %s: %s", c, r.stderr)
			}
			continue
		}
		if r.status != exitOK {
			t.Errorf("supctl %s = %d, want 0: %s", c, r.status, r.stderr)
			continue
		}
		found := false
		for e := range n.View().Events() {
			found = found || (e.Index > before && strings.HasSuffix(e.Message, "("+why+")") && strings.Contains(e.Who, ":"))
		}
		if !found {
			t.Errorf("supctl %s: no event has the reason together with the user and the origin", c)
		}
	}
}
