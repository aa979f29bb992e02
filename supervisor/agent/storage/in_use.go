package storage

import (
	"context"
	"errors"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/failure"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// The node is the last line of defense. Whatever the log says, it does not mark, trash or delete a directory that
// another record needs, and it does not trash or delete one that a process uses.

// checkUnshared refuses the step that is due for vol if another record of the same directory does not agree with it.
func checkUnshared(vol *state.Volume, sharing []*state.Volume) error {
	for _, other := range sharing {
		agrees := true
		switch vol.DueEvent() {
		case state.VolumeMarked:
			agrees = other.GivenUp()
		case state.VolumeTrashed:
			agrees = other.InTrash()
		case state.VolumeEmptied:
			agrees = other.BeingDeleted()
		}

		if !agrees {
			return failure.Newf(spec.ReasonVolumeInUse,
				"the directory of volume %s is also the directory of volume %s, which is %s, so node %s leaves it unchanged",
				vol.Name(), other.Name(), other.Phase, vol.Node)
		}
	}
	return nil
}

const (
	// maxSearched bounds the directories of one search.
	maxSearched = 1000
	// searchValidity is how long the result of a search is used.
	searchValidity = time.Second
	searchTimeout  = time.Minute
)

// userSearch finds the processes that use released volumes. A search reads all of /proc, so the volumes of one pass
// share it.
type userSearch struct {
	opts *Options
	view *state.View

	dirs  map[string]string // the directories of the last search, by the UID of their volumes
	users map[string]keeper.DirUser
	err   error
	at    time.Time
}

// checkUnused refuses to trash or delete the first of the volumes while a process uses it. The others are those that
// the pass checks next.
func (s *userSearch) checkUnused(ctx context.Context, volumes []*state.Volume) error {
	vol := volumes[0]
	if s.dirAtRisk(vol) == "" {
		return nil
	}
	if s.dirs[vol.UID] == "" || time.Since(s.at) > searchValidity {
		s.search(ctx, volumes[:min(len(volumes), maxSearched)])
	}

	dir := s.dirs[vol.UID]
	user, used := s.users[dir]
	keeperTooOld := errors.Is(s.err, keeper.ErrInvalid)
	switch {
	case keeperTooOld && !vol.BeingDeleted():
		return nil // the volume's locks are still checked, and the move to the trash can be undone
	case keeperTooOld:
		return failure.Newf(spec.ReasonKeeperRefused,
			"the keeper on node %s is too old to check that no process uses %s, so the directory stays in the trash. "+
				"To upgrade the keeper without restarting members, run: supctl node upgrade-keeper %[1]s", vol.Node, dir)
	case used:
		return failure.Newf(spec.ReasonVolumeInUse,
			"%s is in use: process %q (PID %d) %s. %s", dir, user.Command, user.PID, spec.Plain(user.Use), adviceInUse(vol))
	}
	return s.err
}

func adviceInUse(vol *state.Volume) string {
	if vol.BeingDeleted() {
		return "The directory is deleted as soon as it is unused, so copy any data that you need first"
	}
	return "The release continues as soon as it is unused. To keep the data, run: supctl volume undo-release " + vol.Name()
}

func (s *userSearch) search(ctx context.Context, volumes []*state.Volume) {
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()

	var dirs []string
	s.dirs = map[string]string{}
	for _, vol := range volumes {
		if dir := s.dirAtRisk(vol); dir != "" {
			s.dirs[vol.UID] = dir
			dirs = append(dirs, dir)
		}
	}

	s.users, s.err = s.opts.Keeper.DirUsers(ctx, dirs)
	s.at = time.Now()
}

// dirAtRisk returns the directory that the volume's next step trashes or deletes, or "". The step itself refuses a
// volume that has no valid path.
func (s *userSearch) dirAtRisk(vol *state.Volume) string {
	claim := ClaimOf(&s.view.Cluster, vol)
	switch vol.DueEvent() {
	case state.VolumeTrashed:
		if dir, err := s.opts.Pools.Where(claim); err == nil {
			return dir.VolumeDir
		}
	case state.VolumeEmptied:
		if dir, err := s.opts.Pools.For(claim).TrashPath(claim); err == nil {
			return dir
		}
	}
	return ""
}
