package system

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"supd/supervisor/api"
	"supd/supervisor/client"
	"supd/supervisor/core/explain"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

const (
	// alertAfter is the webhook's after in the walk.
	alertAfter = 2 * time.Second
	// reportedOutage is the length from which an outage must be sent. It allows for a new leader, which counts after again.
	reportedOutage = 10 * time.Second
)

// walkAlerts compares what a webhook sends with the status.
type walkAlerts struct {
	*failoverWalk
	*labReceiver
	// stop ends the recording of outages.
	stop    func()
	outages []*walkOutage
}

// walkOutage is a time in which the status had a critical entry about a set.
type walkOutage struct {
	set      string
	from, to time.Duration
}

// followAlerts creates a webhook, and starts to record the outages.
func (w *failoverWalk) followAlerts() *walkAlerts {
	a := &walkAlerts{failoverWalk: w, labReceiver: startLabReceiver(w.t, w.lab, w.clock.now)}
	w.shell.must(consoleHost, "supctl secret create alerts --from-literal url="+a.url)
	a.putWebhook("walk")

	ctx, cancel := context.WithCancel(w.t.Context())
	var recording sync.WaitGroup
	recording.Go(func() { a.recordOutages(ctx) })
	a.stop = func() {
		cancel()
		recording.Wait()
	}
	w.t.Cleanup(a.stop)
	return a
}

func (a *walkAlerts) putWebhook(cluster string) {
	webhook := &spec.Webhook{
		Metadata: spec.Meta{Namespace: spec.DefaultNS, Name: "walk"},
		Spec:     spec.WebhookSpec{Secret: "alerts", After: new(spec.Duration(alertAfter)), Cluster: cluster},
	}
	waittest.Until(a.t, "the webhook is stored", func() error {
		_, _, err := a.api.PutWebhook(a.t.Context(), webhook, client.WriteOptions{})
		return err
	})
}

// concerns reports whether an entry is about a set or one of its members.
func concerns(p api.Problem, set string) bool {
	return slices.ContainsFunc(append([]api.Ref{p.Object}, p.Members...), func(r api.Ref) bool { return explain.SetOf(r).Name == set })
}

// recordOutages counts only the time between two answers that both have the entry.
func (a *walkAlerts) recordOutages(ctx context.Context) {
	ongoing := map[string]*walkOutage{}
	for pause(ctx, time.Second) {
		problems, err := a.api.Problems(ctx, "")
		if err != nil || problems.Unconfirmed != nil {
			clear(ongoing)
			continue
		}

		previous, now := maps.Clone(ongoing), a.clock.now()
		clear(ongoing)
		for _, s := range a.sets {
			for _, p := range problems.Items {
				if p.Severity != api.SeverityCritical || !concerns(p, s.name) {
					continue
				}
				key := s.name + " " + explain.KeyOf(p)
				if previous[key] == nil {
					previous[key] = &walkOutage{set: s.name, from: now}
					a.outages = append(a.outages, previous[key])
				}
				ongoing[key] = previous[key]
				ongoing[key].to = now
			}
		}
	}
}

// audit waits until all messages have arrived and are resolved, unless the status still has their entries.
func (a *walkAlerts) audit() {
	a.stop()
	a.putWebhook("after the walk") // ends the longer waits for problems that have returned

	a.outages = slices.DeleteFunc(a.outages, func(o *walkOutage) bool { return o.to-o.from < reportedOutage })
	err := a.clock.await(a.t.Context(), waittest.Patience, func() error {
		problems, err := a.api.Problems(a.t.Context(), "")
		if err != nil {
			return err
		}
		return auditAlerts(a.received(), a.outages, int(a.promisesKept.Load()), problems.Items)
	})

	for _, m := range a.received() {
		a.t.Logf("%6.1fs %s %s %s, with %d related: %s: %s", m.at.Seconds(), m.Status, m.Severity, m.Key, len(m.Related), m.Title, m.Message)
	}
	a.logf("the status showed %d outages of at least %v", len(a.outages), reportedOutage)
	if err != nil {
		a.t.Errorf("the webhook's messages are incomplete: %v", err)
	}
}

// auditAlerts checks the messages against the outages, the least number of failovers, and the entries that remain.
func auditAlerts(messages []receivedMessage, outages []*walkOutage, failovers int, remaining []api.Problem) (err error) {
	firing := map[string]bool{}
	for _, m := range messages {
		firing[m.Key] = m.Status == api.StatusFiring
		if firing[m.Key] && strings.Contains(m.Key, "/FailedOver/") {
			failovers -= 1 + len(m.Related)
		}
	}
	for _, p := range remaining {
		delete(firing, explain.KeyOf(p))
	}

	for key, isFiring := range firing {
		if isFiring {
			err = errors.Join(err, fmt.Errorf("%s is not resolved", key))
		}
	}
	if failovers > 0 {
		err = errors.Join(err, fmt.Errorf("%d failovers were not sent", failovers))
	}
	for _, o := range outages {
		if !wasSent(messages, o) {
			err = errors.Join(err, fmt.Errorf("the outage of %s from %v to %v was not sent with its cause", o.set, o.from, o.to))
		}
	}
	return err
}

// wasSent reports whether a critical message about the set was the latest of its key at some time during the outage.
// A lost leader can delay the delivery.
func wasSent(messages []receivedMessage, o *walkOutage) bool {
	for i, m := range messages {
		hasCause := slices.ContainsFunc(append([]api.Problem{m.Problem}, m.Related...), func(p api.Problem) bool {
			return p.Severity == api.SeverityCritical && concerns(p, o.set) && p.Message != ""
		})
		replacedBefore := slices.ContainsFunc(messages[i+1:], func(later receivedMessage) bool {
			return later.Key == m.Key && later.at < o.from && (later.Status == api.StatusResolved || later.Severity != api.SeverityCritical)
		})
		if m.Status == api.StatusFiring && hasCause && !replacedBefore && m.at < o.to+resumeLimit {
			return true
		}
	}
	return false
}
