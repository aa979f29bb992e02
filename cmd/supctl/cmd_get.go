package main

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/sys/retry"
)

func (a *app) getCommand() *cobra.Command {
	var g getFlags
	s := selection{kindMeansAll: true}
	cmd := &cobra.Command{
		Use:   "get KIND[,KIND...] [NAME...] | -f FILE",
		Short: "List objects as a table, JSON, YAML or HCL",
		Long: `List all objects of one or more kinds, the objects that you name, or the objects that a file
defines. The kind "all" means statefulsets, members and services. With -o hcl, the output is a
definition that you can pass to supctl apply.

For a service, the column NOT READY TOO shows whether its DNS name also includes the members
that are not ready.

Exit status: 0 success, 2 usage error, 3 not found, 4 refused or access revoked while watching,
5 daemon unreachable.`,
		Example: `  supctl get members -o wide
  supctl get sts,members --show-labels
  supctl get members --sort-by .status.restarts -o custom-columns=NAME:.metadata.name,NODE:.spec.node
  supctl get sts web -o jsonpath='{.status.readyReplicas}'
  supctl get m -w -l app=web`,
		Annotations: map[string]string{outputs: getForms + " hcl custom-columns"},
	}
	g.add(cmd)
	a.listing.add(cmd)
	a.filesFlag(cmd, &s.files)
	cmd.Flags().BoolVar(&g.ignoreMissing, "ignore-not-found", false, "do not fail if an object does not exist")
	cmd.RunE = a.do(func(cmd *cobra.Command, args []string) error {
		if err := a.listing.parse(a.output); err != nil {
			return err
		}
		targets, err := a.named(args, s)
		if err != nil {
			return err
		}
		g.watch = g.watch || a.listing.watchOnly
		return a.get(cmd.Context(), targets, g)
	})
	return cmd
}

func (a *app) psCommand() *cobra.Command {
	var g getFlags
	cmd := &cobra.Command{
		Use:   "ps [NAME]",
		Short: "List all members, or the members of one set",
		Long: "List members, including stopped ones, in the same format as supctl get members.\n\n" +
			"Exit status: 0 success, 2 usage error, 5 daemon unreachable.",
		Example:     "  supctl ps\n  supctl ps web -o wide",
		Args:        cobra.MaximumNArgs(1),
		Annotations: map[string]string{outputs: getForms},
	}
	g.add(cmd)

	cmd.RunE = a.do(func(cmd *cobra.Command, args []string) error {
		if len(args) == 1 {
			name, err := setKind.parseName(args[0])
			if err != nil {
				return err
			}
			a.listing.fieldSelector = "spec.set=" + name
		}
		if err := a.listing.parse(a.output); err != nil {
			return err
		}
		return a.get(cmd.Context(), []target{{kind: memberKind}}, g)
	})
	return cmd
}

// getFlags are the flags that filter a read.
type getFlags struct {
	watch, all bool
	selector   string
	about      string // for events: the object that they are about

	ignoreMissing bool
}

func (g *getFlags) add(cmd *cobra.Command) {
	cmd.Flags().BoolVarP(&g.watch, "watch", "w", false, "keep running and print changes")
	cmd.Flags().BoolVarP(&g.all, "all-namespaces", "A", false, "list objects in all namespaces")
	cmd.Flags().StringVarP(&g.selector, "selector", "l", "", "filter by labels, such as app=web,tier!=cache")
}

func (a *app) checkGet(targets []target, g getFlags) error {
	switch {
	case targets[0].name != "" && (g.all || g.selector != ""):
		return usagef("a name cannot be combined with -A or -l")
	case g.watch && len(targets) > 1:
		return usagef("-w can watch only a single object or a single kind")
	case g.watch && a.output == "hcl":
		return usagef("-w cannot be combined with -o hcl")
	}
	for _, t := range targets {
		if a.output == "hcl" && defined[t.kind.resource] == "" {
			return noDefinition(t.kind)
		}
		if err := a.listing.check(t.kind); err != nil {
			return err
		}
	}
	return nil
}

// ofKind holds the objects of one kind that get has read.
type ofKind struct {
	kind  kindOf
	doc   json.RawMessage // the last complete response
	items []json.RawMessage
}

func (a *app) get(ctx context.Context, targets []target, g getFlags) error {
	if err := a.checkGet(targets, g); err != nil {
		return err
	}
	c, err := a.client()
	if err != nil {
		return err
	}
	defer c.Close()
	if t := targets[0]; g.watch {
		return a.inNamespaceOf(t, func() error { return a.watch(ctx, c, t.kind, strings.Fields(t.name), a.getOptions(t.kind, g)) })
	}

	found, err := a.readTargets(ctx, c, targets, g)
	switch {
	case err != nil || len(found) == 0:
		return err
	case a.isData() && a.output != "name" && a.output != "hcl":
		return a.writeFound(found, len(targets) == 1 && !a.listing.rearranges())
	}

	g.all = g.all || slices.ContainsFunc(targets, func(t target) bool { return t.namespace != "" && t.namespace != a.namespace })
	if err := a.writeTables(found, g); err != nil {
		return err
	}

	// Unplaced members are mentioned only below an unfiltered table of members.
	i := slices.IndexFunc(found, func(f ofKind) bool { return f.kind.resource == client.Members })
	filtered := targets[0].name != "" || g.selector != "" || a.listing.fieldSelector != ""
	if i < 0 || filtered || a.isData() {
		return nil
	}
	return a.printUnplaced(ctx, c, found[i].doc, a.getOptions(found[i].kind, g))
}

