package server

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/explain"
	"supd/supervisor/core/policy"
	"supd/supervisor/spec"
)

// newUID returns a random UUID (version 4).
func newUID() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // crypto/rand.Read never fails
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

// decode reads a body strictly: unknown fields and trailing data are errors.
func decode(r *http.Request, out any) error {
	return decodeBody(r, out, (*json.Decoder).DisallowUnknownFields)
}

// decodeFromNode reads the body of a node's own request. It ignores unknown fields: a newer node may send more, and its
// report must still be accepted.
func decodeFromNode(r *http.Request, out any) error {
	return decodeBody(r, out, func(*json.Decoder) {})
}

func decodeBody(r *http.Request, out any, rule func(*json.Decoder)) error {
	b, err := io.ReadAll(r.Body)
	if err != nil {
		return err
	}
	return decodeText(b, out, rule)
}

func decodeText(b []byte, out any, rule func(*json.Decoder)) error {
	if len(bytes.TrimSpace(b)) == 0 {
		return spec.Errorf(spec.CodeInvalid, "the request has no body")
	}
	d := json.NewDecoder(bytes.NewReader(b))
	rule(d)
	if err := d.Decode(out); err != nil {
		return spec.Errorf(spec.CodeInvalid, "invalid request body: %v", err)
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return spec.Errorf(spec.CodeInvalid, "invalid request body: unexpected data after the JSON object")
	}
	return nil
}

// decodeOptional is decode for a body that may be left out.
func decodeOptional(r *http.Request, out any) error {
	if r.ContentLength == 0 || r.Body == nil || r.Body == http.NoBody {
		return nil
	}
	return decode(r, out)
}

// ifVersion parses If-Match as a resourceVersion, with or without quotes. "*" sets no condition.
func ifVersion(r *http.Request) (uint64, error) {
	h := strings.TrimSpace(r.Header.Get("If-Match"))
	if h == "" || h == "*" {
		return 0, nil
	}
	n, err := strconv.ParseUint(strings.Trim(h, `"`), 10, 64)
	if err != nil || n == 0 {
		return 0, spec.Errorf(spec.CodeInvalid, "invalid If-Match header %q: expected a resourceVersion", h)
	}
	return n, nil
}

// maxReason bounds what --reason puts into an event.
const maxReason = 500

func (s *Server) entry(r *http.Request, cmd state.Command) (state.Entry, error) {
	why := r.URL.Query().Get("reason")
	if len(why) > maxReason {
		return state.Entry{}, spec.Errorf(spec.CodeInvalid, "the reason is too long (%d characters, maximum %d)", len(why), maxReason)
	}
	if holdsToken(why) {
		return state.Entry{}, spec.Errorf(spec.CodeInvalid, "the reason must not contain a token, because anyone who can read events would see it")
	}
	return state.Entry{At: s.opts.Now().UTC(), Who: who(r), Why: why, Cmd: cmd}, nil
}

// propose puts a command into the log, or with ?dryRun=1 only tries it on the View.
// It returns the View after it.
func (s *Server) propose(r *http.Request, cmd state.Command) (*state.View, state.Result, error) {
	e, err := s.entry(r, cmd)
	if err != nil {
		return nil, state.Result{}, err
	}
	if err := policy.Admit(s.opts.Store.View(), &e, authorOf(r)); err != nil {
		s.counts.refusals.Add(1)
		return nil, state.Result{}, err
	}

	var v *state.View
	var res state.Result
	if flag(r, "dryRun") {
		now := s.opts.Store.View()
		v, res = now.Apply(now.Index+1, e)
	} else {
		s.counts.proposals.Add(1)
		res, err = s.opts.Store.Propose(r.Context(), e)
		s.journal(e, res, err)
		if err != nil {
			return nil, res, err
		}
		v = s.opts.Store.View()
	}

	if res.Err != nil {
		s.counts.refusals.Add(1)
		return nil, res, res.Err
	}
	return v, res, nil
}

// writeResult is the response to a write that returns no object.
type writeResult struct {
	Index  uint64 `json:"index"`
	Result string `json:"result"`
}

