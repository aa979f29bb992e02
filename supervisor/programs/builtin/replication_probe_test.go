package builtin_test

import (
	"slices"
	"strings"
	"testing"

	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
)

func TestOnlyTheBuiltInProbeCountsAsTheReplicationProbe(t *testing.T) {
	t.Parallel()
	for _, image := range []string{"postgres", "mariadb", "redis"} {
		main := resolve(t, image, builtin.For(image).Spec(), &spec.FailoverSpec{}).Processes[0]
		if !builtin.IsReplicationProbe(main.Readiness) {
			t.Errorf("%s: the readiness probe %v is not recognized, so its output would be hidden", image, main.Readiness.Exec)
		}
	}
	if builtin.IsReplicationProbe(&spec.Probe{Exec: []string{"env"}}) {
		t.Error("a user's probe is recognized, so its output would be shown")
	}
}

func TestOnlyUneditedScriptsLetTheAgentAskTheManager(t *testing.T) {
	t.Parallel()
	for _, image := range []string{"postgres", "mariadb", "redis"} {
		current := resolve(t, image, builtin.For(image).Spec(), &spec.FailoverSpec{})
		for form, template := range map[string]spec.Template{"current": current, "stored": builtin.ForNewRevision(current)} {
			for edited, want := range map[string]bool{"nothing": true, "program-started": true, "program-replication": false, "replication.sh": false} {
				main := template.Processes[0]
				main.Files = slices.Clone(main.Files)
				for i, file := range main.Files {
					if strings.HasSuffix(file.Path, "/"+edited) {
						main.Files[i].Content += "# edited\n"
					}
				}
				if got := builtin.ManagedRunDir(main); (got != "") != want {
					t.Errorf("%s, %s scripts, %s edited: got the directory %q, want one: %t", image, form, edited, got, want)
				}
			}
		}

		commands := current.Replication()
		if promote, rejoin := builtin.ManagedCommand(commands.Promote), builtin.ManagedCommand(commands.Rejoin); promote != "promote" || rejoin != "" {
			t.Errorf("%s: got the commands %q and %q, want only promote, because rejoin runs without a manager", image, promote, rejoin)
		}
	}
}
