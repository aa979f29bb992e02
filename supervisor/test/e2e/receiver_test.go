package e2e

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"
)

// receiver NAME starts the receiver of a webhook, and writes its URL to the file NAME. It appends a line for each request
// that it accepts to NAME.log. While the file NAME.down exists, it fails with an answer that quotes the URL.
func cmdReceiver(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: receiver NAME")
	}
	file := ts.MkAbs(args[0])
	log, err := os.OpenFile(file+".log", os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	ts.Check(err)

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if _, notDown := os.Stat(file + ".down"); err != nil || notDown == nil {
			http.Error(w, "no such hook: http://"+r.Host+r.URL.Path, http.StatusNotFound)
			return
		}
		fmt.Fprintln(log, r.Method, strings.ReplaceAll(string(body), "\n", " | "))
		fmt.Fprint(w, "ok")
	}))
	ts.Defer(func() {
		server.Close()
		log.Close()
	})
	ts.Check(os.WriteFile(file, []byte(server.URL+"/hooks/mandrake\n"), 0o600))
}