// answer responds with the result of a write. value may be nil.
func answer(w http.ResponseWriter, res state.Result, value any) error {
	w.Header().Set(api.HeaderIndex, strconv.FormatUint(res.Index, 10))
	w.Header().Set(api.HeaderResult, explain.ResultWord(res))
	status := http.StatusOK
	if res.Created {
		status = http.StatusCreated
	}
	if value == nil {
		value = writeResult{Index: res.Index, Result: explain.ResultWord(res)}
	}
	return writeJSON(w, status, value)
}

// checkName checks that the object's name and namespace are those of the path, and fills in missing ones.
func checkName(r *http.Request, m *spec.Meta) error {
	ns, name := r.PathValue("ns"), r.PathValue("name")
	m.Name = cmp.Or(m.Name, name)
	m.Namespace = cmp.Or(m.Namespace, ns)
	if m.Name != name || m.Namespace != ns {
		return spec.Errorf(spec.CodeInvalid, "the object in the request body (%s/%s) does not match the request path (%s/%s)", m.Namespace, m.Name, ns, name)
	}
	return nil
}

func checkKind(apiVersion, kind, want string) error {
	if (apiVersion != "" && apiVersion != spec.APIVersion) || (kind != "" && kind != want) {
		return spec.Errorf(spec.CodeInvalid,
			"expected kind %s and apiVersion %s, got kind %q and apiVersion %q. Use supctl to convert other formats",
			want, spec.APIVersion, kind, apiVersion)
	}
	return nil
}

// refuseProblems combines the errors in a definition into one error, and adds its warnings to the response header.
func refuseProblems(w warningSink, what string, problems []spec.Problem) error {
	var wrong []string
	for _, p := range problems {
		if p.Warning {
			warn(w, p.String())
			continue
		}
		wrong = append(wrong, p.String())
	}
	if len(wrong) == 0 {
		return nil
	}
	e := spec.Errorf(spec.CodeInvalid, "invalid definition of %s: %s", what, strings.Join(wrong, "; "))
	e.Reason, e.Details = spec.ReasonInvalidDefinition, wrong
	return e
}

// warningSink receives warnings. It is a response, or one object in a response.
type warningSink interface{ Header() http.Header }

// warn adds warnings to the response header.
func warn(w warningSink, warnings ...string) {
	for _, text := range warnings {
		w.Header().Add(api.HeaderWarning, headerValue(text))
	}
}

// headerValue replaces control characters, which a header cannot hold, with blanks.
func headerValue(s string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' || r == 0x7f {
			return ' '
		}
		return r
	}, s)
}

func (s *Server) deleteService(w http.ResponseWriter, r *http.Request) error {
	v, err := ifVersion(r)
	if err != nil {
		return err
	}
	ns, name := r.PathValue("ns"), r.PathValue("name")
	k := keepDefinition(s.opts.Store.View(), spec.KindService, ns, name)
	return s.deleteObject(w, r, &state.DeleteService{Namespace: ns, Name: name, IfVersion: v, Retention: k}, spec.KindService, "svc")
}

func (s *Server) deleteProgram(w http.ResponseWriter, r *http.Request) error {
	v, err := ifVersion(r)
	if err != nil {
		return err
	}
	ns, name := r.PathValue("ns"), r.PathValue("name")
	k := keepDefinition(s.opts.Store.View(), spec.KindProgram, ns, name)
	return s.deleteObject(w, r, &state.DeleteProgram{Namespace: ns, Name: name, IfVersion: v, IfUnused: true, Retention: k}, spec.KindProgram, "program")
}

// warnFrozen warns that a write is accepted but not carried out, because the cluster is frozen.
func warnFrozen(w warningSink, v *state.View, cmd state.Command) {
	if _, isFreeze := cmd.(*state.SetFrozen); v.Cluster.Frozen != nil && !isFreeze {
		warn(w, "the change was accepted, but the cluster is frozen "+v.Cluster.Frozen.Sentence()+
			". No members are started, stopped or moved until you run: supctl cluster unfreeze")
	}
}

// proposeAndAnswer proposes a command and responds with only its result.
func (s *Server) proposeAndAnswer(w http.ResponseWriter, r *http.Request, cmd state.Command) error {
	v, res, err := s.propose(r, cmd)
	if err != nil {
		return err
	}
	warnFrozen(w, v, cmd)
	return answer(w, res, nil)
}
