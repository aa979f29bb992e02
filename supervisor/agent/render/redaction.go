package render

import (
	"encoding/json"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/redact"
	"supd/supervisor/core/template"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// Viewers may read a definition except for the values of env, and no account may read secrets. So each member has a
// Redactor. Rendering and the secrets check register the values to hide, and every message passes through it before it
// leaves the agent.

// Limits on what is registered with a member's Redactor.
const (
	maxRenderedValue = 1 << 10  // a value from a template may name all members of the set
	maxQuotedSource  = 4 << 10  // no message quotes a longer template
	maxSecretFile    = 64 << 10 // of a copied file
	maxLabel         = 200
	maxExpressions   = 16 // of one template
)

func envLabel(name string) string { return "${env." + name + "}" }

// allowPublic registers what viewers can read anyway: the definition without its values, and the member's facts.
func (rd Renderer) allowPublic(f *template.Facts) {
	t, facts := rd.Part.Template, []string{rd.DataDir, f.Node.Address, f.Member.IPv6}
	if !HasEnv(t) && !HasSecrets(t) {
		return
	}
	own := *f
	own.Unlisted, own.DesiredPeers = true, "" // SUP_PEERS is too large to keep for each member
	for _, v := range append(template.BaseEnv("", ""), own.Environment()...) {
		facts = append(facts, v.Value)
	}
	facts = append(facts, programDataPaths(t)...)
	if t.Restore != nil { // the restore step gets the definition's time in this form
		facts = append(facts, t.Restore.Target().Format(spec.RestoreTimeLayout))
	}
	rd.Redactor.SetPublic(func() string { return strings.Join(append(publicTexts(*t), facts...), "\n") })
}

// publicTexts returns the texts of a template that viewers see.
func publicTexts(t spec.Template) []string {
	withoutValues := func(env spec.Env) spec.Env {
		env = slices.Clone(env)
		for i := range env {
			env[i].Value = ""
		}
		return env
	}
	t.Processes, t.Init = slices.Clone(t.Processes), slices.Clone(t.Init)
	for i := range t.Processes {
		t.Processes[i].Env = withoutValues(t.Processes[i].Env)
	}
	for i := range t.Init {
		t.Init[i].Env = withoutValues(t.Init[i].Env)
	}
	return textsOf(t)
}

// textsOf returns all strings in a part of a definition, so that no field that is added later can be forgotten.
func textsOf(part any) []string {
	var tree any
	b, err := json.Marshal(part)
	if err == nil {
		err = json.Unmarshal(b, &tree)
	}
	if err != nil {
		panic("agent: failed to convert a definition to JSON: " + err.Error())
	}
	return appendTexts(nil, tree)
}

func appendTexts(texts []string, tree any) []string {
	switch x := tree.(type) {
	case string:
		texts = append(texts, x)
	case []any:
		for _, e := range x {
			texts = appendTexts(texts, e)
		}
	case map[string]any:
		for _, k := range slices.Sorted(maps.Keys(x)) {
			texts = appendTexts(texts, x[k])
		}
	}
	return texts
}

// HasEnv reports whether any process or init step has variables.
func HasEnv(t *spec.Template) bool {
	return slices.ContainsFunc(t.Processes, func(p spec.Process) bool { return len(p.Env) > 0 }) ||
		slices.ContainsFunc(t.Init, func(s spec.InitStep) bool { return len(s.Env) > 0 })
}

// hideEnv hides the values of a program's variables. f and err are the result of rendering them.
func (rd Renderer) hideEnv(what string, env spec.Env, f *template.Facts, err error) {
	var hidden []redact.Item
	for _, v := range env {
		label := envLabel(v.Name)
		hidden = append(append(hidden, redact.Item{Text: v.Value, Label: label}), redact.Parts(v.Value, label)...)
		if f == nil {
			continue
		}
		if value := f.Env[v.Name]; value != v.Value {
			hidden = append(hidden, redact.Item{Text: strings.Clone(value[:min(len(value), maxRenderedValue)]), Label: label})
		}
	}
	if failed, ok := errors.AsType[*template.Error](err); ok && !failed.Unknown {
		hidden = append(hidden, quotedIn(err, "")...)
	}
	rd.Redactor.Set("env of "+what, hidden)
}

// hideTemplates hides the template output that derives from the variables of a process or init step. A message then
// shows the template instead of its result. This also covers values that are too short to hide on their own, or that a
// function has transformed.
func (rd Renderer) hideTemplates(what string, env spec.Env, definition any, f *template.Facts) {
	if len(env) == 0 {
		return
	}

	var hidden []redact.Item
	for _, src := range textsOf(definition) {
		if !strings.Contains(src, "env") || !strings.Contains(src, "{") {
			continue
		}
		if _, err := template.Render(src, f); err != nil {
			hidden = append(hidden, quotedIn(err, src)...)
		}
		if len(src) > maxQuotedSource {
			continue
		}
		for _, part := range partsWithEnv(src) {
			if text, err := template.Render(part, f); err == nil && text != part && len(text) <= maxQuotedSource {
				hidden = append(hidden, redact.Item{Text: text, Label: labelOf(part)})
			}
		}
	}
	rd.Redactor.Set("templates of "+what, hidden)
}

// hideProcessTemplates is hideTemplates for the files, probes, hooks and backups of a process.
func (rd Renderer) hideProcessTemplates(proc spec.Process, f *template.Facts) {
	env := proc.Env
	proc.Exec = spec.Exec{} // renderer.exec covers it
	if name, ask := rd.Part.MayStopProbe(); name == proc.Name {
		proc.MayStop = ask
	}
	if newest := rd.Part.Newest; newest != nil && proc.Name == rd.Part.Template.Processes[0].Name {
		proc.Backups = newest.Backups()
	}
	rd.hideTemplates(processTitle(proc.Name), env, proc, f)
}

func labelOf(src string) string {
	if len(src) > maxLabel || strings.Contains(src, "\n") {
		return redact.Hidden
	}
	return src
}

// partsWithEnv returns the parts of a template whose results a message may quote: the whole, each ${...} that names env,
// and the template up to the end of each of those.
func partsWithEnv(src string) []string {
	var parts []string
	if strings.Contains(src, "%{") {
		parts = append(parts, src)
	}

	var start, depth, found int
	for i := 0; i < len(src) && found < maxExpressions; i++ {
		switch {
		case depth == 0 && strings.HasPrefix(src[i:], "$${"):
			i += 2
		case depth == 0 && strings.HasPrefix(src[i:], "${"):
			start, depth = i, 1
			i++
		case depth > 0 && src[i] == '{':
			depth++
		case depth > 0 && src[i] == '}':
			if depth--; depth == 0 && strings.Contains(src[start:i], "env") {
				parts = append(parts, src, src[:i+1], src[start:i+1])
				found++
			}
		}
	}

	slices.Sort(parts)
	return slices.Compact(parts)
}

var quoted = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)

