//go:build browser

package ui_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/go-rod/rod/lib/input"
	"github.com/go-rod/rod/lib/proto"

	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// TestLongUI has one tab open at a time, since only one can have the focus.
func TestLongUI(t *testing.T) {
	b := chromium(t)
	t.Run("pages", func(t *testing.T) { visit(t, b, serveCluster(t, servertest.Story()), eachPage) })
	t.Run("services", func(t *testing.T) { visit(t, b, serveCluster(t, servertest.Forwarded()), servicesFitTheScreen) })
	t.Run("markup", func(t *testing.T) { visit(t, b, serve(t, simulated(3, 2, markup, markup), time.Now), markupStaysText) })
	t.Run("large", func(t *testing.T) { visit(t, b, serve(t, large(), time.Now), largeCluster) })
	for name, f := range map[string]func(tab, *servertest.Node){
		"actions": eachAction, "changed": changedMeanwhile, "live": liveChanges, "gone": goneAndBack, "keyboard": keyboardOnly,
	} {
		t.Run(name, func(t *testing.T) {
			n := healthy()
			visit(t, b, serveCluster(t, n), func(p tab) { f(p, n) })
		})
	}
}

const fitsScreen = "document.documentElement.scrollWidth <= innerWidth"

func eachPage(p tab) {
	for path, wants := range storyPages {
		p.open(path)
		for _, width := range []int{1280, 390} {
			for scheme, background := range map[string]string{"light": "255, 255, 255", "dark": "20, 23, 27"} {
				p.screen(width, scheme)
				p.until("getComputedStyle(document.body).backgroundColor", background)
				p.holds("[...document.querySelectorAll('details:has(pre)')].every(d => d.open = true)") // unfolds definitions
				p.shows("main", wants...)
				p.holds(fitsScreen)
				p.picture(fmt.Sprint(scheme, width, strings.ReplaceAll(path, "?name=", "-")))
			}
		}
	}
}

func servicesFitTheScreen(p tab) {
	for _, width := range []int{1280, 390} {
		p.screen(width, "light")
		p.shows("main", "node port 30080")
		p.holds(fitsScreen)
		p.picture(fmt.Sprint("services", width))
	}
}

func markupStaysText(p tab) {
	p.screen(390, "light")
	for _, path := range markupPages {
		p.open(path)
		p.shows("main", `<script>alert(2)</script>\x1b[31m\u202e\nend`)
		p.holds("!document.querySelector('img, body script') && " + fitsScreen)
	}
	p.shows("dialog:modal", "stop <img src=x")
}

func largeCluster(p tab) {
	p.holds("document.querySelectorAll('.named a').length === 999 && document.querySelectorAll('.nodes a').length === 100")
	p.press(input.Slash)
	p.MustInsertText("set999")
	p.holds("document.querySelectorAll('#names option').length === 4")
	p.press(input.Enter)
	p.shows("h1", "set999: 3 of 3 ready")
}

func eachAction(p tab, n *servertest.Node) {
	settle := func() {
		for range 5 {
			n.Advance(time.Minute)
			n.Settle()
		}
	}
	act := func(label, plan, command string, typed ...string) {
		p.t.Helper()
		p.click(".ask", label+"…")
		if len(typed) > 0 {
			p.fill(typed[0], typed[1])
		}
		p.shows("dialog", plan)
		why := fmt.Sprint("no. ", n.View().Index)
		p.fill("reason", "it's "+why)
		p.shows("dialog code", "supctl "+command+` --reason 'it'\''s `+why+"'")
		p.picture("action " + label)
		p.click(".go", label)
		p.shows("#notice:not([hidden])", "Accepted: supctl "+command)
		p.holds("!document.querySelector('dialog')")
		if !logged(n, why) {
			p.t.Errorf("%s recorded no event", command)
		}
	}
	p.open("set?name=web")
	act("Release", "trash", "volume release data-web-2", "confirm", "data-web-2")
	settle()
	act("Restore", "trash", "volume undo-release data-web-2")
	settle()
	act("Roll back", "stop web-1", "rollout undo web --to-revision 1")
	p.holds("document.querySelector('h1 progress').max === 2")
	act("Pause", "until you resume the rollout", "rollout pause web")
	act("Resume", "stop web-1", "rollout resume web")
	n.Settle()
	act("Undo rollout", "stop web-1", "rollout undo web")
	settle()
	act("Scale", "start web-2", "scale web --replicas 3", "replicas", "3")
	settle()
	act("Restart", "stop web-2", "restart web")
	settle()
	p.open("member?name=web-0")
	act("Restart", "stop web-0", "restart member/web-0")
	settle()
	p.open("node?name=node-1")
	act("Cordon", "No members will be started or stopped", "node cordon node-1")
	act("Drain", "stop web-0", "node drain node-1")
	p.holds("document.querySelector('h1 progress')")
	settle()
	p.shows("main", "Yes. The node is drained")
	act("Uncordon", "start web-0", "node uncordon node-1")
}

