package server

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/core/explain"
	"supd/supervisor/spec"
)

// maxFilesChecked bounds the paths that one plan asks each node about.
const maxFilesChecked = 500

// warnMissingFiles asks the nodes whether they have the secrets and programs of the planned sets. A limited account's
// programs are not checked, because the result would reveal files that the account may not see.
func (s *Server) warnMissingFiles(r *http.Request, puts []*put, after *state.View) {
	needed := map[*put][]explain.NeededFile{}
	var paths []string
	var first *put
	for _, p := range puts {
		set := after.Set(p.meta.Namespace, p.meta.Name)
		if p.plan == nil || set == nil || s.o.FileIsMissing == nil {
			continue
		}
		for _, f := range explain.NeededFiles(after, set) {
			if f.Program && len(callerOf(r).Namespaces) > 0 {
				continue
			}
			if first == nil {
				first = p
			}
			needed[p], paths = append(needed[p], f), append(paths, f.Paths...)
		}
	}
	if first == nil {
		return
	}
	slices.Sort(paths)
	if paths = slices.Compact(paths); len(paths) > maxFilesChecked {
		warn(first, "skipped checking that secrets and programs exist on the nodes, because the definitions refer to too many files")
		return
	}
	missing, unchecked := s.askMissingFiles(r.Context(), after, paths)
	for p, files := range needed {
		warn(p, explain.MissingFileWarnings(after, after.Set(p.meta.Namespace, p.meta.Name), files, missing)...)
	}
	if len(unchecked) > 0 {
		warn(first, "could not check that secrets and programs exist on these nodes, because they did not respond or their supd is too old: "+strings.Join(unchecked, ", "))
	}
}

// askMissingFiles queries all ready nodes concurrently. It returns the missing paths by node, and the nodes that failed.
func (s *Server) askMissingFiles(ctx context.Context, v *state.View, paths []string) (missing map[string][]string, unchecked []string) {
	ctx, cancel := context.WithTimeout(ctx, ownerTimeout)
	defer cancel()
	missing = map[string][]string{}
	var mu sync.Mutex // guards the results
	var wg sync.WaitGroup
	for n := range v.Nodes() {
		if n.State != spec.NodeReady {
			continue
		}
		wg.Go(func() {
			got, err := s.missingFilesOn(ctx, n.Name, paths)
			mu.Lock()
			defer mu.Unlock()
			if missing[n.Name] = got; err != nil {
				unchecked = append(unchecked, n.Name)
			}
		})
	}
	wg.Wait()
	slices.Sort(unchecked)
	return missing, unchecked
}

func (s *Server) missingFilesOn(ctx context.Context, node string, paths []string) ([]string, error) {
	if node == s.o.Node {
		return s.ownMissingFiles(paths), nil
	}
	c, err := s.nodeClient(node)
	if err != nil {
		return nil, err
	}
	return c.NodeMissingFiles(ctx, paths)
}

func (s *Server) ownMissingFiles(paths []string) []string {
	return slices.DeleteFunc(slices.Clone(paths), func(path string) bool { return s.o.FileIsMissing == nil || !s.o.FileIsMissing(path) })
}

// nodeMissingFiles responds with the given paths that do not exist on this node.
func (s *Server) nodeMissingFiles(w http.ResponseWriter, r *http.Request) error {
	var in client.Paths
	if err := decodeFromNode(r, &in); err != nil {
		return err
	}
	if len(in.Paths) > maxFilesChecked {
		return spec.Errorf(spec.CodeInvalid, "cannot check %d files: the limit is %d per request", len(in.Paths), maxFilesChecked)
	}
	return writeJSON(w, http.StatusOK, client.Paths{Paths: s.ownMissingFiles(in.Paths)})
}
