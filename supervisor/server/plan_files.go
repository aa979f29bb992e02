package server

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/core/preview"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// maxFilesChecked bounds the paths and users that one request asks each node about.
const maxFilesChecked = 500

// needsOf returns what the nodes must be asked about a definition. A limited account's programs, users and space are not
// checked, because the result would reveal what the account may not see.
func (s *Server) needsOf(r *http.Request, p *put, before, after *state.View) (needs preview.Needs) {
	ns, name := p.meta.Namespace, p.meta.Name
	switch {
	case p.Secret != nil && p.res.Changed:
		return preview.SecretNeeds(after, ns, name)
	case p.StatefulSet == nil || after.Set(ns, name) == nil:
	case p.plan != nil || (p.res.Changed && r.URL.Path == client.ApplyPath):
		seesHosts := len(callerOf(r).Namespaces) == 0
		needs = preview.SetNeeds(after, after.Set(ns, name), seesHosts)
		if seesHosts {
			needs.Space = preview.SpaceOf(before, s.readingOf(after), after.Set(ns, name))
		}
	}
	return needs
}

// warnMissingFiles asks the nodes whether they have the secrets, users, programs, space and cgroup controllers of the sets, and
// files that override the cluster's secrets. Only a plan warns about nodes that could not be asked.
func (s *Server) warnMissingFiles(r *http.Request, puts []*put, before, after *state.View, plan bool) {
	if s.opts.FileIsMissing == nil {
		return
	}

	needed := map[*put]preview.Needs{}
	var ask client.Paths
	var first *put
	for _, p := range puts {
		needs := s.needsOf(r, p, before, after)
		if needs.IsEmpty() {
			continue
		}

		needed[p] = needs
		if first == nil {
			first = p
		}
		ask.Paths, ask.Users = append(ask.Paths, pathsOf(needs.Files)...), append(ask.Users, needs.Users...)
		ask.Overrides = append(ask.Overrides, pathsOf(needs.Overrides)...)
		ask.Controllers = append(ask.Controllers, needs.Controllers...)
		ask.Paths = append(ask.Paths, pathsOf(needs.Tools)...)
		ask.Servers = append(ask.Servers, needs.Minimums.Programs()...)
		ask.MeasureDisks = ask.MeasureDisks || len(needs.Space) > 0
		for _, version := range needs.Versions {
			ask.Servers = append(ask.Servers, version.Server)
		}
	}
	if first == nil {
		return
	}

	distinct := func(all []string) []string { return slices.Compact(slices.Sorted(slices.Values(all))) }
	ask = client.Paths{
		Paths: distinct(ask.Paths), Users: distinct(ask.Users), Overrides: distinct(ask.Overrides),
		Controllers: distinct(ask.Controllers), Servers: distinct(ask.Servers), MeasureDisks: ask.MeasureDisks,
	}
	if countOf(ask) > maxFilesChecked {
		if plan {
			warn(first, "skipped checking that secrets and programs exist on the nodes, because the definitions refer to too many files")
		}
		return
	}

	found, unchecked := s.askMissingFiles(r.Context(), after, ask)
	for p, needs := range needed {
		warn(p, needs.Warnings(after, found)...)
	}
	if plan && len(unchecked) > 0 {
		warn(first, "could not check that secrets and programs exist on these nodes, because they did not respond or their supd is too old: "+
			strings.Join(unchecked, ", "))
	}
}

// refuseOldVersions refuses a command that would restart ready members into a feature that their server is too old for.
func (s *Server) refuseOldVersions(r *http.Request, v *state.View, cmd state.Command) error {
	needed, members := preview.MinimumsForRestart(v, cmd)
	if len(members) == 0 {
		return nil
	}

	ask := client.Paths{Servers: needed.Programs(), PIDs: xslices.Map(members, func(m preview.RunningServer) int { return m.PID })}
	found, _ := s.askMissingFiles(r.Context(), v, ask) // a plan names the nodes that do not answer
	unmet := needed.UnmetAtRestart(members, found)
	if len(unmet) == 0 {
		return nil
	}
	if len(callerOf(r).Namespaces) > 0 {
		unmet = []string{"a node's server is too old for the definition. Ask an admin to run supctl plan with it"}
	}
	set, _, _ := spec.SplitMember(members[0].Member)
	return refused("ServerTooOld", "cannot restart the members of statefulset %s, because they would not start again: %s", set, strings.Join(unmet, ". "))
}