func changedMeanwhile(p tab, n *servertest.Node) {
	p.open("set?name=web&ask=restart")
	p.fill("reason", "typed once")
	n.Put(webVersion("3"))
	p.shows("h1", "rollout")
	p.click(".go", "Restart")
	p.shows("dialog", "web was modified after this dialog opened", "typed once")
	p.click(".go", "Restart")
	p.shows("#notice", "Accepted")
	p.arrive("set?name=web")
}

func liveChanges(p tab, n *servertest.Node) {
	p.shows("h1", "All is well")
	p.open("member?name=web-0")
	p.holds("document.querySelector('details').open = true")
	p.fill("filter", "two")
	n.Sicken(spec.DefaultNS, "web-0", "the first complaint")
	p.shows("#why", "first complaint")
	p.shows("details[open]", "first complaint")
	p.until("document.title", "1 problem")
	p.holds("document.activeElement.value === 'two' && document.querySelectorAll('pre > :not([hidden])').length === 1")

	p.holds("!getSelection().selectAllChildren(document.querySelector('#why p'))")
	n.Sicken(spec.DefaultNS, "web-0", "the second complaint")
	p.shows("aside", "Live updates are paused")
	p.until("getSelection()", "first complaint")
	p.holds("!getSelection().empty()")
	p.shows("#why", "second complaint")

	p.fill("filter", "web")
	p.press(input.Tab, input.ArrowDown)
	p.shows("#log", "earlier", "--previous")
}

func goneAndBack(p tab, n *servertest.Node) {
	p.open("member?name=web-0&ask=restart-member")
	p.site.gone.Store(true)
	p.site.api.CloseClientConnections()
	p.shows("#silent", "No response from node-1")
	p.holds("document.querySelector('.go').disabled")
	p.press(input.Escape)
	p.shows("h1", "web-0: ready")
	p.picture("silent")
	n.Sicken(spec.DefaultNS, "web-0", "ill meanwhile")
	p.site.gone.Store(false)
	p.shows("body:not(.silent)", "web-0: not ready", "Restart…")

	p.holds("Object.defineProperty(document, 'hidden', { value: true, configurable: true }).dispatchEvent(new Event('visibilitychange'))")
	p.holds("stream.readyState === EventSource.CLOSED")
	loseLeader(n)
	p.holds("delete document.hidden && document.dispatchEvent(new Event('visibilitychange'))")
	p.shows("#why", "has no contact with a leader")
	p.holds("!document.querySelector('.ask')")

	p.site.stop()
	p.holds("stream.readyState !== EventSource.OPEN && !fireWatchdog()")
	p.shows("#silent", "supctl ui has not responded")
}

func keyboardOnly(p tab, n *servertest.Node) {
	clipboard := proto.BrowserGrantPermissions{Permissions: []proto.BrowserPermissionType{"clipboardReadWrite", "clipboardSanitizedWrite"}}
	if err := clipboard.Call(p.Browser()); err != nil {
		p.t.Fatal(err)
	}
	p.press(input.Slash)
	p.MustInsertText("web-0")
	p.press(input.Enter)
	p.arrive("member?name=web-0")
	p.press(input.Tab)
	p.shows(":focus", "Skip to content")
	p.press(input.Enter)
	p.holds("document.activeElement.id === 'main'")
	p.press(input.Tab, input.Enter)
	p.shows("dialog:modal", "Restart web-0?")
	p.press(input.Escape)
	p.holds("!document.querySelector('dialog')")
	p.shows("a:focus", "Restart…")
	p.press(input.Enter)
	p.holds("document.activeElement.name === 'reason'")
	p.MustInsertText("no mouse")
	p.press(input.Tab, input.Enter)
	p.until("navigator.clipboard.readText()", "supctl restart member/web-0 --reason 'no mouse'")
	p.press(input.Tab, input.Enter)
	p.shows("#notice", "Accepted")
	if !logged(n, "no mouse") {
		p.t.Error("the restart recorded no event")
	}
}

// BenchmarkBrowser reports how long Chromium takes to load the overview of 100 nodes and 1000 sets.
func BenchmarkBrowser(b *testing.B) {
	visit(b, chromium(b), serve(b, large(), time.Now), func(p tab) {
		var loaded, painted float64
		for b.Loop() {
			p.open("")
			p.holds("performance.getEntriesByType('paint').length === 2")
			loaded += p.MustEval(`() => performance.getEntriesByType('navigation')[0].duration`).Num()
			painted += p.MustEval(`() => performance.getEntriesByType('paint')[1].startTime`).Num()
		}
		b.ReportMetric(loaded/float64(b.N), "ms/load")
		b.ReportMetric(painted/float64(b.N), "ms/paint")
		p.picture("large")
	})
}
