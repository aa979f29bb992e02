package main

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/test/servertest"
)

func TestTopAndStatus(t *testing.T) {
	t.Parallel()
	n := servertest.Story()
	n.Sicken("default", "web-1", "it says \x1b[2J\nand more")
	addr := serve(t, n)
	var out strings.Builder
	for _, args := range []string{
		"status", "status web", "status web-0 --lines 2", "status node-3", "status -n empty", "status nobody", "status web -o jsonpath={.items[*].title}",
		"top", "top nodes", "top sts/web --sort-by cpu --no-headers", "top pod web-0 -o jsonpath={.members[*].cpuMilli}", "top nobody", "top --sort-by age",
	} {
		r := call(t, t.Context(), n, "", append(strings.Fields(args), "--addr", addr, "--request-timeout", "1m")...)
		fmt.Fprintf(&out, "$ supctl %s\n%s%s= %d\n\n", args, r.stdout, r.stderr, r.status)
	}
	golden(t, "output/top-and-status.txt", out.String())
}

func TestTopFitsAnyHeight(t *testing.T) {
	t.Parallel()
	s := &topScreen{err: errors.New("gone"), sample: topSample{problems: &client.Problems{Items: make([]client.Problem, 9)}, table: topTable{head: []string{"MEMBER"}}}}
	for i := range 50 {
		s.sample.table.rows = append(s.sample.table.rows, topRow{cells: []string{fmt.Sprint("web-", i)}})
	}
	for height := 1; height < 70; height++ {
		s.cursor = 1000
		lines := s.layOut(height, time.Time{})
		if len(lines) != height || (height > 8 && !strings.Contains(fmt.Sprint(lines), "web-49")) {
			t.Errorf("after scrolling to the end, want %d lines and the last member, got %v", height, lines)
		}
	}
}

func TestTopKeepsTheReasonOnANarrowTerminal(t *testing.T) {
	t.Parallel()
	table := topTable{
		head: []string{"MEMBER", "STATE", "ROLE", "NODE", "CPU", "MEMORY", "DISK", "RESTARTS", "WHY"}, width: 79, sortBy: "cpu",
		rows: []topRow{{cells: []string{"shop/postgres-1", "CrashLoop", "replica", "node-2", "250m", "64.0Mi", "1.5Gi", "12", "process main exited with 3"}}},
	}
	lines := table.lines()
	if row := fit(lines[1].text, table.width); !strings.HasSuffix(row, "exited with 3") || !strings.Contains(row, "250m") {
		t.Errorf("got %q, want the reason and the sorted column", row)
	}
}

func TestStatusExitCode(t *testing.T) {
	t.Parallel()
	n := servertest.Story()
	addr := serve(t, n)
	for args, want := range map[string]int{
		"status": exitOK, "status --exit-code": exitFailed, "status --exit-code -o json": exitFailed, "status web --exit-code": exitFailed,
		"status db --exit-code": exitOK, "status node-3 --exit-code": exitOK, "status -n empty --exit-code": exitOK,
	} {
		if r := call(t, t.Context(), n, "", append(strings.Fields(args), "--addr", addr, "--request-timeout", "1m")...); r.status != want || r.stderr != "" {
			t.Errorf("%s: exit status %d, want %d\n%s%s", args, r.status, want, r.stdout, r.stderr)
		}
	}
}

func TestTopOpensTheSelectedMember(t *testing.T) {
	t.Parallel()
	c, err := client.New(serve(t, servertest.Story()), client.Options{RequestTimeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	s := &topScreen{width: 79}
	for _, step := range []struct{ key, want string }{
		{"", "MEMBER"}, {"\r", "command: supctl logs web-1"}, {"q", "MEMBER"}, {" ", "MEMBER"}, {"l", "default/web-0 main three"},
	} {
		if s.press(step.key) {
			t.Fatalf("the key %q made top quit", step.key)
		}
		if s.sample, err = takeSample(t.Context(), c, s.topOptions); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(s.layOut(24, time.Time{})); !strings.Contains(got, step.want) {
			t.Errorf("after %q the screen lacks %q: %s", step.key, step.want, got)
		}
	}
}
