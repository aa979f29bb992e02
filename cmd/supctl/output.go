package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"supd/configs/definition"
	"supd/supervisor/client"
	"supd/supervisor/spec"
)

// The output formats for objects.
const (
	objectForms = "json yaml name jsonpath"
	getForms    = "wide json yaml name jsonpath"
)

// isData reports whether the output format is machine-readable.
func (a *app) isData() bool {
	return a.output != "" && a.output != "wide" && !strings.HasPrefix(a.output, customColumns)
}

// toYAML writes a JSON document as YAML, with its keys in the same order.
func toYAML(doc json.RawMessage) (string, error) {
	text, err := definition.EncodeYAML(doc)
	return string(text), err
}

// writeDoc writes one JSON document in the requested format: json, yaml or jsonpath.
func (a *app) writeDoc(doc []byte) error {
	form, expr, _ := strings.Cut(a.output, "=")
	switch form {
	case "yaml":
		text, err := toYAML(doc)
		if err != nil {
			return err
		}
		a.printData(text)
	case "jsonpath":
		text, err := jsonPath(expr, doc)
		if err != nil {
			return usagef("%v", err)
		}
		if text != "" && !strings.HasSuffix(text, "\n") {
			text += "\n"
		}
		a.printData(text)
	default:
		var b bytes.Buffer
		if err := json.Indent(&b, bytes.TrimSpace(doc), "", "  "); err != nil {
			return spec.Errorf(spec.CodeInternal, "cannot decode the daemon's response: %v", err)
		}
		a.printJSON(b.Bytes())
	}
	return a.written()
}

// writeValue is writeDoc for a value.
func (a *app) writeValue(v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return spec.Errorf(spec.CodeInternal, "cannot encode the output: %v", err)
	}
	return a.writeDoc(b)
}

// metaOf decodes an object's metadata.
func metaOf(raw json.RawMessage) (spec.Meta, error) {
	var o struct {
		Metadata spec.Meta `json:"metadata"`
	}
	err := decodeObject(raw, &o)
	return o.Metadata, err
}

// decodeObject decodes one object of a response into v.
func decodeObject(raw json.RawMessage, v any) error {
	if err := json.Unmarshal(raw, v); err != nil {
		return spec.Errorf(spec.CodeInternal, "cannot decode an object in the daemon's response: %v", err)
	}
	return nil
}

// writeObjects writes objects of a kind as names, definitions or a table.
func (a *app) writeObjects(k kindOf, items []json.RawMessage, allNamespaces bool) error {
	switch a.output {
	case "name":
		for _, it := range items {
			m, err := metaOf(it)
			if err != nil {
				return err
			}
			a.printf("%s/%s\n", k.word, m.Name)
		}
		return nil
	case "hcl":
		for _, it := range items {
			text, err := definitionIn("hcl", k, it)
			if err != nil {
				return err
			}
			a.printData(text)
		}
		return nil
	}

	g, err := a.grid(k, items, allNamespaces)
	if err != nil {
		return err
	}
	a.printf("%s", g)
	return a.noteStopped(k, items)
}

func (a *app) grid(k kindOf, items []json.RawMessage, allNamespaces bool) (grid, error) {
	g := grid{shape: shape{namespace: allNamespaces}}
	c := columnsOf[k.resource]

	// The optional columns are shown only if some row has a value in one of them.
	for _, name := range c.sometimes {
		at := slices.Index(slices.Concat(c.head, c.wide), name)
		for _, it := range items {
			words, wide, err := c.row(it, a.now())
			if err != nil {
				return g, err
			}
			g.shape.sometimes = g.shape.sometimes || slices.Concat(words, wide)[at] != "-"
		}
	}

	if !a.listing.noHeaders {
		g.head = a.head(k, g.shape)
	}
	for _, it := range items {
		row, err := a.row(k, it, g.shape)
		if err != nil {
			return g, err
		}
		g.rows = append(g.rows, row)
	}
	return g, nil
}

func (a *app) head(k kindOf, s shape) []string {
	c := columnsOf[k.resource]
	var out []string
	if s.namespace && k.resource.Namespaced() {
		out = append(out, "NAMESPACE")
	}
	out = append(out, c.words(c.head, c.head, s)...)
	if a.output == "wide" {
		out = append(out, c.words(c.wide, c.wide, s)...)
	}
	return a.listing.head(out)
}

func (a *app) row(k kindOf, raw json.RawMessage, s shape) ([]string, error) {
	c := columnsOf[k.resource]
	words, wide, err := c.row(raw, a.now())
	if err != nil {
		return nil, err
	}

	var out []string
	if s.namespace && k.resource.Namespaced() {
		m, err := metaOf(raw)
		if err != nil {
			return nil, err
		}
		out = append(out, dash(m.Namespace))
	}

	if a.listing.showKind && k.resource != client.Events {
		words[0] = k.word + "/" + words[0]
	}
	out = append(out, c.words(c.head, words, s)...)
	if a.output == "wide" {
		out = append(out, c.words(c.wide, wide, s)...)
	}
	return a.listing.row(out, raw)
}

// itemsOf returns the items of a list response.
func itemsOf(doc []byte) ([]json.RawMessage, error) {
	var l spec.List[json.RawMessage]
	if err := json.Unmarshal(doc, &l); err != nil {
		return nil, spec.Errorf(spec.CodeInternal, "cannot decode the daemon's response: %v", err)
	}
	return l.Items, nil
}

// liveTable writes rows as they arrive. Columns only grow, so rows stay mostly aligned without being redrawn.
type liveTable struct {
	out    io.Writer
	widths []int
}

func (t *liveTable) write(row []string) error {
	if row == nil { // the header, with --no-headers
		return nil
	}
	var b strings.Builder
	for i, c := range row {
		c = printable(c)
		if i == len(t.widths) {
			t.widths = append(t.widths, 0)
		}
		t.widths[i] = max(t.widths[i], len([]rune(c)))
		b.WriteString(c)
		if i < len(row)-1 {
			b.WriteString(strings.Repeat(" ", t.widths[i]-len([]rune(c))+3))
		}
	}
	_, err := io.WriteString(t.out, strings.TrimRight(b.String(), " ")+"\n")
	return err
}

// isConnectionError reports whether err is a connection failure, after which a reader retries.
func isConnectionError(err error) bool {
	return errors.Is(err, io.EOF) || spec.CodeOf(err) == spec.CodeNoLeader
}

// retryPause is how long a reader waits before it connects again.
const retryPause = 300 * time.Millisecond
