package main

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// customColumns is the prefix of the -o value that lists custom columns.
const customColumns = "custom-columns="

// listing controls which objects get shows, in which order and with which columns. The zero value changes nothing.
type listing struct {
	noHeaders, showLabels, showKind, watchOnly bool
	labelColumns                               []string
	sortBy, fieldSelector                      string

	// From parse:
	order   objectField
	rules   []fieldRule
	heads   []string // of custom columns
	columns []objectField
}

// fieldRule is one term of a field selector.
type fieldRule struct {
	field objectField
	value string
	not   bool
}

func (l *listing) add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.BoolVar(&l.noHeaders, "no-headers", false, "do not print table headers")
	f.BoolVar(&l.showLabels, "show-labels", false, "add a column with all labels")
	f.BoolVar(&l.showKind, "show-kind", false, "print names as KIND/NAME")
	f.BoolVar(&l.watchOnly, "watch-only", false, "watch for changes without listing the existing objects first")
	f.StringSliceVarP(&l.labelColumns, "label-columns", "L", nil, "add a column for each of these labels")
	f.StringVar(&l.sortBy, "sort-by", "", "sort by a field of the JSON output, such as .status.restarts")
	f.StringVar(&l.fieldSelector, "field-selector", "", "filter by fields, such as spec.node=node-1,status.phase!=Running")
}

// parse reads the fields that the flags and -o name.
func (l *listing) parse(output string) (err error) {
	if l.sortBy != "" {
		if l.order, err = parseField(l.sortBy); err != nil {
			return err
		}
	}

	for term := range strings.FieldsFuncSeq(l.fieldSelector, func(r rune) bool { return r == ',' }) {
		path, value, ok := strings.Cut(term, "=")
		if !ok {
			return usagef("invalid term %q in --field-selector: expected FIELD=VALUE or FIELD!=VALUE", term)
		}
		path, not := strings.CutSuffix(path, "!")
		f, err := parseField(path)
		if err != nil {
			return err
		}
		l.rules = append(l.rules, fieldRule{f, strings.TrimSpace(strings.TrimPrefix(value, "=")), not})
	}

	columns, ok := strings.CutPrefix(output, customColumns)
	if !ok {
		return nil
	}
	for column := range strings.SplitSeq(columns, ",") {
		head, path, ok := strings.Cut(column, ":")
		if !ok {
			return usagef("invalid custom column %q: expected HEADER:FIELD, such as NAME:.metadata.name", column)
		}
		f, err := parseField(path)
		if err != nil {
			return err
		}
		l.heads = append(l.heads, head)
		l.columns = append(l.columns, f)
	}
	return nil
}

// check refuses to select or sort by a field that the kind does not have.
func (l *listing) check(k kindOf) error {
	for _, r := range l.rules {
		if err := r.field.check(k); err != nil {
			return err
		}
	}
	return l.order.check(k)
}

func (l *listing) rearranges() bool { return l.sortBy != "" || len(l.rules) > 0 }

// arrange returns the items that match the field selector, in the order of --sort-by.
func (l *listing) arrange(items []json.RawMessage) ([]json.RawMessage, error) {
	if !l.rearranges() {
		return items, nil
	}

	out, keys := []json.RawMessage{}, map[string]string{}
	for _, raw := range items {
		object, err := decodeAny(raw)
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(l.rules, func(r fieldRule) bool { return !r.holds(object) }) {
			continue
		}
		out = append(out, raw)
		if l.sortBy != "" {
			keys[string(raw)] = l.order.in(object)
		}
	}

	if l.sortBy != "" {
		slices.SortStableFunc(out, func(x, y json.RawMessage) int { return compareValues(keys[string(x)], keys[string(y)]) })
	}
	return out, nil
}

func (r fieldRule) holds(object any) bool {
	got := r.field.in(object)
	return (got == r.value || (got == "" && r.value == "false")) != r.not // JSON leaves out some fields that are false
}

// head returns the table header, given the kind's default header.
func (l *listing) head(usual []string) []string {
	if l.columns != nil {
		usual = slices.Clone(l.heads)
	}
	for _, key := range l.labelColumns {
		usual = append(usual, strings.ToUpper(key[strings.LastIndex(key, "/")+1:]))
	}
	if l.showLabels {
		usual = append(usual, "LABELS")
	}
	return usual
}

// row returns an object's row, given its default row.
func (l *listing) row(usual []string, raw json.RawMessage) ([]string, error) {
	if l.columns != nil {
		object, err := decodeAny(raw)
		if err != nil {
			return nil, err
		}
		usual = nil
		for _, f := range l.columns {
			usual = append(usual, cmp.Or(joinLines(f.in(object)), "<none>"))
		}
	}

	if len(l.labelColumns) == 0 && !l.showLabels {
		return usual, nil
	}
	m, err := metaOf(raw)
	for _, key := range l.labelColumns {
		usual = append(usual, dash(m.Labels[key]))
	}
	if l.showLabels {
		usual = append(usual, dash(labelsWord(m.Labels)))
	}
	return usual, err
}
