package server

import (
	"fmt"
	"reflect"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/explain"
)

// journaledFields are the fields of commands that the journal shows. All others stay out of it, so that no definition,
// hash or key ever gets there.
var journaledFields = []string{
	"Namespace", "Kind", "Name", "Node", "ID", "Set", "Remove", "Ordinal", "Ordinals", "Replicas", "Revision", "Role", "Namespaces",
	"Stopped", "Stopping", "Paused", "Cordon", "Frozen", "Restricted", "Worker", "Pool", "To", "Rebuild", "Move", "Snapshot",
	"Switchover", "AcceptDataLoss", "Phase", "Mode", "Restore",
}

// journal logs the change that a user's entry made. err is the error from proposing it. An unknown outcome is
// logged too, or a caller could hide a change by hanging up.
func (s *Server) journal(e state.Entry, res state.Result, err error) {
	result := explain.ResultWord(res)
	switch {
	case err != nil && asError(err).Reason == api.ReasonUnknown:
		result = "unknown"
	case err != nil || res.Err != nil || !res.Changed:
		return
	}
	s.log.Info("change", append(journalAttrs(e), "result", result, "index", res.Index)...)
}

// journalAttrs returns who requested an entry, from where, what and why. All text is in values, which slog quotes, so
// none can end the line or add a key.
func journalAttrs(e state.Entry) []any {
	who, from, _ := strings.CutLast(e.Who, "@")
	attrs := []any{"who", who, "from", from, "action", state.Kind(e.Cmd)}
	cmd := reflect.ValueOf(e.Cmd).Elem()
	for _, name := range journaledFields {
		if text := fieldText(cmd.FieldByName(name)); text != "" {
			attrs = append(attrs, journalKey(name), shorten(tokenText.ReplaceAllString(text, "(hidden)")))
		}
	}
	return append(attrs, "reason", e.Why)
}

// journalKey keeps a command's node apart from the logger's own key, which names the node that logs.
func journalKey(field string) string {
	if field == "Node" {
		return "name"
	}
	return strings.ToLower(field)
}

// fieldText returns "" for a field that the command lacks or leaves empty.
func fieldText(f reflect.Value) string {
	f = reflect.Indirect(f)
	if !f.IsValid() || ((f.Kind() == reflect.Slice || f.Kind() == reflect.Map) && f.Len() == 0) {
		return ""
	}
	return fmt.Sprint(f.Interface())
}
