package server

import (
	"maps"
	"slices"

	"supd/supervisor/spec"
)

// lastApplied is the annotation in which kubectl keeps a whole manifest, with its environment.
const lastApplied = "kubectl.kubernetes.io/last-applied-configuration"

// withoutEnvValues returns an API object as viewers see it. It changes nothing that the object shares with the View.
func withoutEnvValues(value any) any {
	switch o := value.(type) {
	case spec.StatefulSet:
		o.Spec.Init, o.Spec.Processes = hideInSteps(o.Spec.Init), hideInProcesses(o.Spec.Processes)
		o.Metadata = hideManifest(o.Metadata)
		return o
	case spec.Revision:
		o.Template.Init, o.Template.Processes = hideInSteps(o.Template.Init), hideInProcesses(o.Template.Processes)
		return o
	case spec.Program:
		o.Spec.Init, o.Spec.Env = hideInSteps(o.Spec.Init), hideValues(o.Spec.Env)
		o.Metadata = hideManifest(o.Metadata)
		if o.Spec.Replication != nil {
			o.Spec.Replication = new(*o.Spec.Replication)
			o.Spec.Replication.Env = hideValues(o.Spec.Replication.Env)
		}
		return o
	}
	return value
}

func hideManifest(m spec.Meta) spec.Meta {
	if m.Annotations[lastApplied] != "" {
		m.Annotations = maps.Clone(m.Annotations)
		m.Annotations[lastApplied] = spec.HiddenValue
	}
	return m
}

func hideInSteps(steps []spec.InitStep) []spec.InitStep {
	steps = slices.Clone(steps)
	for i := range steps {
		steps[i].Env = hideValues(steps[i].Env)
	}
	return steps
}

func hideInProcesses(processes []spec.Process) []spec.Process {
	processes = slices.Clone(processes)
	for i := range processes {
		processes[i].Env = hideValues(processes[i].Env)
	}
	return processes
}

func hideValues(env spec.Env) spec.Env {
	env = slices.Clone(env)
	for i := range env {
		if env[i].Value != "" {
			env[i].Value = spec.HiddenValue
		}
	}
	return env
}
