package main

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

func TestLogsOfManyMembers(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(1)
	n.Put(servertest.Web(2))
	s := scriptOf(t, n, n.Options(), nil)
	s.do("apply -f -", setsNamed("kv-7"), exitOK, "")
	n.Settle()
	const both = "[web-0] default/web-0 main three\n[web-1] default/web-1 main three\n"
	const bare = "default/web-0 main three\ndefault/web-1 main three\n"
	for args, want := range map[string]string{
		"web": both, "sts/web": both, "-l app=web": both, "web --all-members": bare, "web --prefix=false": bare, "-l app=none": "",
		"kv-7":                  strings.ReplaceAll(both, "web", "kv-7"),
		"web-0 -p --timestamps": "2026-01-02T03:04:05Z default/web-0 main earlier\n",
	} {
		if got := s.do("logs --tail 1 "+args, "", exitOK, ""); got != want {
			t.Errorf("logs %s = %q, want %q", args, got, want)
		}
	}
	s.do("logs", "", exitUsage, "specify exactly one of")
	s.do("logs web -l app=web", "", exitUsage, "specify exactly one of")
	s.do("logs web-7", "", exitNotFound, "member web-7 not found")
	old := scriptOf(t, n, n.Options(), func(h http.Handler, w http.ResponseWriter, r *http.Request) { r.URL.RawQuery = ""; h.ServeHTTP(w, r) })
	old.do("logs web-0 --timestamps", "", exitRefused, "too old")

	f := inBackground(t, n, "--addr", s.addr, "--request-timeout", "5m", "logs", "-l", "app=web", "-f", "-t")
	f.until(t, "three")
	n.Put(servertest.Web(3))
	n.Settle()
	f.until(t, "[web-2] 2026-01-02T03:04:05Z default/web-2 main one")
}

// Each stream is a list of objects, as name and version; "." is a bookmark and "-" marks a deletion.
func TestWatchShowsEachChangeOnce(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ kind, streams, want string }{
		{"sts", "a1 | a1 b1 c1 . -c1 | a1 | a2 d1 .", "a1 b1 c1 c1true a2 d1 b1true"},
		{"events", "a1 . b2 | a1 b2 c2 | b2 c2 d3 .", "a1 b2 c2 d3"},
	} {
		streams := strings.Split(c.streams, "|")
		var opened atomic.Int64
		s := script(t, func(_ http.Handler, w http.ResponseWriter, r *http.Request) {
			if !r.URL.Query().Has("watch") {
				return
			}
			i := int(opened.Add(1)) - 1
			if i >= len(streams) {
				w.WriteHeader(http.StatusForbidden)
				return
			}
			for word := range strings.FieldsSeq(streams[i]) {
				word, deleted := strings.CutPrefix(word, "-")
				if word == "." {
					fmt.Fprintln(w, `{"type":"BOOKMARK","index":9}`)
					continue
				}
				typ := map[bool]string{false: client.WatchAdded, true: client.WatchDeleted}[deleted]
				fmt.Fprintf(w, `{"type":%q,"index":9,"object":{"metadata":{"name":%q,"resourceVersion":%s}}}`+"\n", typ, word[:1], word[1:])
			}
		})
		out := s.do("get "+c.kind+" -w -o json", "", exitRefused, "")
		short := strings.NewReplacer(`{"metadata":{"name":"`, "", `","resourceVersion":`, "", `,"deleted":`, "", "}", "", "\n", " ")
		if got := short.Replace(strings.TrimSpace(out)); got != c.want {
			t.Errorf("%s of %q = %q, want %q", c.kind, c.streams, got, c.want)
		}
	}
}

func TestSnapshotThroughPipes(t *testing.T) {
	t.Parallel()
	s := script(t, nil)
	s.addr = secure(t, s.n, "p", 0).root
	s.do("cluster snapshot inspect -", s.do("cluster snapshot save -", "", exitOK, ""), exitOK, "Checksum")
	s.do("cluster snapshot save - -o json", "", exitUsage, "omit -o")
}

func TestNextAddressIsTried(t *testing.T) {
	t.Parallel()
	s := script(t, nil)
	gone := s.addr + ",gone"
	s.do("get sts --addr "+gone+","+s.addr, "", exitOK, "web")
	s.do("get sts --addr "+gone+","+gone+"2", "", exitNoLeader, ",gone2")
}

func TestStallComesBeforeTheTimeout(t *testing.T) {
	t.Parallel()
	for _, args := range []string{"apply", "scale", "restart", "rollout status", "rollout undo"} {
		cmd, _, err := (&app{}).root().Find(strings.Fields(args))
		if err != nil {
			t.Fatal(err)
		}
		if d, err := cmd.Flags().GetDuration("timeout"); err != nil || d <= 2*spec.DefaultProgressDeadline.D() {
			t.Errorf("the default timeout of %s is %v (%v), want more than twice the progress deadline", args, d, err)
		}
	}
}
