package storage

import (
	"context"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
	"supd/volumes"
)

func releasedVolume(uid string, deleting bool) *state.Volume {
	return &state.Volume{Namespace: "default", Set: "db", Template: "data", UID: uid, Node: "n1", Phase: spec.VolumeReleasing, Trashed: deleting, Emptying: deleting}
}

func TestDirectoryOfAnotherRecordIsLeftAlone(t *testing.T) {
	released, deleting := releasedVolume("1", false), releasedVolume("1", true)
	for name, c := range map[string]struct {
		volume, other *state.Volume
		refused       bool
	}{
		"trashing a bound volume":           {released, &state.Volume{Phase: spec.VolumeBound}, true},
		"trashing a retained volume":        {released, &state.Volume{Phase: spec.VolumeRetained}, true},
		"marking a bound volume":            {&state.Volume{Phase: spec.VolumeAbandoned}, &state.Volume{Phase: spec.VolumeBound}, true},
		"deleting a volume that may return": {deleting, released, true},
		"trashing when both are released":   {released, released, false},
		"deleting when both allow deletion": {deleting, deleting, false},
	} {
		if err := checkUnshared(c.volume, []*state.Volume{c.other}); (err != nil) != c.refused {
			t.Errorf("%s: got error %v, want a refusal: %t", name, err, c.refused)
		}
	}
}

// failingSearch is a keeper that cannot search for the users of directories.
type failingSearch struct {
	Keeper
	err error
}

func (k failingSearch) DirUsers(context.Context, []string) (map[string]keeper.DirUser, error) {
	return nil, k.err
}

func TestNothingIsDeletedWithoutASearchForUsers(t *testing.T) {
	pool, err := volumes.OpenPools(volumes.Options{Dir: t.TempDir(), ClusterID: func() string { return "c" }}, nil)
	if err != nil {
		t.Fatal(err)
	}
	check := func(keeperErr error, deleting bool) error {
		search := userSearch{opts: &Options{Pools: pool, Keeper: failingSearch{err: keeperErr}}, view: &state.View{}}
		return search.checkUnused(t.Context(), []*state.Volume{releasedVolume("1", deleting)})
	}

	if check(keeper.ErrDown, false) == nil || check(keeper.ErrDown, true) == nil {
		t.Error("a release continued while the keeper was down")
	}
	if err := check(keeper.ErrInvalid, false); err != nil {
		t.Errorf("an older keeper prevented the move to the trash: %v", err)
	}
	if err := check(keeper.ErrInvalid, true); err == nil || !strings.Contains(err.Error(), "supctl node upgrade-keeper n1") {
		t.Errorf("got %v for a deletion with an older keeper, want the advice to upgrade it", err)
	}
}
