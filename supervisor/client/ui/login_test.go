package ui_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"
)

func TestLogin(t *testing.T) {
	t.Parallel()
	n := healthy()
	s := serveCluster(t, n)
	s.http.Jar = nil
	secret := must(url.Parse(s.home)).Path
	open := func(address string, want int) *http.Response {
		t.Helper()
		r := s.request("", nil)
		r.URL = must(url.Parse(address))
		r.AddCookie(&http.Cookie{Name: "supctl-ui", Value: "guessed"})
		resp, body := s.do(r)
		if resp.StatusCode != want || (want != http.StatusOK && (strings.Contains(body, secret) || len(resp.Cookies()) > 0)) {
			t.Fatalf("%s: %s, want %d\n%s", address, resp.Status, want, body)
		}
		for name, want := range map[string]string{
			"Content-Security-Policy": "default-src 'none'", "X-Content-Type-Options": "nosniff", "Referrer-Policy": "no-referrer", "Cache-Control": "no-store",
		} {
			check(t, resp.Header.Get(name), want)
		}
		return resp
	}
	for _, path := range []string{"", "?code=", "?code=wrong", "set?name=web", "names", "action?ask=restart&name=web", "static/page.js"} {
		open(s.home+path, http.StatusUnauthorized)
	}
	open(strings.Replace(s.login, secret, "/", 1), http.StatusNotFound)
	if len(s.addresses) > 0 {
		t.Error("an invalid login code replaced the valid one")
	}
	if c := open(s.login, http.StatusOK).Cookies()[0]; !c.HttpOnly || c.SameSite != http.SameSiteStrictMode || c.Path != secret {
		t.Errorf("got the cookie %s, want HttpOnly, SameSite=Strict and the secret path", c)
	}
	open(s.login, http.StatusUnauthorized) // the code has been used
	n.Advance(time.Minute)
	open(<-s.addresses, http.StatusUnauthorized) // the code has expired
	open(<-s.addresses, http.StatusOK)
}

func TestOnlyLoopbackHostsAreServed(t *testing.T) {
	t.Parallel()
	s := serveCluster(t, healthy()).enter()
	for host, want := range map[string]int{
		"localhost:1": 200, "127.0.0.1": 200, "[::1]:7980": 200, "other.test": 403, "localhost.other.test:1": 403, "127.0.0.1.other.test": 403,
	} {
		r := s.request("static/style.css", nil)
		r.AddCookie(s.http.Jar.Cookies(r.URL)[0])
		r.Host = host
		if resp, _ := s.do(r); resp.StatusCode != want {
			t.Errorf("Host %s: got %s, want %d", host, resp.Status, want)
		}
	}
}

func TestOtherOriginsAreRefused(t *testing.T) {
	t.Parallel()
	n := healthy()
	s := serveCluster(t, n).enter()
	form, before := s.form("ask=restart&name=web"), n.View().Index
	for _, h := range [][2]string{
		{"Origin", ""}, {"Origin", "null"}, {"Origin", "http://127.0.0.1:1"}, {"Sec-Fetch-Site", ""}, {"Sec-Fetch-Site", "same-site"},
	} {
		r := s.request("action", form)
		r.Header.Set(h[0], h[1])
		if resp, _ := s.do(r); resp.StatusCode != http.StatusForbidden {
			t.Errorf("header %q: got %s, want 403", h, resp.Status)
		}
	}
	s.get("action?" + form.Encode())
	if n.View().Index != before {
		t.Error("a refused request changed the cluster")
	}
	check(t, s.post(form), "Accepted")
}
