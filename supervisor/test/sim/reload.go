package sim

import (
	"maps"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// In half of the worlds with liveness probes, the probe stays the same and reads its word from a file that the process
// reloads. A wrong word then kills the process, and the reload must be undone.

// withReloadedWord gives a process the file, the probe that reads it, and the hook.
func withReloadedWord(main spec.Process, word string) spec.Process {
	main.Files = []spec.File{{Path: "/word", Content: word}}
	main.Liveness = &spec.Probe{Exec: []string{"cat", "/word"}}
	main.Hooks = maps.Clone(main.Hooks)
	if main.Hooks == nil {
		main.Hooks = spec.Hooks{}
	}
	main.Hooks[spec.HookOnReload] = spec.Hook{Signal: "SIGHUP"}
	return main
}

func reloads(s spec.StatefulSetSpec) bool { return spec.OnReload.In(s.Processes[0]) }

// noteReload remembers the revision to which a member that begins to reload would return.
func (m *memberRecord) noteReload() {
	isUnproven, wasUndone := m.trying || m.seen.OnTrial, m.hasReloaded && m.reloadedFrom == ""
	m.overlaps, m.hasReloaded = isUnproven && !wasUndone, true
	if replacesUnfinished := isUnproven && m.reloadedFrom != ""; !replacesUnfinished {
		m.reloadedFrom = m.revision
	}
}

// takeUndoReload checks that a member returns to the revision that it had before the reload.
func (c *checker) takeUndoReload(x *state.UndoReload) {
	s, m := c.sets[x.Namespace+"/"+x.Set], c.members[key(x.Namespace, x.Set, x.Ordinal)]
	if m.reloadedFrom == "" {
		c.fail("reload", "%s undoes a reload, but has none", m.name())
		return
	}

	isSuperseded := m.revision != m.reloadedFrom && m.revision != s.wanted(m.ordinal)
	hookFailed := m.seen.Probes == m.probes && m.seen.Reload.Failure != ""
	s.halted = s.halted || (!isSuperseded && (hookFailed || !m.overlaps))
	if c.ref.Revision(x.Namespace, x.Set, m.reloadedFrom) != nil {
		m.revision = m.reloadedFrom
	}
	m.reloadedFrom = ""
	m.probes, m.trying = c.ref.Index, true
	m.seen.Steady = false
}

// setRevision changes the desired revision. Another one ends a halt.
func (s *setRecord) setRevision(hash string) {
	s.halted = s.halted && hash == s.hash
	if hash != s.hash {
		_, s.isUndone = s.kinds[hash]
	}
	s.hash = hash
}
