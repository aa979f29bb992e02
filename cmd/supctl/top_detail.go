package main

import (
	"bufio"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/text"

	"supd/supervisor/client"
)

// topDetail is what top shows in place of its table: the explanation of an object, or a member's log. The zero value
// means the table.
type topDetail struct {
	object client.Ref
	log    bool
}

// Limits for reading the log that top shows.
const (
	topLogLines   = 200
	topLogTimeout = 5 * time.Second
)

// read returns the lines to show. An error is shown as the last line.
func (d topDetail) read(ctx context.Context, c *client.Client) []string {
	read := d.readExplanation
	if d.log {
		read = d.readLog
	}
	lines, err := read(ctx, c)
	if err != nil {
		return append(lines, "(unavailable: "+err.Error()+")")
	}
	if len(lines) == 0 {
		return []string{"(empty)"}
	}
	return lines
}

func (d topDetail) readExplanation(ctx context.Context, c *client.Client) ([]string, error) {
	resource := client.Members
	if d.object.Kind == client.RefNode {
		resource = client.Nodes
	}
	x, err := c.Explain(ctx, resource, d.object.Namespace, d.object.Name)
	if err != nil {
		return nil, err
	}
	lines := []string{"state:   " + x.Actual, "desired: " + x.Wanted, "rule:    " + x.Rule, "next:    " + x.Next}
	if x.Command != "" {
		lines = append(lines, "command: "+x.Command)
	}
	return append(lines, x.Details...), nil
}

func (d topDetail) readLog(ctx context.Context, c *client.Client) (lines []string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, topLogTimeout)
	defer cancel()
	r, err := c.Logs(ctx, d.object.Namespace, d.object.Name, client.LogOptions{Tail: topLogLines})
	if err != nil {
		return nil, err
	}
	defer r.Close()
	scanner := bufio.NewScanner(r)
	for scanner.Scan() {
		lines = append(lines, scanner.Text())
	}
	return lines, scanner.Err()
}

// layOutDetail fills the terminal below head with the beginning of an explanation or the end of a log.
func (s *topScreen) layOutDetail(head []inkedLine, height int) []inkedLine {
	head = append(head, inkedLine{inkBold, s.detail.object.Kind + "/" + s.detail.object.Name})
	var body []inkedLine
	for _, line := range s.sample.details {
		for part := range strings.SplitSeq(text.WrapText(printable(line), max(s.width, 1)), "\n") {
			body = append(body, inkedLine{text: part})
		}
	}
	room := max(height-len(head)-1, 0)
	if s.detail.log {
		body = body[max(len(body)-room, 0):]
	}
	body = body[:min(len(body), room)]
	out := slices.Concat(head, body, make([]inkedLine, room-len(body)), []inkedLine{{text: "press any key to go back"}})
	return out[:min(len(out), height)]
}
