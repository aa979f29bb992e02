package ui

import (
	"crypto/rand"
	"crypto/subtle"
	"html"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"
)

const (
	cookieName   = "supctl-ui"
	codeLifetime = time.Minute
	policy       = "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"
)

// loginCode is a one-time code that logs in one browser.
type loginCode struct {
	mu      sync.Mutex
	code    string    // guarded by mu
	expires time.Time // guarded by mu; zero once the code is used
}

// renew creates a new code, unless the current one is still valid.
func (l *loginCode) renew(now time.Time) (code string, renewed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Before(l.expires) {
		return "", false
	}
	l.code, l.expires = rand.Text(), now.Add(codeLifetime)
	return l.code, true
}

// redeem reports whether code is valid, and invalidates it if so.
func (l *loginCode) redeem(code string, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !now.Before(l.expires) || !sameSecret(code, l.code) {
		return false
	}
	l.expires = time.Time{}
	return true
}

func sameSecret(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }

// invite announces a new login URL, unless the last one is still valid.
func (s *Server) invite() {
	if code, ok := s.login.renew(s.opts.Now()); ok {
		s.opts.Announce("http://" + s.opts.Listener.Addr().String() + "/" + s.path + "/?code=" + code)
	}
}

// guard forwards only requests that a logged-in browser sends from our own pages. It strips the secret path prefix.
func (s *Server) guard(next http.Handler) http.Handler {
	next = http.StripPrefix("/"+s.path, next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", policy)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Cache-Control", "no-store")

		first, _, below := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
		switch {
		case !isLoopback(r.Host):
			http.Error(w, "supctl ui is available only at 127.0.0.1, localhost or [::1]. "+
				"To connect from another host, forward the port with ssh -L.", http.StatusForbidden)
		case !below || !sameSecret(first, s.path):
			http.Error(w, "Page not found. Open the full URL that supctl ui printed.", http.StatusNotFound)
		case r.Method != http.MethodGet && !fromOwnPage(r):
			http.Error(w, "The request was rejected because it did not come from a supctl ui page. No changes were made.", http.StatusForbidden)
		case r.URL.Query().Has("code") && (s.login.redeem(r.URL.Query().Get("code"), s.opts.Now()) || s.loggedIn(r)):
			s.welcome(w)
		case s.loggedIn(r):
			next.ServeHTTP(w, r)
		default:
			s.invite()
			http.Error(w, "You are not logged in. Each login URL works only once and expires after one minute. "+
				"Open the latest URL shown in the terminal where supctl ui is running.", http.StatusUnauthorized)
		}
	})
}

func isLoopback(host string) bool {
	name := (&url.URL{Host: host}).Hostname()
	return name == "127.0.0.1" || name == "localhost" || name == "::1"
}

func fromOwnPage(r *http.Request) bool {
	return r.Header.Get("Origin") == "http://"+r.Host && r.Header.Get("Sec-Fetch-Site") == "same-origin"
}

func (s *Server) loggedIn(r *http.Request) bool {
	c, err := r.Cookie(cookieName)
	return err == nil && sameSecret(c.Value, s.session)
}

// welcome sets the cookie and redirects to the overview. The cookie is bound to the secret path because cookies are not
// scoped by port. A 303 would not work: after a cross-site navigation, browsers follow it without a strict cookie.
func (s *Server) welcome(w http.ResponseWriter) {
	home := "/" + s.path + "/"
	http.SetCookie(w, &http.Cookie{Name: cookieName, Value: s.session, Path: home, HttpOnly: true, SameSite: http.SameSiteStrictMode})
	writeHTML(w, http.StatusOK, RedirectPage(home))
}

// RedirectPage returns an HTML document that redirects a browser to address.
func RedirectPage(address string) string {
	a := html.EscapeString(address)
	return `<!doctype html><meta name="color-scheme" content="light dark">` +
		`<meta http-equiv="refresh" content="0;url=` + a + `">` +
		`<title>supd</title><a href="` + a + `">Continue to supd</a>`
}
