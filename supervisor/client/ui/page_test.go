package ui_test

import (
	"bufio"
	"html"
	"net/url"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/server"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
	"supd/supervisor/test/waittest"
)

var (
	tag         = regexp.MustCompile(`<[^>]*>`)
	hiddenField = regexp.MustCompile(`type="hidden" [^>]* name="(\w+)" value="([^"]*)"`)
)

func textOf(page string) string {
	return html.UnescapeString(strings.Join(strings.Fields(tag.ReplaceAllString(page, "")), " "))
}

// shows reloads a page until it contains all of wants, because a log or a node may respond too late on a busy machine.
func (s *site) shows(path string, wants ...string) {
	s.t.Helper()
	waittest.Until(s.t, path, func() error { return lacks(textOf(s.get(path)), wants...) })
}

// check fails the test unless the text of a page contains all of wants.
func check(t *testing.T, page string, wants ...string) {
	t.Helper()
	if err := lacks(textOf(page), wants...); err != nil {
		t.Error(err)
	}
}

// form opens a confirmation dialog and returns the form that its button would submit.
func (s *site) form(query string) url.Values {
	form := must(url.ParseQuery(query))
	for _, m := range hiddenField.FindAllStringSubmatch(s.get("action?"+query), -1) {
		form.Set(m[1], m[2])
	}
	return form
}

func (s *site) post(form url.Values) string {
	_, body := s.do(s.request("action", form))
	return body
}

// storyPages maps the pages of servertest.Story to text that they must contain.
var storyPages = map[string][]string{
	"":                  {"web-1 is not ready", "exit status 1", "supctl logs web-1", "no members left", "cordoned"},
	"set?name=db":       {"db: 1 of 2 ready, rollout", "Undo rollout…", "Roll back…", "template changed", "Current definition", "Changes from revision 1 to 2", "SCHEMA"},
	"set?name=web":      {"web-1 is not ready", "data-web-2", "Release…"},
	"member?name=web-0": {"web-0: ready", "readiness", "fine", "three", "supctl logs web-0 -f"},
	"node?name=node-1":  {"node-1: ready", "Drain the node first", "no members left", "data-web-0"},
	"find?name=web-":    {"2 results for"},
}

func TestPages(t *testing.T) {
	t.Parallel()
	s := serveCluster(t, servertest.Story()).enter()
	for path, wants := range storyPages {
		s.shows(path, wants...)
	}
	check(t, s.get("find?name=web"), "web: 1 of 2 ready")
	s.shows("member?name=web-0&from=previous", "earlier", "supctl logs web-0 --previous")
	for _, kind := range []string{"set", "member", "node"} {
		_, body := s.do(s.request(kind+"?name=none", nil))
		check(t, body, "Not found: "+kind+" none")
	}
}

func TestBackupsOfASet(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(1)
	set := servertest.Web(1)
	set.Spec.Processes[0].Backups = []spec.Backup{
		{Name: "hourly", Command: []string{"dump"}, Every: spec.Duration(time.Hour)},
		{Name: "nightly", Command: []string{"dump"}, Every: spec.Duration(24 * time.Hour), At: "02:00"},
	}
	n.Put(set)
	n.Settle()
	serveCluster(t, n).enter().shows("set?name=web", "running on web-0", "02:00 UTC", "Backup nightly has not completed its first run yet.")
}

func TestReplicationOfASet(t *testing.T) {
	t.Parallel()
	serveCluster(t, servertest.Protected()).enter().shows("set?name=web", "The primary is web-0", "A failover is possible", "The set accepts writes")
}

func TestTheOverviewShowsAFailingWebhook(t *testing.T) {
	n := servertest.Protected()
	n.Do(&state.PutWebhook{Namespace: spec.DefaultNS, Name: "team", UID: "w"})
	n.Do(&state.NoteDelivery{OfWebhook: state.OfWebhook{Namespace: spec.DefaultNS, Name: "team", IfUID: "w"}, Delivered: 1})
	n.Do(&state.PutWebhook{Namespace: spec.DefaultNS, Name: "pager", UID: "p"})
	n.Do(&state.NoteDelivery{OfWebhook: state.OfWebhook{Namespace: spec.DefaultNS, Name: "pager", IfUID: "p"}, Failure: "the receiver answered 404"})
	serveCluster(t, n).enter().shows("", "Webhook pager cannot deliver messages", "failing: the receiver answered 404", "last message")
}

