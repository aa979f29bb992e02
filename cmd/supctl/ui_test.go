package main

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"net/http/cookiejar"
	"strings"
	"testing"

	"supd/supervisor/test/servertest"
)

func TestUI(t *testing.T) {
	t.Parallel()
	n := servertest.Story()
	addr := serve(t, n)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	printed, stdout := io.Pipe()
	status := make(chan int, 1)
	go func() {
		defer stdout.Close()
		a := &app{stdout: stdout, stderr: io.Discard, now: n.Now}
		status <- a.run(ctx, []string{"ui", "--no-browser", "--addr", addr, "--request-timeout", "5m"})
	}()
	login, err := bufio.NewReader(printed).ReadString('\n')
	if err != nil || !strings.HasPrefix(login, "http://127.0.0.1:") {
		t.Fatalf("ui printed %q (%v), want a login URL on 127.0.0.1", login, err)
	}
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	browser := http.Client{Jar: jar, Transport: &http.Transport{DisableKeepAlives: true}}
	home, _, _ := strings.Cut(login, "?")
	var port string
	for _, step := range [][2]string{{strings.TrimSpace(login), "Continue to supd"}, {home, "web-1 is not ready"}} {
		resp, err := browser.Get(step[0])
		if err != nil {
			t.Fatal(err)
		}
		page, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if err != nil || !strings.Contains(string(page), step[1]) {
			t.Fatalf("want %q: %v\n%s", step[1], err, page)
		}
		port = resp.Request.URL.Port()
	}
	second := call(t, ctx, n, "", "ui", "--no-browser", "--addr", addr, "--request-timeout", "5m", "--port", port)
	if second.status != exitFailed || !strings.Contains(second.stderr, "Choose a different --port") {
		t.Errorf("ui on a port that is in use = %+v, want a failure that suggests --port", second)
	}
	interrupt()
	if got := <-status; got != exitOK {
		t.Errorf("the exit status after Ctrl-C is %d, want 0", got)
	}
}
