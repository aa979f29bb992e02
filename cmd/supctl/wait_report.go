package main

import (
	"cmp"
	"context"
	"encoding/json"
	"regexp"
	"strings"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/spec"
)

// waitReport decides what a waiting command prints: its progress, and each cause of a delay once. Without a progress
// display, it prints nothing and sends no request.
type waitReport struct {
	client   *client.Client
	progress *progress
	object   client.Ref
	// since is the index of the awaited change, or else the first index that the wait has seen.
	since uint64

	isDone   bool        // the condition was met
	last     verdict     // the latest pending verdict
	causes   []waitCause // from the latest successful lookup, the worst first
	failedAt time.Time   // when a failure was last seen
	printed  map[string]bool
}

// isNew reports whether the key is used for the first time.
func (r *waitReport) isNew(key ...string) bool {
	joined := strings.Join(key, "\n")
	was := r.printed[joined]
	r.printed[joined] = true
	return !was
}

var suggestedCommand = regexp.MustCompile(`supctl [\w /=-]+`)

// show displays a pending verdict on the object, which may be nil.
func (r *waitReport) show(object json.RawMessage, v verdict) {
	r.last = v
	p := r.progress
	if p == nil {
		return
	}
	if v.failing {
		r.failedAt = p.now()
	}

	subject := r.object.Kind + "/" + r.object.Name
	summary, _, _ := strings.Cut(v.note, ": ")
	hasAdvanced := r.isNew("stage", cmp.Or(v.stage, summary)) || v.transfer != nil
	mayFlap := p.now().Sub(r.failedAt) < plainPause // a crashing member seems to recover at each restart
	commands := suggestedCommand.FindAllString(v.text(), -1)

	switch {
	case len(commands) > 0 && r.isNew(commands...): // the wait may last until the user acts
		p.showInFull(progressLine{subject: subject, note: v.note, detail: v.detail})
	case p.terminal || hasAdvanced || !mayFlap:
		p.showVerdict(subject, object, v)
	}
}

// showOutage replaces the last status, which may no longer be true, with the reason why the daemon does not respond.
func (r *waitReport) showOutage(err error) {
	r.causes = nil
	r.show(nil, verdict{note: "status unknown: " + err.Error()})
}

// lookUp refreshes the causes. If that fails, the earlier ones remain, and the wait itself reports a lost connection.
func (r *waitReport) lookUp(ctx context.Context) {
	if r.progress == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, causeTimeout)
	defer cancel()
	if causes, err := causesOf(ctx, r.client, r.object); err == nil {
		r.causes = causes
	}
}

// showFailures prints the failures that delay the object, unless it has printed them before.
func (r *waitReport) showFailures(ctx context.Context) {
	r.lookUp(ctx)
	for _, cause := range r.causes {
		if !cause.NeedsAttention() {
			continue
		}
		r.failedAt = r.progress.now()

		isFirst := r.isNew("source", cause.source)
		isSymptom := !isFirst && cause.Reason == spec.ReasonNotReady // as between two crashes
		if !isSymptom && r.isNew("cause", cause.source, cause.Reason) {
			r.progress.printLine(cause.sentence())
		}
	}
}

// outcome describes a wait that has timed out or was interrupted: what was pending, why, and what to run next.
func (r *waitReport) outcome(ctx context.Context) string {
	v := r.last
	if v.note == "" {
		v.note = "no status received"
	} else {
		r.lookUp(context.WithoutCancel(ctx))
	}
	if len(r.causes) == 0 {
		return fewNames(v.text()) + ". For details, run: " + detailsCommand(r.object)
	}

	cause := r.causes[0]
	isSymptom := cause.NeedsAttention() && !suggestedCommand.MatchString(v.detail)
	if isSymptom || strings.Contains(cause.Message, v.detail) {
		v.detail = ""
	}
	v.note = strings.TrimSuffix(v.note, because(cause.Message))
	return fewNames(v.text()) + ". " + cause.sentence()
}