// quotedIn hides the texts that the error of a template quotes, except for those that its source src shows.
func quotedIn(err error, src string) (hidden []redact.Item) {
	for _, q := range quoted.FindAllString(err.Error(), -1) {
		if !strings.Contains(src, q[1:len(q)-1]) {
			hidden = append(hidden, redact.Item{Text: q, Label: redact.Hidden})
		}
	}
	return hidden
}

// hideSecretVars hides the values of a process's secret variables.
func (rd Renderer) hideSecretVars(process string, secrets []keeper.SecretStatus) {
	var hidden []redact.Item
	for _, s := range secrets {
		hidden = append(hidden, secretItems(s.Value, envLabel(s.Name))...)
	}
	rd.Redactor.Set("secrets of "+processTitle(process), hidden)
}

// hideSecretFile hides the content of a secret file that the member has a copy of.
func (rd Renderer) hideSecretFile(path string, content []byte) {
	rd.Redactor.Set("file "+path, secretItems(content[:min(len(content), maxSecretFile)], redact.Hidden))
}

func secretItems(value []byte, label string) []redact.Item {
	text := string(value)
	return append(redact.Parts(text, label), redact.Item{Text: text, Label: label})
}

// RedactMessage is Redactor.Apply for a message of one line.
func RedactMessage(r *redact.Redactor, message string) string {
	if out := r.Apply(message); out != message {
		return failure.OneLine(out)
	}
	return message
}

// Redacted returns an observation without the hidden values in its messages.
func Redacted(r *redact.Redactor, obs state.Observation) state.Observation {
	if r.Empty() {
		return obs
	}

	obs.Message = RedactMessage(r, obs.Message)
	obs.Reload.Failure = RedactMessage(r, obs.Reload.Failure)
	for _, text := range []*string{&obs.Program.AtRisk, &obs.Program.Kept, &obs.Program.Warning, &obs.Program.Archive} {
		*text = RedactMessage(r, *text)
	}

	var notices state.NoticeList
	for word, detail := range obs.Program.Notices.All() {
		notices = notices.With(word, RedactMessage(r, detail))
	}
	obs.Program.Notices = notices

	if obs.MayStop != nil {
		consent := *obs.MayStop
		consent.Message = RedactMessage(r, consent.Message)
		obs.MayStop = &consent
	}

	// The caller's observation shares these lists, so they are copied before they are changed.
	obs.Processes = slices.Clone(obs.Processes)
	obs.Hooks = slices.Clone(obs.Hooks)
	obs.Backups = slices.Clone(obs.Backups)
	for i := range obs.Processes {
		p := &obs.Processes[i]
		p.Message = RedactMessage(r, p.Message)
		if p.LastExit != nil {
			exit := *p.LastExit
			exit.Message = RedactMessage(r, exit.Message)
			p.LastExit = &exit
		}
	}
	for i := range obs.Hooks {
		obs.Hooks[i].Message = RedactMessage(r, obs.Hooks[i].Message)
	}
	for i := range obs.Backups {
		obs.Backups[i].Failure = RedactMessage(r, obs.Backups[i].Failure)
	}
	return obs
}
