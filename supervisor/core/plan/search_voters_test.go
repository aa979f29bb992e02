package plan_test

import (
	"fmt"
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/core/ideal"
	"supd/supervisor/spec"
)

// This file models a program that keeps its own list of voters, which only its hooks change.

// membership is the program's state in a scenario with hooks.
type membership struct {
	voters [mostMembers]bool
	joined [mostMembers]string // the member for which onJoin has last succeeded
	// wasDeleted means that the ordinal had run when its set was deleted, and has not run since.
	wasDeleted [mostMembers]bool
	// scriptIsWrong means that the leave hooks of the original version fail, so only another revision can help.
	scriptIsWrong bool
}

var allHooks = []string{spec.HookOnJoin, spec.HookOnLeave, spec.HookAfterLeave}

// isVoter reports whether the program counts an ordinal. A program without hooks counts a member until supd stops it for its removal.
func (w *world) isVoter(ordinal int) bool {
	if len(w.hooks) > 0 {
		return w.voters[ordinal]
	}
	m := w.member(ordinal)
	return m != nil && m.Epoch != 0 && m.Desired != state.DesiredGone
}

// hasQuorum reports whether most voters answer. A program without hooks keeps the size that it began with.
func (w *world) hasQuorum() bool {
	answering, listed := 0, 0
	for ordinal, isListed := range w.voters {
		if isListed {
			listed++
		}
		if w.answers(ordinal) && (isListed || len(w.hooks) == 0) {
			answering++
		}
	}
	return 2*answering > listed
}

// listsExactlyTheSet reports whether the program and supd agree about the members, and no hook is outstanding.
func (w *world) listsExactlyTheSet() bool {
	for ordinal := range mostMembers {
		if w.isVoter(ordinal) != w.setOf(ordinal).Wants(ordinal) {
			return false
		}
	}
	return len(w.web().Gone) == 0
}

// isLeftToUser reports whether a user has chosen to skip the only hook that could remove a voter, and status warns about that voter.
func (w *world) isLeftToUser(ordinal int) bool {
	_, isReported := w.web().LeaverAt(ordinal)
	return w.isWaived(ordinal) && !slices.Contains(w.hooks, spec.HookAfterLeave) && isReported
}

// isWaived reports whether a user's command has skipped a member's onLeave hook.
func (w *world) isWaived(ordinal int) bool { return w.accepted[ordinal] || w.wasDeleted[ordinal] }

func (w *world) mustJoin(m *state.Member) bool {
	return m.Joining && slices.Contains(w.hooks, spec.HookOnJoin) && w.joined[m.Ordinal] != m.UID
}

// runningHook returns the hook that m's host is running, or "".
func (w *world) runningHook(m *state.Member) string {
	switch p := w.processes[m.Ordinal]; {
	case p.epoch != m.Epoch || m.Desired != state.DesiredRun || w.hosts[hostOf(m.Node)] != hostUp:
	case p.isJoining:
		return spec.HookOnJoin
	case m.Asked != nil && m.Runs(m.Asked.Hook):
		return m.Asked.Hook
	}
	return ""
}

func (w *world) hasWrongScript(revision string) bool {
	return w.scriptIsWrong && w.versionOf(revision) == original
}

func (w *world) canChangeList(m *state.Member, hook string) bool {
	return w.hasQuorum() && (hook == spec.HookOnJoin || !w.hasWrongScript(m.Revision))
}

func (w *world) changeList(m *state.Member, hook string) {
	if hook == spec.HookAfterLeave {
		w.voters[m.Asked.Leaver.Ordinal] = false
		return
	}
	w.voters[m.Ordinal] = hook == spec.HookOnJoin
}

// endHook reports the result of a hook. A node retries onJoin without a new request, so its failure changes nothing.
func (w *world) endHook(m *state.Member, hook, result string) {
	switch {
	case hook != spec.HookOnJoin:
		seen := withReadiness(m, m.Seen.Ready && w.canServe(m))
		seen.Hooks = []spec.HookStatus{{Name: hook, Process: "main", State: result, Run: m.Asked.Run, Attempts: 1, Message: "told to", At: w.now}}
		w.submit(ideal.MemberReport(w.v, m, seen))
	case result == spec.HookSucceeded:
		w.joined[m.Ordinal] = m.UID
		w.launch(m)
	}
}

// hookResults lets a hook take any amount of time.
var hookResults = eachMember(func(w *world, m *state.Member) (event, bool) {
	hook := w.runningHook(m)
	if hook == "" {
		return event{}, false
	}

	subject := "the " + hook + " hook of " + m.Name()
	if !w.canChangeList(m, hook) {
		return event{subject + " fails", func(w *world) { w.endHook(m, hook, spec.HookFailed) }}, hook != spec.HookOnJoin
	}
	return event{subject + " succeeds", func(w *world) {
		w.changeList(m, hook)
		w.endHook(m, hook, spec.HookSucceeded)
	}}, true
})

