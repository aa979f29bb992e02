//go:build browser

package ui_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/go-rod/rod"
	"github.com/go-rod/rod/lib/input"
	"github.com/go-rod/rod/lib/launcher"
	"github.com/go-rod/rod/lib/proto"

	"supd/supervisor/client/ui"
	"supd/supervisor/test/waittest"
)

// chromium starts a browser that can connect only to 127.0.0.1.
func chromium(t testing.TB) *rod.Browser {
	bin, err := exec.LookPath("chromium")
	if err != nil {
		t.Skip("needs chromium on the PATH")
	}
	l := launcher.New().Context(waittest.Context(t)).Bin(bin).Leakless(false).NoSandbox(os.Geteuid() == 0).
		Set("disable-gpu").Set("disable-quic").Set("disable-component-update").Set("no-proxy-server").
		Set("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1")
	address := must(l.Launch())
	t.Cleanup(func() {
		l.Kill()
		l.Cleanup()
	})
	return rod.New().Context(t.Context()).ControlURL(address).NoDefaultDevice().MustConnect()
}

// tab is a browser tab that shows a site. Its methods wait until their conditions hold.
type tab struct {
	*rod.Page
	t    testing.TB
	site *site
}

// observer runs before each page's own script. It records errors, and lets the test fire the page's watchdog, so that a page
// is not marked as unresponsive just because the machine is busy.
const observer = `
	const note = text => { sessionStorage.faults = (sessionStorage.faults ?? '') + text + '\n'; };
	addEventListener('error', e => note(e.message));
	addEventListener('unhandledrejection', e => note(e.reason));
	addEventListener('securitypolicyviolation', e => note(e.violatedDirective + ' ' + e.blockedURI));
	window.alert = note;
	const later = setTimeout;
	window.setTimeout = (f, ms) => ms === 15000 ? void (window.fireWatchdog = f) : later(f, ms);`

// visit logs in through a redirect file, like the browser that supctl ui opens, and runs f on the overview.
func visit(t testing.TB, b *rod.Browser, s *site, f func(p tab)) {
	file := filepath.Join(t.TempDir(), "login.html")
	if err := os.WriteFile(file, []byte(ui.RedirectPage(s.login)), 0o600); err != nil {
		t.Fatal(err)
	}
	page := b.MustPage()
	defer page.Close()
	p := tab{page.Timeout(3 * waittest.Patience).WithPanic(func(err any) { t.Fatal(err) }), t, s}
	defer p.CancelTimeout()
	p.MustEvalOnNewDocument(observer)
	p.screen(1280, "light")
	must(proto.PageNavigate{URL: "file://" + file}.Call(p))
	p.arrive("")
	f(p)
	if faults := p.MustEval(`() => sessionStorage.faults ?? ''`).Str(); faults != "" {
		t.Errorf("the browser reports:\n%s", faults)
	}
}

func (p tab) screen(width int, scheme string) {
	p.MustSetViewport(width, 720, 1, false)
	media := proto.EmulationSetEmulatedMedia{Features: []*proto.EmulationMediaFeature{{Name: "prefers-color-scheme", Value: scheme}}}
	if err := media.Call(p); err != nil {
		p.t.Fatal(err)
	}
}

// until waits until the value of a JavaScript expression contains all of wants. It keeps waiting across navigations.
func (p tab) until(expression string, wants ...string) {
	p.t.Helper()
	waittest.Until(p.t, expression, func() error {
		r, err := proto.RuntimeEvaluate{Expression: "Promise.resolve(" + expression + ").then(String)", AwaitPromise: true}.Call(p)
		if err != nil {
			return err
		}
		return lacks(r.Result.Value.Str(), wants...)
	})
}

func (p tab) holds(condition string) {
	p.t.Helper()
	p.until("Boolean("+condition+")", "true")
}

func (p tab) shows(selector string, wants ...string) {
	p.t.Helper()
	p.until("document.querySelector('"+selector+"').innerText", wants...)
}

// arrive waits until a page is shown and live.
func (p tab) arrive(path string) {
	p.t.Helper()
	p.until(`window.left || location.href + ' ' + document.querySelector('.live').textContent`, p.site.home+path+" ann, connected")
}

func (p tab) open(path string) {
	p.t.Helper()
	p.holds("window.left = true")
	must(proto.PageNavigate{URL: p.site.home + path}.Call(p))
	p.arrive(path)
}

// click finds and clicks an element in one step, because a live update may move the element away from the pointer.
func (p tab) click(selector, text string) {
	p.t.Helper()
	p.holds("!([...document.querySelectorAll('" + selector + "')].find(e => e.innerText === '" + text + "' && !e.disabled).click())")
}

func (p tab) fill(name, text string) {
	p.t.Helper()
	p.holds("(e => (e.focus(), e.select(), e === document.activeElement))(document.querySelector('input[name=" + name + "]'))")
	p.MustInsertText(text)
}

func (p tab) press(keys ...input.Key) { p.Keyboard.MustType(keys...) }

// picture saves a screenshot in the directory SUPD_UI_PICTURES, if that is set.
func (p tab) picture(name string) {
	if dir := os.Getenv("SUPD_UI_PICTURES"); dir != "" {
		p.MustScreenshotFullPage(filepath.Join(dir, name+".png"))
	}
}
