package spec

import (
	"bytes"
	"slices"
	"strings"

	"supd/supervisor/sys/xslices"
)

// ConfigureStep is the name under which a member's status and logs show the loading of the set's Configuration. The step
// runs like a hook of the main process.
const ConfigureStep = "configure"

// ConfigureStatus returns the outcome of that step among a member's hooks, or the zero value.
func ConfigureStatus(hooks []HookStatus) HookStatus {
	status, _ := xslices.Find(hooks, func(h HookStatus) bool { return h.Name == ConfigureStep })
	return status
}

// KeepsFailing reports whether a step that supd retries has failed too often for the cause to be a server that is still starting.
func (h HookStatus) KeepsFailing() bool { return h.State == HookFailed && h.Attempts >= 5 }

// Reloads reports whether a new content of one of the process's files needs no restart. A Program's scripts are not
// reloaded, because the running process may still be reading them.
func (p Process) Reloads(f File) bool {
	return OnReload.In(p) && !f.NeedsRestart && !strings.HasPrefix(f.Path, "${volume."+ProgramScratch+"}/")
}

// ReloadsSecrets reports whether the process reloads any file that comes from a secret.
func (p Process) ReloadsSecrets() bool {
	return slices.ContainsFunc(p.Files, func(f File) bool { return f.IsSecret() && p.Reloads(f) })
}

// CanReload reports whether the template has a Configuration, or a process with an onReload hook.
func (t Template) CanReload() bool {
	return t.Configuration != nil || slices.ContainsFunc(t.Processes, OnReload.In)
}

// ReloadedSecrets returns the sources whose new values a running member gets through a reload. Passwords are not
// among them, because each node delivers those immediately, whatever a rollout waits for.
func (t Template) ReloadedSecrets() (sources []SecretSource) {
	for _, p := range t.Processes {
		for _, f := range p.Files {
			if f.IsSecret() && p.Reloads(f) {
				sources = append(sources, f.Source())
			}
		}
	}
	return sources
}

// Reload is the work that brings a running member from one template to another.
type Reload struct {
	// Processes are those whose onReload hook runs.
	Processes []string `json:"processes,omitempty"`
	// Configure means that the database server loads its Configuration.
	Configure bool `json:"configure,omitempty"`
}

// IsEmpty reports whether there is nothing to reload.
func (r Reload) IsEmpty() bool { return len(r.Processes) == 0 && !r.Configure }

// With returns the work of both reloads.
func (r Reload) With(other Reload) Reload {
	processes := slices.Concat(r.Processes, other.Processes)
	slices.Sort(processes)
	return Reload{Processes: slices.Compact(processes), Configure: r.Configure || other.Configure}
}

// ReloadOfAll returns a reload of everything in the template that can be reloaded.
func (t Template) ReloadOfAll() Reload { return t.reloadOf(OnReload.In, t.Configuration != nil) }

// ReloadOfSecrets returns a reload of everything in the template that uses one of its ReloadedSecrets.
func (t Template) ReloadOfSecrets() Reload { return t.reloadOf(Process.ReloadsSecrets, false) }

func (t Template) reloadOf(chosen func(Process) bool, configure bool) Reload {
	reload := Reload{Configure: configure}
	for _, p := range t.Processes {
		if chosen(p) {
			reload.Processes = append(reload.Processes, p.Name)
		}
	}
	return reload
}

// ReloadFrom returns what a member that runs old must reload to run t. ok is false if the member needs a restart instead.
func (t Template) ReloadFrom(old Template) (reload Reload, ok bool) {
	if len(t.Processes) != len(old.Processes) {
		return Reload{}, false
	}

	// The old template gets the contents that a reload delivers. Any remaining difference needs a restart.
	old.Processes = slices.Clone(old.Processes)
	for i, p := range t.Processes {
		files := slices.Clone(old.Processes[i].Files)
		for j := range min(len(files), len(p.Files)) {
			if p.Reloads(p.Files[j]) {
				files[j].Content = p.Files[j].Content
			}
		}
		if !slices.Equal(files, old.Processes[i].Files) {
			reload.Processes = append(reload.Processes, p.Name)
		}
		old.Processes[i].Files = files
	}
	if old.Hash() != t.Hash() {
		return Reload{}, false
	}

	reload.Configure = !bytes.Equal(mustMarshal(t.Configuration), mustMarshal(old.Configuration))
	return reload, true
}

// LiveHash distinguishes, with five characters, the revisions whose names begin with start. A member can move between those
// revisions without a restart. It is ProbesHash unless a reload is involved.
func (t Template) LiveHash(start string) string {
	hasOwnStart := start == t.Hash() || start == t.NotifiedHash()
	if hasOwnStart && t.Configuration == nil {
		return t.ProbesHash()
	}
	return shortHash(append([]byte(t.Hash()+t.ProbesHash()), mustMarshal(t.Configuration)...), 5)
}

// StartOf returns the part of a revision's name that SameStart compares.
func StartOf(revision string) string { return revision[:min(hashLength, len(revision))] }
