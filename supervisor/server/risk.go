package server

import (
	"bytes"
	"net/http"
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/preview"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// confirmRisks refuses a change with risks, unless the request confirms all of them or is a dry run. It must run before the
// change is proposed. If it lets the request pass, it lists the risks in the response. action completes "cannot ...".
func confirmRisks(w warningSink, r *http.Request, action string, risks []api.Risk) error {
	names := strings.Split(r.URL.Query().Get("confirm"), ",")
	for i := range risks {
		risks[i].Confirmed = slices.Contains(names, risks[i].Name)
	}

	open := xslices.Filter(risks, func(risk api.Risk) bool { return !risk.Confirmed })
	if len(open) > 0 && !flag(r, "dryRun") {
		return unconfirmed(action, open)
	}

	for _, risk := range risks {
		if err := risk.AddTo(w.Header()); err != nil {
			return err
		}
	}
	return nil
}

// unconfirmed returns the refusal of some risks. One name can confirm several, so the message describes them all.
func unconfirmed(action string, risks []api.Risk) *spec.Error {
	var harms, names []string
	for _, risk := range risks {
		harms = append(harms, risk.Harm+". "+risk.SafeWay)
		names = xslices.AppendNew(names, risk.Name)
	}
	return refused("NotConfirmed", "cannot %s: %s. To proceed anyway, add --confirm %s",
		action, strings.Join(harms, ". In addition, "), strings.Join(names, ","))
}

// confirmCommand is confirmRisks for a command that changes a definition or a secret.
func (s *Server) confirmCommand(w warningSink, r *http.Request, action string, cmd state.Command) error {
	e, err := s.entry(r, cmd)
	if err != nil {
		return err
	}
	before := s.opts.Store.View()
	after, _ := before.Apply(before.Index+1, e) // a refused command changes nothing, and the log reports the refusal
	return s.confirmChange(w, r, action, before, after, cmd)
}

// confirmChange is confirmRisks for a command that turns one View into another. If the command hides data, confirmChange marks it.
func (s *Server) confirmChange(w warningSink, r *http.Request, action string, before, after *state.View, cmd state.Command) error {
	risks, err := s.risksOf(before, after, cmd)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(risks, hidesData) {
		markAsHidingData(cmd)
	}
	return confirmRisks(w, r, action, risks)
}

func hidesData(risk api.Risk) bool {
	return risk.Reason == api.RiskVolumeDropped || risk.Reason == api.RiskDataHidden
}

// markAsHidingData makes a command suspend the set's own backups, which would otherwise overwrite a copy of the hidden data.
func markAsHidingData(cmd state.Command) {
	switch c := cmd.(type) {
	case *state.PutSet:
		c.HidesData = true
	case *state.UndoRollout:
		c.HidesData = true
	case *state.Undelete:
		c.HidesData = true
	}
}

func (s *Server) risksOf(before, after *state.View, cmd state.Command) ([]api.Risk, error) {
	return preview.Risks(before, after, cmd, s.havePassphraseInCommon)
}

// havePassphraseInCommon reports whether two secrets have the same passphrase. Only the server can decrypt them.
func (s *Server) havePassphraseInCommon(v *state.View, ns, first, second string) (bool, error) {
	var passphrases [2][]byte
	for i, name := range []string{first, second} {
		values, err := s.unsealAll(ns, name, v.SecretValues(ns, spec.SecretRef{Name: name, Key: spec.PassphraseKey}))
		if err != nil {
			return false, err
		}
		passphrases[i] = bytes.TrimRight(values[spec.PassphraseKey].Value, "\r\n") // a variable loses its final line break
	}
	return bytes.Equal(passphrases[0], passphrases[1]), nil
}
