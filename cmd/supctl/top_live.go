package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
	"golang.org/x/term"

	"supd/supervisor/client"
	"supd/supervisor/sys/xslices"
)

// topScreen is the state of top on a terminal.
type topScreen struct {
	topOptions
	sample   topSample
	at       time.Time  // time of the last successful refresh
	err      error      // why the last refresh failed
	offset   int        // rows scrolled off the top
	cursor   int        // the selected row
	selected client.Ref // the object in that row, as last drawn
	page     int        // rows that fit
	width    int        // columns of the terminal that a line may use
}

// topLive draws top until the user quits, and then restores the terminal.
func (a *app) topLive(ctx context.Context, c *client.Client, o topOptions) (err error) {
	defer func(w io.Writer) { a.stderr = w }(a.stderr)
	a.stderr = io.Discard // warnings would corrupt the screen, which already shows them as problems
	s := &topScreen{topOptions: o, at: a.now()}
	if s.sample, err = takeSample(ctx, c, o); err != nil {
		return err
	}

	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	keys := make(chan string)
	if f, ok := a.stdin.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		fd := int(f.Fd())
		before, rawErr := term.MakeRaw(fd)
		if rawErr != nil {
			return fmt.Errorf("cannot read keys from the terminal: %w. Use --once to print the table instead", rawErr)
		}
		defer func() { err = errors.Join(err, term.Restore(fd, before)) }()
		wg.Go(func() { readKeys(ctx, fd, keys); cancel() })
	}

	a.printf("\x1b[?1049h\x1b[?25l") // the alternate screen, without a cursor
	defer a.printf("\x1b[?25h\x1b[?1049l")
	for pause := o.interval; ctx.Err() == nil && a.written() == nil; {
		nodes, detail := s.nodes, s.detail
		if quit := a.topRound(ctx, c, s, keys, pause); quit {
			break
		}
		pause = o.interval
		if nodes != s.nodes || detail != s.detail {
			pause = 0
		}
	}
	return a.written()
}

// topRound draws the screen and handles keys until the view changes or the next refresh, which starts after pause, is done.
func (a *app) topRound(ctx context.Context, c *client.Client, s *topScreen, keys <-chan string, pause time.Duration) (quit bool) {
	resized := make(chan os.Signal, 1)
	signal.Notify(resized, unix.SIGWINCH)
	defer signal.Stop(resized)
	ctx, cancel := context.WithCancel(ctx)
	o, done := s.topOptions, make(chan struct{})
	defer func() { cancel(); <-done }()

	var sample topSample
	var err error
	go func() {
		defer close(done)
		select {
		case <-time.After(pause):
			sample, err = takeSample(ctx, c, o)
		case <-ctx.Done():
			err = ctx.Err()
		}
	}()

	for o.nodes == s.nodes && o.detail == s.detail {
		a.drawTop(s)
		select {
		case <-done:
			s.err = err
			if err == nil {
				s.sample = sample
				s.at = a.now()
			}
			return false
		case key := <-keys:
			if s.press(key) {
				return true
			}
		case <-resized:
		}
	}
	return false
}

func (s *topScreen) press(key string) (quit bool) {
	if key == "\x03" || key == "\x04" { // Ctrl-C and Ctrl-D
		return true
	}
	if s.detail != (topDetail{}) {
		s.detail = topDetail{}
		return false
	}

	switch key {
	case "q":
		return true
	case "\r", "\n":
		s.detail = topDetail{object: s.selected}
		s.sample.details = nil
	case "l":
		if s.selected.Kind == client.RefMember {
			s.detail = topDetail{object: s.selected, log: true}
			s.sample.details = nil
		}
	case "\t":
		s.nodes = !s.nodes
		s.name = ""
		s.selector = ""
		s.offset = 0
		s.cursor = 0
	case "s":
		s.sortBy = topSorts[(slices.Index(topSorts, s.sortBy)+1)%len(topSorts)]
	case "j", "\x1b[B":
		s.cursor++
	case "k", "\x1b[A":
		s.cursor--
	case " ", "\x1b[6~":
		s.offset += s.page
		s.cursor += s.page
	case "b", "\x1b[5~":
		s.offset -= s.page
		s.cursor -= s.page
	}

	if s.nodes && s.sortBy == "restarts" {
		s.sortBy = ""
	}
	return false
}

// layOut returns the lines for a terminal of this height, and keeps the scrolling within the table.
func (s *topScreen) layOut(height int, now time.Time) []inkedLine {
	out := []inkedLine{{inkBold, s.at.UTC().Format("15:04:05 UTC  ") + headline(s.sample.problems) + "; " + s.sample.ready}}
	if s.err != nil {
		out = []inkedLine{{inkRed, "No update for " + age(&s.at, now) + ". The data below is stale."}, {inkRed, s.err.Error()}}
	}
	if s.detail != (topDetail{}) {
		return s.layOutDetail(out, height)
	}

	problems := s.sample.problems.Items
	for _, p := range problems[:min(len(problems), height/5)] {
		out = append(out, inkedLine{inkOf(p.Severity), problemTitle(p, now)})
	}
	if len(problems) > 0 {
		out = append(out, inkedLine{text: "For causes and suggested fixes, run: supctl status"})
	}

	table := s.sample.table
	table.sortBy = s.sortBy
	table.compact = true
	table.width = s.width
	lines := table.lines()
	out = append(out, inkedLine{}, lines[0])
	rows := lines[1:]

	// Keep the cursor within the table, and scroll so that its row is visible.
	s.page = max(height-len(out)-1, 1)
	s.cursor = max(min(s.cursor, len(rows)-1), 0)
	s.selected = client.Ref{}
	s.offset = max(min(s.offset, s.cursor, len(rows)-s.page), s.cursor-s.page+1, 0)
	if len(rows) > 0 {
		s.selected = table.sorted()[s.cursor].object
		rows[s.cursor].ink = rows[s.cursor].ink.reversed()
	}

	end := min(s.offset+s.page, len(rows))
	foot := "q quit  Tab members/nodes  Enter explain  l log  s sort: " + cmp.Or(s.sortBy, "health")
	if len(rows) > s.page {
		foot += fmt.Sprintf("  %d-%d of %d", s.offset+1, end, len(rows))
	}
	out = slices.Concat(out, rows[s.offset:end], make([]inkedLine, s.page-(end-s.offset)), []inkedLine{{text: foot}})
	return out[:min(len(out), height)]
}

func (a *app) drawTop(s *topScreen) {
	width, height, _ := terminalSize(a.stdout)
	s.width = width - 1
	lines := xslices.Map(s.layOut(height, a.now()), func(l inkedLine) string { return string(a.paint(l.ink, fit(printable(l.text), s.width))) + "\x1b[K" })
	a.printf("\x1b[H%s", drawn(strings.Join(lines, "\r\n")))
}

var oneKey = regexp.MustCompile(`\x1b\[[0-9;]*[A-Za-z~]|.`)

// readKeys sends typed keys until ctx is canceled or the terminal closes. It polls, because a blocked read cannot be
// canceled.
func readKeys(ctx context.Context, fd int, keys chan<- string) {
	const pollMillis = 50
	buf := make([]byte, 256)
	for ctx.Err() == nil {
		ready, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, pollMillis)
		if ready == 0 || errors.Is(err, unix.EINTR) {
			continue
		}
		n := 0
		if err == nil {
			n, err = unix.Read(fd, buf)
		}
		if err != nil || n == 0 {
			return
		}

		for _, key := range oneKey.FindAllString(string(buf[:n]), -1) {
			select {
			case keys <- key:
			case <-ctx.Done():
			}
		}
	}
}