func pathsOf(files []preview.NeededFile) (paths []string) {
	for _, f := range files {
		paths = append(paths, f.Paths...)
	}
	return paths
}

func countOf(ask client.Paths) int {
	return len(ask.Paths) + len(ask.Users) + len(ask.Overrides) + len(ask.Servers) + len(ask.Ports) + len(ask.PIDs)
}

// askMissingFiles queries all ready nodes concurrently. It returns their findings by node, and the nodes that failed.
func (s *Server) askMissingFiles(ctx context.Context, v *state.View, ask client.Paths) (found map[string]preview.Findings, unchecked []string) {
	ctx, cancel := context.WithTimeout(ctx, ownerTimeout)
	defer cancel()

	found = map[string]preview.Findings{}
	var mu sync.Mutex // guards the results
	var wg sync.WaitGroup
	for n := range v.Nodes() {
		if n.State != spec.NodeReady {
			continue
		}
		wg.Go(func() {
			got, err := s.missingFilesOn(ctx, n.Name, ask)
			mu.Lock()
			defer mu.Unlock()
			found[n.Name] = preview.Findings{
				Missing:            got.Paths,
				MissingUsers:       got.Users,
				Overriding:         got.Overrides,
				MissingControllers: got.Controllers,
				OptionalLimits:     got.OptionalLimits,
				Versions:           got.Versions,
				DataVersions:       got.DataVersions,
				Installer:          got.Installer,
				BusyPorts:          got.Ports,
				PortsError:         got.PortsError,
				Disks:              got.Disks,
			}
			if err != nil {
				unchecked = append(unchecked, n.Name)
			}
		})
	}

	wg.Wait()
	slices.Sort(unchecked)
	return found, unchecked
}

func (s *Server) missingFilesOn(ctx context.Context, node string, ask client.Paths) (client.Paths, error) {
	if node == s.opts.Node {
		return s.ownMissingFiles(ctx, ask), nil
	}
	c, err := s.nodeClient(node)
	if err != nil {
		return client.Paths{}, err
	}
	return c.NodeCheckPaths(ctx, ask)
}

func (s *Server) ownMissingFiles(ctx context.Context, ask client.Paths) client.Paths {
	matching := func(all []string, test func(string) bool) []string {
		return xslices.Filter(all, func(x string) bool { return test != nil && test(x) })
	}
	found := client.Paths{
		Paths:     matching(ask.Paths, s.opts.FileIsMissing),
		Users:     matching(ask.Users, s.opts.UserIsMissing),
		Overrides: matching(ask.Overrides, s.opts.HasSecretFile),
		Versions:  s.ownVersions(ctx, ask.Servers), Installer: s.opts.Installer,
	}
	if s.opts.DataVersions != nil {
		found.DataVersions = s.opts.DataVersions(ask.PIDs)
	}
	if ask.MeasureDisks {
		found.Disks = s.opts.Meter.Disks(ctx)
	}
	var err error
	if found.Ports, err = s.ownBusyPorts(ask.Ports); err != nil {
		found.PortsError = err.Error()
	}

	if len(ask.Controllers) == 0 {
		return found
	}
	if k, err := s.opts.Keeper.Status(ctx); err == nil { // a keeper that is down is reported as a problem of the node
		found.Controllers = matching(ask.Controllers, func(c string) bool { return !slices.Contains(k.Controllers, c) })
		found.OptionalLimits = s.opts.OptionalLimits
	}
	return found
}

func (s *Server) ownVersions(ctx context.Context, servers []string) map[string][]string {
	if s.opts.InstalledVersions == nil {
		return nil
	}
	versions := map[string][]string{}
	for _, server := range servers {
		versions[server] = s.opts.InstalledVersions(ctx, server)
	}
	return versions
}

// nodeMissingFiles responds with the given paths and users that do not exist on this node, and the overrides that do.
func (s *Server) nodeMissingFiles(w http.ResponseWriter, r *http.Request) error {
	var in client.Paths
	if err := decodeFromNode(r, &in); err != nil {
		return err
	}
	if countOf(in) > maxFilesChecked {
		return spec.Errorf(spec.CodeInvalid, "cannot check %d files: the limit is %d per request", countOf(in), maxFilesChecked)
	}
	return writeJSON(w, http.StatusOK, s.ownMissingFiles(r.Context(), in))
}
