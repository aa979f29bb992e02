package sim

import (
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/test/waittest"
)

// archiveSeeds is the number of walks with archives.
const archiveSeeds = 30

// worldWithArchives returns a world with archives. In every other one, the faults are rare enough for snapshots to be restored.
func worldWithArchives(seed uint64, m Machine) *World {
	w := NewWorld(seed, m)
	w.EnableArchives()
	if seed%2 == 0 {
		w.enableCopies()
		w.faultRate, w.commandRate = 0.1, 0.05
	}
	return w
}

func TestWalkWithArchives(t *testing.T) {
	t.Parallel()
	restores := 0
	for seed := range uint64(archiveSeeds) {
		w := worldWithArchives(seed+1, Real())
		if v := w.Walk(walkSteps); v != nil {
			t.Fatalf("seed %d: %v", seed+1, v)
		}
		restores += w.check.accepted["SwitchVolumes with an archive"]
		if restores > 0 && int(seed+1) >= waittest.Rounds(2, archiveSeeds) {
			break
		}
	}
	if restores == 0 {
		t.Errorf("none of %d walks restored a snapshot of a set with an archive", archiveSeeds)
	}
}

func TestPlantedFaultsOfArchivesAreFound(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	for name, plant := range map[string]func(was, is *state.Set, cmd state.Command){
		"a restored snapshot continues the lineage": func(was, is *state.Set, cmd state.Command) {
			if _, restores := cmd.(*state.SwitchVolumes); restores {
				is.Archive = was.Archive
			}
		},
		"a new lineage inherits the runs of the old one": func(was, is *state.Set, cmd state.Command) {
			if _, reports := cmd.(*state.Report); reports {
				is.Backups = was.Backups
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := Real()
			m.Apply = atNewLineage(plant)
			for seed := range uint64(archiveSeeds) {
				if v := worldWithArchives(seed+1, m).Walk(walkSteps); v != nil {
					if v.Property != "archive" {
						t.Errorf("seed %d: got %v, want a violation of the property archive", seed+1, v)
					}
					return
				}
			}
			t.Errorf("the checker did not find the planted bug in %d walks", archiveSeeds)
		})
	}
}

// atNewLineage returns an Apply that lets change modify each set whose lineage a command has replaced.
func atNewLineage(change func(was, is *state.Set, cmd state.Command)) func(*state.View, uint64, state.Entry) (*state.View, state.Result) {
	return func(v *state.View, i uint64, e state.Entry) (*state.View, state.Result) {
		next, res := v.Apply(i, e)
		for was := range v.Sets("") {
			is := next.Set(was.Meta.Namespace, was.Meta.Name)
			if is != nil && was.Archive != nil && is.Archive != nil && is.Archive.Lineage != was.Archive.Lineage {
				change(was, is, e.Cmd)
			}
		}
		return next, res
	}
}
