package storage

import (
	"maps"
	"path/filepath"
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/agent/render"
	"supd/supervisor/sys/xslices"
	"supd/volumes"
)

// maxPaths bounds the paths of one volume. The oldest and the newest half are kept.
const maxPaths = 64

// pathEvidence is everything that is known about the paths of one volume.
type pathEvidence struct {
	volume       *state.Volume
	claim        volumes.Claim
	predecessors []*state.Volume
	recorded     []string // in the volume's container
	saved        []string // in the data of any of the member's volumes
	host         string
}

// paths returns all paths that must lead to the volume, starting with the one at which the member sees it.
func (e pathEvidence) paths() []string {
	var former []string
	for _, vol := range e.predecessors {
		former = append(former, vol.PathInMember(), vol.Path)
	}

	// A new volume takes the path of the abandoned one that it replaces.
	candidates := slices.Concat([]string{e.volume.MemberPath}, e.recorded, []string{e.volume.Path}, former, []string{e.host}, e.saved)

	// The paths come from other nodes and from the member's data, so none is trusted to be a safe mount point.
	var paths []string
	for _, path := range candidates {
		if e.claim.MayHavePath(path) {
			paths = xslices.AppendNew(paths, path)
		}
	}
	if len(paths) > maxPaths {
		paths = slices.Delete(paths, maxPaths/2, len(paths)-maxPaths/2)
	}
	return xslices.AppendNew(paths, e.host)
}

// mayHaveUnrecordedPaths reports whether the volume was copied or adopted, and has not been searched for saved paths.
func (e pathEvidence) mayHaveUnrecordedPaths() bool {
	return (e.volume.Revived || e.volume.From != "") && !slices.Contains(e.recorded, e.host)
}

// gatherPaths returns the evidence for each of the member's volumes.
func (mb *Member) gatherPaths(dirs map[string]volumes.Dir) ([]pathEvidence, error) {
	view := mb.opts.Views.View()
	var all []pathEvidence
	var namespaceDirs []string
	for _, vol := range mb.part.Volumes {
		claim := claimMade(mb.part, vol.Template)
		recorded, err := mb.opts.Pools.For(claim).Paths(claim)
		if err != nil {
			return nil, err
		}

		e := pathEvidence{volume: vol, claim: claim, predecessors: view.Predecessors(vol), recorded: recorded, host: dirs[vol.Template].Data}
		all = append(all, e)
		for _, path := range e.paths() {
			namespaceDirs = xslices.AppendNew(namespaceDirs, filepath.Join(path, "../.."))
		}
	}

	// One volume can hold the path of another, as with a link to a write-ahead log.
	var saved []string
	for _, e := range xslices.Filter(all, pathEvidence.mayHaveUnrecordedPaths) {
		found, err := mb.opts.Pools.For(e.claim).SavedPaths(e.claim, namespaceDirs)
		if err != nil {
			return nil, err
		}
		saved = append(saved, found...)
	}
	for i := range all {
		all[i].saved = saved
	}
	return all, nil
}

// choosePaths decides where the member sees its volumes, and records that in their containers and in the log. It returns
// nil if the host's paths are the only ones.
func (mb *Member) choosePaths(dirs map[string]volumes.Dir) (render.VolumePaths, error) {
	evidence, err := mb.gatherPaths(dirs)
	if err != nil {
		return nil, err
	}
	mayMount := mb.renderer.Privileged && mb.opts.Lease.KeeperMayMount()

	chosen, needsMounts := render.VolumePaths{}, false
	for _, e := range evidence {
		paths := e.paths()
		if !mayMount { // the former paths stay recorded, in case the member moves to a node that can mount
			paths = append([]string{e.host}, slices.DeleteFunc(paths, func(path string) bool { return path == e.host })...)
		}

		worthRecording := len(paths) > 1 || e.mayHaveUnrecordedPaths()
		if worthRecording && !slices.Equal(paths, e.recorded) {
			if err := mb.opts.Pools.For(e.claim).NotePaths(e.claim, paths); err != nil {
				return nil, err
			}
		}
		if len(paths) > 1 {
			needsMounts = true
			mb.reportPath(e, paths[0])
		}
		chosen[e.volume.Template] = paths
	}

	if !needsMounts || !mayMount {
		return nil, nil
	}
	return chosen, nil
}

func (mb *Member) reportPath(e pathEvidence, path string) {
	if mb.opts.Views.View().Supports(state.MemberPaths) {
		report := volumeReport(e.volume, state.VolumeMade, e.host, nil)
		report.MemberPath = path
		mb.opts.Reporter.Volume(report)
	}
}

// GivenPaths are the paths that an epoch of a member was started with.
type GivenPaths struct {
	Epoch uint64             `json:"epoch"`
	Paths render.VolumePaths `json:"paths"`
}

// providePaths chooses the paths for a start, and saves them for the hooks and restarts of its epoch.
func (mb *Member) providePaths(dirs map[string]volumes.Dir) (err error) {
	if mb.renderer.Paths, err = mb.choosePaths(dirs); err != nil || mb.renderer.Paths == nil {
		return err
	}
	return mb.Save(func(s *SavedState) { s.Paths = GivenPaths{Epoch: mb.step.Epoch, Paths: mb.renderer.Paths} })
}

// givenPaths returns the paths that an epoch was started with. If the saved state is lost, the result is nil. The host's
// paths then apply, which lead to the same data.
func (s *SavedState) givenPaths(epoch uint64, dirs map[string]volumes.Dir) render.VolumePaths {
	if len(dirs) == 0 || s.Paths.Epoch != epoch {
		return nil
	}
	maps.DeleteFunc(s.Paths.Paths, func(template string, paths []string) bool { return len(paths) == 0 || dirs[template].Data == "" })
	return s.Paths.Paths
}