func (a *app) getOptions(k kindOf, g getFlags) client.ReadOptions {
	o := client.ReadOptions{Selector: g.selector, For: g.about}
	if !g.all {
		o.Namespace = a.namespace
	}
	o.Usage = k.resource == client.Volumes && ((a.output != "" && a.output != "name") || a.listing.rearranges())
	return o
}

// readTargets reads the targets, and returns them by kind, selected and sorted.
func (a *app) readTargets(ctx context.Context, c *client.Client, targets []target, g getFlags) (found []ofKind, err error) {
	for _, t := range targets {
		doc, items, err := readTarget(ctx, c, t, a.getOptions(t.kind, g))
		if g.ignoreMissing && spec.CodeOf(err) == spec.CodeNotFound {
			continue
		}
		if err != nil {
			return nil, err
		}

		i := slices.IndexFunc(found, func(f ofKind) bool { return f.kind.resource == t.kind.resource })
		if i < 0 {
			i = len(found)
			found = append(found, ofKind{kind: t.kind})
		}
		if t.kind.resource == client.Events && !a.isData() {
			slices.SortStableFunc(items, byEventTime)
		}
		found[i].doc = doc
		found[i].items = append(found[i].items, items...)
	}

	for i := range found {
		if found[i].items, err = a.listing.arrange(found[i].items); err != nil {
			return nil, err
		}
	}
	return found, nil
}

func readTarget(ctx context.Context, c *client.Client, t target, o client.ReadOptions) (doc json.RawMessage, items []json.RawMessage, err error) {
	if t.name != "" {
		doc, _, err = c.GetRaw(ctx, t.kind.resource, t.namespace, t.name, o)
		return doc, []json.RawMessage{doc}, err
	}
	if doc, _, err = c.ListRaw(ctx, t.kind.resource, o); err == nil {
		items, err = itemsOf(doc)
	}
	return doc, items, err
}

// writeFound writes one document: either the daemon's response unchanged, or a List of all objects.
func (a *app) writeFound(found []ofKind, asAnswered bool) error {
	if asAnswered {
		return a.writeDoc(found[0].doc)
	}
	l := spec.List[json.RawMessage]{APIVersion: spec.APIVersion, Kind: "List", Items: []json.RawMessage{}}
	for _, f := range found {
		l.Items = append(l.Items, f.items...)
	}
	return a.writeValue(l)
}

// writeTables writes one table for each kind, or reports that nothing was found.
func (a *app) writeTables(found []ofKind, g getFlags) error {
	a.listing.showKind = a.listing.showKind || len(found) > 1
	var empty []string
	for i, f := range found {
		if len(f.items) == 0 {
			empty = append(empty, f.kind.word+"s")
			continue
		}
		if i > len(empty) && !a.isData() && !a.listing.noHeaders {
			a.printf("\n")
		}
		if err := a.writeObjects(f.kind, f.items, g.all); err != nil {
			return err
		}
	}

	if len(empty) < len(found) || a.isData() || g.ignoreMissing {
		return nil
	}
	such, where := "", "namespace "+a.namespace
	if g.all || !found[0].kind.resource.Namespaced() {
		where = "the cluster"
	}
	if a.listing.fieldSelector != "" {
		such = " with " + a.listing.fieldSelector
	}
	a.notef("No %s%s found in %s.", strings.Join(empty, " or "), such, where)
	return nil
}

// printUnplaced reports the members that are missing from the list because they are not assigned to a node yet.
func (a *app) printUnplaced(ctx context.Context, c *client.Client, members []byte, o client.ReadOptions) error {
	var have spec.List[spec.Member]
	if err := json.Unmarshal(members, &have); err != nil {
		return spec.Errorf(spec.CodeInternal, "cannot decode the daemon's response: %v", err)
	}
	placed := map[string]bool{}
	for _, m := range have.Items {
		placed[m.Metadata.Namespace+"/"+m.Metadata.Name] = true
	}

	sets, _, err := client.List[spec.StatefulSet](ctx, c, client.StatefulSets, o)
	if err != nil {
		return err
	}
	for _, s := range sets {
		start := 0
		if s.Spec.Ordinals != nil {
			start = s.Spec.Ordinals.Start
		}
		for i := range desiredReplicas(&s) {
			name := spec.MemberName(s.Metadata.Name, start+i)
			if placed[s.Metadata.Namespace+"/"+name] {
				continue
			}
			explain := "supctl explain " + name
			if s.Metadata.Namespace != a.namespace { // even the default one, if it is not the current one
				explain += " -n " + s.Metadata.Namespace
			}
			is := "is not assigned to a node yet"
			if s.Status != nil && s.Status.Stopped != nil {
				is = "is stopped"
			}
			a.notef("%s %s. For details, run: %s", name, is, explain)
		}
	}
	return nil
}