func TestServicesAppearOnTheOverviewAndOnTheirSet(t *testing.T) {
	t.Parallel()
	n := servertest.Forwarded()
	onNodePort := func(number int) []spec.Port { return []spec.Port{{Name: "http", Port: 80, NodePort: number}} }
	n.PutService("lost", spec.ServiceSpec{Selector: map[string]string{spec.SelectSet: "gone"}, Ports: onNodePort(30001)})
	n.PutService("typo", spec.ServiceSpec{Selector: map[string]string{spec.SelectMember: "web-7"}, Ports: onNodePort(30002)})
	s := serveCluster(t, n).enter()

	open := []string{"web-rw", n.View().Service(spec.DefaultNS, "web-rw").Open.Address + ":80", "node port 30080", "held by node-1", "web-0 on node-1"}
	s.shows("", append(open, "none: the service selects no existing statefulset")...)
	s.shows("set?name=web", append(open, "Service typo has no target")...)
	if page := textOf(s.get("set?name=web")); strings.Contains(page, "30001") {
		t.Errorf("the page of web shows a service of another set:\n%s", page)
	}
}

var markupPages = []string{"", "set?name=set000", "node?name=n000", "find?name=", "member?ask=restart-member&name=" + url.QueryEscape(markup)}

func TestUserTextIsEscaped(t *testing.T) {
	t.Parallel()
	s := serve(t, simulated(3, 2, markup, markup), time.Now).enter()
	for _, path := range markupPages {
		page := s.get(path)
		check(t, page, `<script>alert(2)</script>\x1b[31m\u202e\nend`)
		if strings.Contains(page, "<img") || strings.Contains(page, "<script>") || strings.ContainsAny(tag.ReplaceAllString(page, ""), "\x1b\u202e") {
			t.Errorf("%q has markup or control characters:\n%s", path, page)
		}
	}
	s.shows(markupPages[4], `supctl restart member/'<img src=x onerror=alert(1)>"'\''</bdi>`, "long…last")
}

func TestManyHealthySetsAreOnlyNamed(t *testing.T) {
	t.Parallel()
	s := serve(t, simulated(9, 70, "set000-0", "ill"), time.Now).enter()
	for path, want := range map[string]int{"": 3, "?members": 210} {
		page := s.get(path)
		check(t, page, "set069")
		if got := strings.Count(page, `<a class="m `); got != want {
			t.Errorf("%q shows %d members, want %d", path, got, want)
		}
	}
}

func TestStoppedSetIsNotUnhealthy(t *testing.T) {
	t.Parallel()
	n := healthy()
	s := serveCluster(t, n).enter()
	api := must(client.New(s.api.URL, client.Options{RequestTimeout: waittest.Patience}))
	defer api.Close()
	must(api.Stop(t.Context(), client.StatefulSets, spec.DefaultNS, "web", client.WriteOptions{}))
	n.Settle()
	page := s.get("set?name=web")
	check(t, page, "0 of 2 ready, stopped")
	if strings.Count(page, `class="m off"`) != 2 || strings.Contains(page, "Restart…") {
		t.Errorf("want two stopped members and no restart button in:\n%s", page)
	}
}

func TestWithoutLeader(t *testing.T) {
	t.Parallel()
	n := healthy()
	loseLeader(n)
	s := serveCluster(t, n).enter()
	for _, path := range []string{"", "set?name=web&ask=restart", "member?name=web-0", "node?name=node-1"} {
		page := s.get(path)
		check(t, page, "node-1 has no contact with a leader")
		if strings.Contains(page, `class="ask"`) || strings.Contains(page, `class="go"`) {
			t.Errorf("%q offers an action", path)
		}
	}
}

func TestUnreadableClusterShowsAnError(t *testing.T) {
	t.Parallel()
	s := serveCluster(t, healthy()).enter()
	s.gone.Store(true)
	if page := s.get(""); strings.Contains(page, "<h1>") || !strings.Contains(page, "Cannot read the cluster") {
		t.Errorf("want an error and no heading in:\n%s", page)
	}
}

