package main

import (
	"strings"
	"testing"
	"time"
)

func TestPlainProgressIsBrief(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	now := time.Unix(0, 0)
	p := (&app{stderr: &out, now: func() time.Time { return now }}).progress()
	p.showVerdict("web", nil, verdict{note: "0 ready", detail: "not ready: w-0, w-1, w-2, w-3, w-4, w-5, w-6"})
	p.showVerdict("web", nil, verdict{note: "0 ready", detail: "w-0 starts"})
	p.showVerdict("web", nil, verdict{note: "1 ready", detail: "w-1 starts"})
	for range 3 {
		p.showVerdict("web", nil, verdict{note: "1 ready", detail: "w-1 says \x1b[2J"})
		now = now.Add(plainPause)
	}
	want := "web: 0 ready (not ready: w-0, w-1, w-2, w-3, w-4 and 2 more)\nweb: 1 ready (w-1 starts)\nweb: 1 ready (w-1 says \\x1b[2J)\n"
	if out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}

func TestPlainProgressDoesNotRepeatItsLastLine(t *testing.T) {
	t.Parallel()
	for detail, want := range map[string]string{
		"":          "web: 3 ready\n",
		"not noted": "web: 3 ready (not noted)\nweb: 3 ready\n",
	} {
		var out strings.Builder
		p := &progress{out: &out, now: time.Now}
		p.showVerdict("web", nil, verdict{note: "3 ready", detail: detail})
		p.finish("", "3 ready")
		if out.String() != want {
			t.Errorf("got %q, want %q", out.String(), want)
		}
	}
}

func TestProgressOnATerminalIsOneLine(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	p := &progress{out: &out, now: time.Now, terminal: true}
	p.showVerdict("web", []byte(`{"status": {"progress": {"done": 1, "total": 4}}}`), verdict{note: "1 ready", detail: strings.Repeat("界", 40)})
	p.finish("", "4 ready")
	want := "\r\x1b[Kweb: [####------------] 1 ready (" + strings.Repeat("界", 21) + "...\r\x1b[Kweb: [################] 4 ready\n"
	if out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}

func TestOnlyLongCopiesShowProgress(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	now := time.Unix(0, 0)
	m := (&app{stderr: &out, now: func() time.Time { return now }}).copyMeter("dump", 20<<10)
	for range 15 {
		now = now.Add(time.Second)
		if _, err := m.Write(make([]byte, 1<<10)); err != nil {
			t.Fatal(err)
		}
	}
	if want := "dump: copying (10s left, 10.0 KiB of 20.0 KiB, 1.0 KiB/s)\n"; out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}

func TestStopProgressNeedsNoSummary(t *testing.T) {
	t.Parallel()
	for condition, want := range map[string]string{
		`"summary": "still to stop: web-0", "message": "any words"`: "still to stop: web-0",
		`"message": "from an older daemon; in two clauses"`:         "from an older daemon; in two clauses",
	} {
		set := `{"status": {"stopped": {}, "conditions": [{"type": "Progressing", "reason": "Stopping", ` + condition + `}]}}`
		got, err := stoppedJudge(target{name: "web"})([]byte(set))
		if err != nil || got != (verdict{note: want}) {
			t.Errorf("with %s got %+v (%v), want the note %q", condition, got, err, want)
		}
	}
}

func TestAResultIsShownWithoutEarlierProgress(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	p := &progress{out: &out, now: time.Now}
	p.finish("statefulset/db", "backup nightly succeeded on db-0")
	if got := out.String(); got != "statefulset/db: backup nightly succeeded on db-0\n" {
		t.Errorf("got %q, want the result of the backup", got)
	}
}