func byEventTime(x, y json.RawMessage) int {
	var a, b struct {
		At time.Time `json:"at"`
	}
	// An object that cannot be decoded is reported when its row is built.
	if json.Unmarshal(x, &a) != nil || json.Unmarshal(y, &b) != nil {
		return 0
	}
	return a.At.Compare(b.At)
}

// watch prints objects and then every change, until Ctrl-C. When a stream closes, watch reopens it at or after the last
// index that it received.
func (a *app) watch(ctx context.Context, c *client.Client, k kindOf, names []string, o client.ReadOptions) error {
	name := ""
	if len(names) == 1 {
		name = names[0]
		o.Namespace = a.namespace
		if _, _, err := c.GetRaw(ctx, k.resource, o.Namespace, name, client.ReadOptions{}); err != nil {
			return err
		}
	}

	v := &watchView{app: a, kind: k, all: o.Namespace == "", table: &liveTable{out: a.stdout}}
	connected := false
	for ctx.Err() == nil {
		index, err := v.stream(ctx, c, name, o)
		if index > 0 {
			o.MinIndex = index
			connected = true
		}
		if ctx.Err() != nil {
			break
		}
		if err != nil {
			temporary := isConnectionError(err) || spec.CodeOf(err) == spec.CodeConflict
			if !temporary || !connected {
				return err
			}
		}
		retry.Pause(ctx, retryPause)
	}
	return nil
}

// watchView prints a watch stream in the selected output format.
type watchView struct {
	app   *app
	kind  kindOf
	all   bool
	table *liveTable
	shape shape
	begun bool
	first []json.RawMessage // before the first bookmark
	seen  resumed
}

func (v *watchView) stream(ctx context.Context, c *client.Client, name string, o client.ReadOptions) (uint64, error) {
	w, err := c.Watch(ctx, v.kind.resource, name, 0, o)
	if err != nil {
		return 0, err
	}
	defer w.Close()
	if !v.begun {
		v.first = nil
		v.seen = resumed{events: v.kind.resource == client.Events}
	}
	v.seen.begin()

	var index uint64
	for {
		ev, err := w.Next()
		if err != nil {
			return index, err
		}
		index = ev.Index
		changes, err := v.seen.changes(ev)
		if err != nil {
			return index, err
		}
		for _, ev := range changes {
			if err := v.show(ev); err != nil {
				return index, err
			}
		}
	}
}

func (v *watchView) show(ev client.WatchEvent) error {
	switch {
	case ev.Type == client.WatchBookmark:
		if v.begun {
			return nil
		}
		v.begun = true
		return v.showFirst()
	case !v.begun:
		v.first = append(v.first, ev.Object)
		return nil
	}
	if ev.Type == client.WatchDeleted {
		return v.showOne(withField(ev.Object, `"deleted":true`), true)
	}
	return v.showOne(ev.Object, false)
}

// showFirst writes the initial objects, and sizes the columns to fit them.
func (v *watchView) showFirst() error {
	var err error
	if v.first, err = v.app.listing.arrange(v.first); err != nil {
		return err
	}
	if v.app.listing.watchOnly {
		v.first = nil
	}

	if v.app.isData() {
		for _, o := range v.first {
			if err := v.showOne(o, false); err != nil {
				return err
			}
		}
		return nil
	}

	g, err := v.app.grid(v.kind, v.first, v.all)
	if err != nil {
		return err
	}
	v.shape = g.shape
	for _, row := range append([][]string{g.head}, g.rows...) {
		for i, cell := range row {
			if i == len(v.table.widths) {
				v.table.widths = append(v.table.widths, 0)
			}
			v.table.widths[i] = max(v.table.widths[i], len([]rune(printable(cell))))
		}
	}

	for _, row := range append([][]string{g.head}, g.rows...) {
		if err := v.table.write(row); err != nil {
			return err
		}
	}
	return nil
}

func (v *watchView) showOne(raw json.RawMessage, deleted bool) error {
	a := v.app
	if selected, err := a.listing.arrange([]json.RawMessage{raw}); err != nil || len(selected) == 0 {
		return err
	}
	m, err := metaOf(raw)
	if err != nil {
		return err
	}

	switch {
	case a.output == "name":
		a.printf("%s/%s\n", v.kind.word, m.Name)
		return a.written()
	case a.output == "json":
		a.printJSON(raw)
		return a.written()
	case a.output == "yaml":
		a.printf("---\n")
		return a.writeDoc(raw)
	case a.isData():
		return a.writeDoc(raw)
	case deleted:
		a.printf("%s/%s deleted\n", v.kind.word, m.Name)
		return a.written()
	}

	row, err := a.row(v.kind, raw, v.shape)
	if err != nil {
		return err
	}
	return v.table.write(row)
}