func TestLimitedViewer(t *testing.T) {
	t.Parallel()
	n := healthy()
	shop := servertest.Web(1)
	shop.Metadata.Namespace, shop.Metadata.Name = "shop", "cart"
	n.Put(shop)
	n.Settle()
	s := serve(t, apiOf(t, n, server.Caller{Who: "unix:bob", Role: spec.RoleViewer, Namespaces: []string{"shop"}}), n.Now).enter()
	if page := s.get(""); !strings.Contains(page, "shop/cart") || strings.Contains(page, "web") || strings.Contains(page, `href="node`) {
		t.Errorf("want only the sets of namespace shop, and no nodes, in:\n%s", page)
	}
	const restart = "ask=restart&ns=shop&name=cart&reason=unallowed"
	check(t, s.get("set?"+restart), "stop cart-0", "Your role (viewer) does not allow this action", "supctl restart cart -n shop")
	if answer := s.post(s.form(restart)); logged(n, "unallowed") {
		t.Errorf("a viewer restarted the set:\n%s", answer)
	}
}

func TestActionOnChangedObjectIsRefused(t *testing.T) {
	t.Parallel()
	n := healthy()
	s := serveCluster(t, n).enter()
	forms := []url.Values{s.form("ask=restart&name=web"), s.form("ask=scale&name=web&replicas=1"), s.form("ask=drain&name=node-2")}
	n.Put(webVersion("3"))
	n.Do(&state.CordonNode{Name: "node-2", Cordon: true})
	before := n.View().Index
	for _, form := range forms {
		check(t, s.post(form), "was modified after this dialog opened")
	}
	check(t, s.post(s.form("ask=release&volume=default/data-web-2&confirm=data-web-1")), "release this volume, type its name (data-web-2)")
	check(t, s.post(s.form("ask=forget&name=node-3")), "Unknown action")
	check(t, s.post(s.form("ask=scale&name=web&replicas=")), "expected a whole number")
	if n.View().Index != before {
		t.Error("a refused action changed the cluster")
	}
	form := s.form("ask=restart-member&name=web-0")
	n.Sicken(spec.DefaultNS, "web-0", "a report is no change")
	check(t, s.post(form), "Accepted")
}

func TestActionWithARiskNeedsItsName(t *testing.T) {
	t.Parallel()
	n := healthy()
	larger := webVersion("2")
	larger.Spec.Volumes = append(larger.Spec.Volumes, spec.VolumeSpec{Name: "log"})
	n.Put(larger)
	for range 4 {
		n.Advance(time.Minute)
		n.Settle()
	}

	s := serveCluster(t, n).enter()
	check(t, s.get("action?ask=undo&name=web"), "would start without the data in", "Type web to confirm")
	before := n.View().Index
	check(t, s.post(s.form("ask=undo&name=web")), "Cannot roll back statefulset")
	if n.View().Index != before {
		t.Error("an action that was not confirmed changed the cluster")
	}
	check(t, s.post(s.form("ask=undo&name=web&confirm=web")), "Accepted")
}

// follow opens a page's event stream. The returned function waits for a message that contains a text, and returns it.
func (s *site) follow(path string) func(text string) string {
	r := s.request(path, nil)
	r.Header.Set("Accept", "text/event-stream")
	body := must(s.http.Do(r)).Body
	s.t.Cleanup(func() { body.Close() })
	lines := bufio.NewReader(body)
	return func(text string) string {
		for {
			if line := must(lines.ReadString('\n')); strings.Contains(line, text) {
				return line
			}
		}
	}
}

func TestStreamSendsOnlyChangedParts(t *testing.T) {
	t.Parallel()
	n := healthy()
	await := serveCluster(t, n).enter().follow("set?name=web")
	await("2 of 2 ready")
	n.Sicken(spec.DefaultNS, "web-1", "out of sorts")
	if err := lacks(await("1 problem - web - supd"), "of sorts", `{"id":"revisions"}`); err != nil {
		t.Error(err)
	}
}

func TestMeasurementFollowsThePage(t *testing.T) {
	t.Parallel()
	await := serve(t, simulated(9, 2, "set000-0", "ill"), time.Now).enter().follow("node?name=n000")
	check(t, await("Disk"), "2.0 GiB of 100 GiB free")
}

// systemctl uses an empty circle for an inactive unit.
func TestTheMarkOfAReadyMemberIsFilled(t *testing.T) {
	t.Parallel()
	style, err := os.ReadFile("static/style.css")
	if err != nil {
		t.Fatal(err)
	}
	if rule := regexp.MustCompile(`\n\.mark \{.*`).Find(style); !strings.Contains(string(rule), "background: var(--calm)") {
		t.Errorf("got the rule %q, want a background", rule)
	}
}
