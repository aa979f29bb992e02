package ui

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"supd/supervisor/client"
	"supd/supervisor/spec"
)

const maxFormBytes = 16 << 10

// question is the confirmation dialog for an action.
type question struct {
	Title, Text, Label, Command string

	Plan     *client.Preview
	Fields   map[string]string // submitted with the form
	Replicas string            // the replica count that Plan is for, if the action needs one
	Confirm  string            // the name to type, if any
	Err      error             // why the action cannot be performed
	Refusal  error             // why the last submission was rejected
}

// parseRequest reads an action and its object from a query or a form.
func parseRequest(q url.Values) (a action, o actionRequest, err error) {
	a, ok := actions[q.Get("ask")]
	if !ok {
		return a, o, fmt.Errorf("unknown action %q. For the available commands, run: supctl --help", q.Get("ask"))
	}

	o = actionRequest{ref: refIn(q), Action: client.Action{Verb: a.verb}, options: client.WriteOptions{Reason: q.Get("reason")}}
	if a.resource == client.Volumes { // the name parameter identifies the page, not the volume
		o.namespace, o.name, _ = strings.Cut(q.Get("volume"), "/")
	}
	if o.namespace == "" || o.name == "" {
		return a, o, errors.New("the URL does not specify an object. Use one of the buttons on the page")
	}

	if a.verb == client.ActionScale {
		if o.Replicas, err = strconv.Atoi(q.Get("replicas")); err != nil || o.Replicas < 0 {
			return a, o, fmt.Errorf("invalid member count %q: expected a whole number, 0 or greater", q.Get("replicas"))
		}
	}
	if text := q.Get("revision"); text != "" && a.verb == client.ActionUndo {
		if o.ToRevision, err = strconv.ParseUint(text, 10, 64); err != nil {
			return a, o, fmt.Errorf("invalid revision %q: expected a revision number", text)
		}
	}
	return a, o, nil
}

// commandFor returns the command that is equivalent to the button.
func (a action) commandFor(o actionRequest) string {
	command := "supctl " + a.command + o.args()
	if a.verb == client.ActionScale {
		command += fmt.Sprintf(" --replicas %d", o.Replicas)
	}
	if o.ToRevision != 0 {
		command += fmt.Sprintf(" --to-revision %d", o.ToRevision)
	}
	return command
}

// readVersion returns the version that must not change while the dialog is open. For members and nodes that is the
// generation, because every report changes their resourceVersion and a crashing member could never be restarted.
func (s *Server) readVersion(ctx context.Context, a action, o actionRequest, read client.ReadOptions) (uint64, error) {
	object, _, err := client.Get[struct{ Metadata spec.Meta }](ctx, s.opts.Client, a.resource, o.namespace, o.name, read)
	switch {
	case err != nil:
		return 0, err
	case a.resource == client.Members || a.resource == client.Nodes:
		return object.Metadata.Generation, nil
	}
	return object.Metadata.ResourceVersion, nil
}

// ask builds the dialog that a query specifies. It changes nothing.
func (s *Server) ask(ctx context.Context, c *snapshot, q url.Values) *question {
	if set := c.set[refIn(q)]; set != nil && !q.Has("replicas") {
		q.Set("replicas", strconv.Itoa(set.Wanted()))
	}
	a, o, err := parseRequest(q)
	if err != nil {
		return &question{Title: "Cannot perform this action", Err: err}
	}

	k := &question{Title: fmt.Sprintf(a.title, o.ref), Text: a.text, Label: a.label, Command: a.commandFor(o), Fields: map[string]string{}}
	for _, name := range []string{"ask", "ns", "name", "volume", "revision"} {
		k.Fields[name] = q.Get(name)
	}
	if a.verb == client.ActionScale {
		k.Replicas = strconv.Itoa(o.Replicas)
	}
	if a.destructive {
		k.Confirm = o.name
	}
	if c.Stale() {
		k.Err = errors.New("cannot make changes while this node has no contact with a leader")
		return k
	}

	// The version is read first and from the node that plans, so the plan is never older than it.
	version, err := s.readVersion(ctx, a, o, client.ReadOptions{})
	if err == nil && a.verb != "" {
		k.Plan, err = s.opts.Client.PlanAction(ctx, a.resource, o.namespace, o.name, o.Action)
	}
	k.Fields["version"] = strconv.FormatUint(version, 10)
	if err == nil && k.Plan != nil && len(k.Plan.Risks) > 0 {
		k.Confirm = k.Plan.Risks[0].Name // the daemon refuses the action if another risk needs another name
	}
	if err != nil {
		k.Plan, k.Err = nil, err
	} else if !c.who.Role.Includes(spec.RoleOperator) {
		k.Err = fmt.Errorf("your role (%s) does not allow this action. Ask an operator to run the command below", c.who.Role)
	}
	return k
}

func (s *Server) serveQuestion(w http.ResponseWriter, r *http.Request) {
	s.respond(w, http.StatusOK, "question", s.ask(r.Context(), s.source.recent(r.Context()), r.URL.Query()))
}

// serveAction performs a confirmed action. If the action is rejected, it shows the dialog again.
func (s *Server) serveAction(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, maxFormBytes)
	if err := r.ParseForm(); err != nil {
		http.Error(w, "cannot read the form: "+err.Error(), http.StatusBadRequest)
		return
	}
	done, err := s.act(r.Context(), r.PostForm)
	if err != nil {
		k := s.ask(r.Context(), s.source.fresh(r.Context()), r.PostForm)
		if k.Err == nil || k.Err.Error() != err.Error() {
			k.Refusal = err
		}
		s.respond(w, http.StatusConflict, "question", k)
		return
	}
	s.respond(w, http.StatusOK, "done", done)
}

// outcome is what an action did.
type outcome struct {
	client.Written
	Command string
}

func (s *Server) act(ctx context.Context, form url.Values) (outcome, error) {
	a, o, err := parseRequest(form)
	if err != nil {
		return outcome{}, err
	}
	if a.destructive && form.Get("confirm") != o.name {
		return outcome{}, fmt.Errorf("no changes were made. To confirm that you want to release this volume, type its name (%s)", o.name)
	}

	// The user confirmed the plan for one version of the object, so any other version is refused.
	version, err := s.readVersion(ctx, a, o, client.ReadOptions{Consistent: true})
	if err != nil {
		return outcome{}, err
	}
	if form.Get("version") != strconv.FormatUint(version, 10) {
		return outcome{}, fmt.Errorf("no changes were made because %s was modified after this dialog opened. Review the updated plan and confirm again", o.ref)
	}

	if typed := form.Get("confirm"); typed != "" {
		o.options.Confirm = []string{typed}
	}
	if a.conditional {
		o.options.IfVersion = version
	}
	w, err := a.write(ctx, s.opts.Client, o)
	return outcome{w, a.commandFor(o)}, err
}