// retryOfHook is one event, so that a hook which keeps failing leaves the state unchanged.
var retryOfHook = event{"minutes pass, and the hooks that are due end", func(w *world) {
	w.passTime()
	w.react()
	if results := hookResults(w); len(results) > 0 {
		results[0].happen(w)
	}
}}

func hasFailedHook(m *state.Member) bool { return m.Asked != nil && m.Asked.State == spec.HookFailed }

// The faults.

var (
	wrongScripts = always(event{"the leave hooks of the original version stop working", func(w *world) { w.scriptIsWrong = true }})

	lateHookFailures = eachMember(func(w *world, m *state.Member) (event, bool) {
		hook := w.runningHook(m)
		return event{"the " + hook + " hook of " + m.Name() + " takes effect, and then fails", func(w *world) {
			w.changeList(m, hook)
			w.endHook(m, hook, spec.HookFailed)
		}}, hook != "" && w.canChangeList(m, hook)
	})
)

// The commands.

var (
	updates        = always(applying(good))
	failedScaleUps = always(event{"supctl apply, with the crashing version and another member", func(w *world) { w.define(crashing, w.replicas+1) }})
)

// acceptedLosses scales down with the command that a refusal or a failed hook suggests.
func acceptedLosses(w *world) (events []event) {
	if w.addsLeaveHooks && !w.v.DefinesHook(w.web(), spec.HookOnLeave) { // supd cannot know of the program's list yet
		return nil
	}

	var lost []int
	var names []string
	for _, m := range w.members() {
		if isHealthy, _, _ := w.v.Healthy(m); !isHealthy || hasFailedHook(m) {
			lost, names = append(lost, m.Ordinal), append(names, m.Name())
		}
	}

	for _, replicas := range w.sizes {
		if len(lost) == 0 || replicas >= len(w.members()) {
			continue
		}
		words := fmt.Sprintf("supctl scale web --replicas %d --accept-unhealthy %s", replicas, strings.Join(names, ","))
		events = append(events, event{words, func(w *world) {
			if !w.submit(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: replicas, AcceptUnhealthy: names}) {
				return
			}
			for _, ordinal := range lost {
				w.accepted[ordinal] = true
			}
		}})
	}
	return events
}

// manualCorrections changes the list with the program's own tools, and confirms that. A user may have to do so only if no hook can
// succeed without a stop that could end the quorum.
func manualCorrections(w *world) []event {
	hasAfterLeave := func(m *state.Member) bool {
		_, ok := w.v.HookOf(m, spec.HookAfterLeave)
		return ok
	}
	isHopeless := func(leaver state.Leaver) bool {
		skippedOnLeave := w.isWaived(leaver.Ordinal) || !slices.Contains(w.hooks, spec.HookOnLeave)
		return skippedOnLeave && (w.scriptIsWrong || !slices.ContainsFunc(w.members(), hasAfterLeave))
	}
	if w.web() == nil || !w.hasQuorum() {
		return nil
	}
	if !slices.ContainsFunc(w.web().Gone, isHopeless) && !slices.ContainsFunc(w.members(), w.servesUnlisted) {
		return nil
	}
	return []event{confirming}
}

func (w *world) servesUnlisted(m *state.Member) bool {
	return w.web().Departure(m).Stays() && w.serves(m) && !w.isVoter(m.Ordinal)
}

var confirming = event{"supctl confirm-members web", func(w *world) {
	for _, leaver := range w.web().Gone {
		w.voters[leaver.Ordinal] = false
	}
	for _, m := range w.members() {
		w.voters[m.Ordinal] = w.voters[m.Ordinal] || w.servesUnlisted(m) || (m.LeaveCancelled && !m.RanOnLeave())
	}
	w.submit(&state.ConfirmMembers{Namespace: "default", Name: "web"})
}}

func (w *world) addMembership(f *fingerprint, s *state.Set) {
	f.flags(w.scriptIsWrong)
	for ordinal, isVoter := range w.voters {
		f.flags(isVoter, isVoter && w.accepted[ordinal], w.wasDeleted[ordinal], isVoter && w.untried[ordinal] == s.Revision)
	}
	for _, leaver := range s.Gone {
		f.words(w.nameOf(leaver.Ordinal), leaver.Untried)
		f.flags(leaver.RanOnLeave)
	}

	for _, m := range w.members() {
		f.words(m.Name())
		f.flags(w.mustJoin(m), m.RanOnLeave(), m.LeaveCancelled, s.Departure(m).Stays())
		if a := m.Asked; a != nil && a.State != spec.HookSucceeded {
			f.words(a.Hook, a.State)
			f.flags(a.Epoch == m.Epoch, a.Times > 1, hasFailedHook(m) && w.isOld(a.At), !m.Ready() && w.isOld(m.Seen.StartedAt))
		}
	}
}
