package explain

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// advise fills in rule, next and command for a reason.
func advise(x *api.Explanation, reason string, args map[string]string) {
	r := reasonNamed(reason)
	x.Rule, x.Next = r.Rule, r.Next
	if command, ok := expand(r.Command, args); ok {
		x.Command = command
		if command != "" && !isClusterCommand(command) {
			x.Command = spec.WithNamespace(command, args["ns"])
		}
	}
}

// expand fills in a command's placeholder. It reports false if args has no value for it.
func expand(command string, args map[string]string) (string, bool) {
	before, rest, found := strings.Cut(command, "{")
	if !found {
		return command, true
	}
	name, after, _ := strings.Cut(rest, "}")
	return before + args[name] + after, args[name] != ""
}

// explainHealthy fills in the rule and next step for an object that is in its desired state.
func explainHealthy(x *api.Explanation) {
	x.Rule, x.Next = "the actual state matches the desired state", "no action is needed"
}

func memberArgs(m *state.Member) map[string]string {
	return map[string]string{"ns": m.Namespace, "member": m.Name(), "set": m.Set, "node": m.Node, "log": logOf(m)}
}

// logOf returns the arguments of supctl logs for an unhealthy member.
func logOf(m *state.Member) string {
	if log := MostRelevantLog(m.Seen.Log, m.Seen.Processes); log != "" {
		return m.Name() + " -c " + log
	}
	return m.Name()
}

// MostRelevantLog names the most relevant log of an unhealthy member: stepLog if the member is at an init step or hook, or
// else the log of its first process that is not ready. It returns "" for the main process.
func MostRelevantLog(stepLog string, processes []spec.ProcessStatus) string {
	if stepLog != "" {
		return stepLog
	}
	if i := slices.IndexFunc(processes, func(p spec.ProcessStatus) bool { return !p.Ready }); i > 0 {
		return processes[i].Name
	}
	return ""
}

// pendingHookLog returns the arguments of supctl logs for the hook that a set waits for, or "". If several members have
// tried the hook, the latest attempt counts.
func pendingHookLog(v *state.View, s *state.Set) string {
	var latest *state.Member
	for _, m := range v.SetMembers(s.Meta.Namespace, s.Meta.Name) {
		isPending := m.Asked != nil && (m.Runs(m.Asked.Hook) || m.Asked.State == spec.HookFailed)
		if isPending && (latest == nil || m.Asked.Run > latest.Asked.Run) {
			latest = m
		}
	}
	if latest == nil {
		return ""
	}
	return latest.Name() + " -c hook-" + latest.Asked.Hook
}

// overrideCommand returns the narrowest command that stops a member in spite of the wait w.
func overrideCommand(v *state.View, s *state.Set, m *state.Member, w spec.Wait) string {
	if stop := v.StopOf(m); stop != nil {
		return "stop " + stop.Name + " --accept-unhealthy " + cmp.Or(w.On, m.Name())
	}
	if s == nil || s.Wants(m.Ordinal) {
		return "delete member " + m.Name()
	}
	return fmt.Sprintf("scale %s --replicas %d --accept-unhealthy %s", m.Set, s.Replicas(), m.Name())
}

func waitOf(waits []spec.Wait, subject string) (spec.Wait, bool) {
	return xslices.Find(waits, func(w spec.Wait) bool { return w.Subject == subject })
}

// waitArgs returns the values for the placeholders in the advice for one of the set's waits.
func (d *diagnosis) waitArgs(w spec.Wait) map[string]string {
	args := map[string]string{"ns": d.set.Meta.Namespace, "set": d.set.Meta.Name, "hookLog": pendingHookLog(d.view, d.set)}
	addMemberArgs(d.view, d.set, w, args)
	return args
}

func addMemberArgs(v *state.View, s *state.Set, w spec.Wait, args map[string]string) {
	args["on"] = w.On
	if m := v.MemberNamed(s.Meta.Namespace, w.Subject); m != nil {
		args["member"] = m.Name()
		args["node"] = m.Node
		args["log"] = logOf(m)
		args["override"] = overrideCommand(v, s, m, w)
		return
	}
	args["member"] = w.Subject
	_, ordinal, ok := spec.SplitMember(w.Subject)
	if !ok {
		return
	}
	if vols := slices.Concat(v.FoundFor(s, ordinal), claimedVolumes(v, s, ordinal)); len(vols) > 0 {
		args["node"], args["volume"] = vols[0].Node, vols[0].Name()
	}
}

// claimedVolumes returns the existing volumes that the set's definition names for an ordinal.
func claimedVolumes(v *state.View, s *state.Set, ordinal int) (out []*state.Volume) {
	for _, vs := range s.Spec.Volumes {
		if vol := v.Volume(s.Meta.Namespace, spec.VolumeName(vs.Name, s.Meta.Name, ordinal)); vol != nil {
			out = append(out, vol)
		}
	}
	return out
}
