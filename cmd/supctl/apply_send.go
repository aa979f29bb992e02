package main

import (
	"context"
	"encoding/json"
	"errors"
	"strings"

	"supd/configs/definition"
	"supd/supervisor/client"
	"supd/supervisor/spec"
)

// applied is one object as the cluster stored it, or would store it.
type applied struct {
	word    string
	meta    spec.Meta
	result  client.Written
	object  json.RawMessage
	set     *spec.StatefulSet // sets only
	preview *client.Preview   // sets of a plan only
	notes   []string          // services only
}

// sendMode selects what the cluster does with definitions.
type sendMode int

const (
	sendWrite sendMode = iota
	sendDryRun
	sendPlan
)

// applyRequest builds a request from definitions, with the preconditions that the flags specify.
func (a *app) applyRequest(defs []definition.Definition) client.ApplyRequest {
	items := make([]client.ApplyItem, len(defs))
	for i, d := range defs {
		switch o := d.Object.(type) {
		case *spec.Namespace:
			items[i].Namespace = o
		case *spec.Program:
			items[i].Program = o
		case *spec.Secret:
			items[i].Secret = o
		case *spec.Service:
			items[i].Service = o
		case *spec.StatefulSet:
			items[i].StatefulSet = o
			items[i].Restore = a.restoreActions[o]
		case *spec.Webhook:
			items[i].Webhook = o
		}

		if a.ifVersion != 0 || a.createOnly {
			items[i].IfVersion = new(a.ifVersion)
		}
		if m, _ := metaPtr(d.Object); a.forceConflicts {
			m.ResourceVersion = 0
		}
	}
	return client.ApplyRequest{Items: items}
}

// send sends definitions to the cluster and prints its warnings. It returns the objects that succeeded, even if it also
// returns an error.
func (a *app) send(ctx context.Context, c *client.Client, defs []definition.Definition, mode sendMode) ([]applied, error) {
	if err := a.refuseSkippedUpdates(ctx, c); err != nil {
		return nil, err
	}
	if err := a.refuseNewHazards(ctx, c, defs); err != nil {
		return nil, err
	}
	if err := a.fitImages(ctx, c, defs); err != nil {
		return nil, err
	}
	if err := a.fitSeccomp(ctx, c, defs); err != nil {
		return nil, err
	}
	defs, err := a.fitSecrets(ctx, c, defs)
	if err != nil {
		return nil, err
	}
	done, defs, err := a.withoutNamespaces(ctx, c, defs)
	if err != nil {
		return nil, err
	}

	req := a.applyRequest(defs)
	req.Plan = mode == sendPlan
	items, err := a.applyWithServices(ctx, c, req, client.WriteOptions{Reason: a.reason, DryRun: mode != sendWrite, Confirm: a.confirmed})
	if err != nil {
		done = nil // the output of a failed request lists only what was written
	}

	// Collect the objects that succeeded first, because the error messages list them.
	for i, it := range items {
		if it.Result == "" {
			continue
		}

		m, word := metaPtr(defs[i].Object)
		one := applied{word: word, meta: *m, result: client.Written{Result: it.Result, Index: it.Index}, object: it.Object, preview: it.Plan}
		one.notes = it.Notes
		var cerr error
		if one.object == nil { // a namespace that is not in use, or an object that was deleted immediately
			object := defs[i].Object
			if isSecret(defs[i]) {
				object = &spec.Secret{APIVersion: spec.APIVersion, Kind: spec.KindSecret, Metadata: *m}
			}
			one.object, cerr = json.Marshal(object)
		}
		if cerr == nil && req.Items[i].StatefulSet != nil {
			cerr = json.Unmarshal(one.object, &one.set)
		}
		if cerr != nil {
			return done, spec.Errorf(spec.CodeInternal, "cannot decode %s/%s in the daemon's response: %v", word, m.Name, cerr)
		}

		if mode == sendWrite && it.Result != client.Unchanged {
			a.stored = append(a.stored, word+"/"+m.Name)
		}
		if one.set != nil && one.set.Spec.Network.Mode != spec.NetworkPool {
			a.warnWithoutPool(&defs[i])
		}
		a.warn(&defs[i], it.Warnings)
		a.printRisks(it.Risks)
		if mode != sendPlan || a.isData() { // a plan in text shows them with the service
			for _, note := range it.Notes {
				a.notef("%s", note)
			}
		}
		done = append(done, one)
	}

	var failed []error
	for i, it := range items {
		if it.Error == nil {
			continue
		}
		e := *it.Error
		if mode == sendWrite && len(defs) > 1 && (e.Reason != client.ReasonUnknown || len(a.stored) > 0) {
			e.Message = "apply failed (" + a.appliedSoFar() + "): " + e.Message // the message may end with a command
		}
		failed = append(failed, a.locateProblems(&defs[i], &e))
	}
	if len(failed) > 0 {
		err = errors.Join(failed...)
	}
	return done, err
}

func (a *app) appliedSoFar() string {
	if len(a.stored) == 0 {
		return "nothing was applied"
	}
	return "already applied: " + strings.Join(a.stored, ", ")
}
