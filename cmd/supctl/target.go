package main

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// target is an object that a command line names. Without a name, it means all objects of its kind. Without a kind, it is
// the bare name of a set or a member.
type target struct {
	kind            kindOf
	namespace, name string
}

func (t target) String() string { return t.kind.word + "/" + t.name }

// setsAndMembers are the resources that a bare name may mean.
var setsAndMembers = []client.Resource{client.StatefulSets, client.Members}

// parseKinds parses "sts,members". As in kubectl, "all" means the workloads and their services.
func parseKinds(list string) (out []kindOf, err error) {
	for word := range strings.SplitSeq(list, ",") {
		words := []string{word}
		if word == "all" {
			words = []string{"statefulset", "member", "service"}
		}
		for _, w := range words {
			k, err := parseKind(w)
			if err != nil {
				return nil, err
			}
			if !slices.ContainsFunc(out, func(have kindOf) bool { return have.resource == k.resource }) {
				out = append(out, k)
			}
		}
	}
	return out, nil
}

// parseTargets parses "KIND[,KIND...] [NAME...]" or "KIND/NAME...".
func parseTargets(args []string, ns string) (out []target, err error) {
	if strings.Contains(args[0], "/") {
		for _, arg := range args {
			k, name, err := parseTarget([]string{arg})
			if err != nil {
				return nil, err
			}
			out = append(out, target{k, ns, name})
		}
		return out, nil
	}

	kinds, err := parseKinds(args[0])
	for _, k := range kinds {
		if len(args) == 1 {
			out = append(out, target{k, ns, ""})
		}
		for _, name := range args[1:] {
			out = append(out, target{k, ns, name})
		}
	}
	return out, err
}

// parseBare parses names of sets and members, each with or without "KIND/".
func parseBare(args []string, ns string) (out []target, err error) {
	for _, arg := range args {
		t := target{namespace: ns, name: arg}
		if strings.Contains(arg, "/") {
			if t.kind, t.name, err = parseTarget([]string{arg}); err != nil {
				return nil, err
			}
		}
		out = append(out, t)
	}
	return out, nil
}

// selection holds the flags and rules by which a command selects objects, in addition to its arguments.
type selection struct {
	files    []string
	selector string
	all      bool
	// bare lists the resources for which a command accepts names without a kind. Only these are taken from files.
	bare []client.Resource
	// kindMeansAll lets a kind alone stand for all its objects, without --all.
	kindMeansAll bool
}

func (a *app) selectionFlags(cmd *cobra.Command, s *selection) {
	a.filesFlag(cmd, &s.files)
	cmd.Flags().StringVarP(&s.selector, "selector", "l", "", "select objects by labels, such as app=web,tier!=cache")
	if !s.kindMeansAll {
		cmd.Flags().BoolVar(&s.all, "all", false, "select all objects of the given kind in the namespace")
	}
}

// named returns the targets on the command line, without contacting the daemon.
func (a *app) named(args []string, s selection) (out []target, err error) {
	many := s.all || s.selector != ""
	switch {
	case slices.Contains(args, ""): // an unset variable in a script must not mean "all"
		return nil, usagef("a name must not be empty")
	case len(s.files) > 0 && (len(args) > 0 || many):
		return nil, usagef("-f cannot be combined with names, -l or --all")
	case len(s.files) > 0:
		return a.definedIn(s)
	case len(args) == 0 && many && s.bare != nil:
		args = []string{string(s.bare[0])}
	case len(args) == 0:
		return nil, usagef("at least 1 argument is required: specify KIND NAME or KIND/NAME")
	}

	// A command that accepts bare names reads its first argument as a kind only if names, -l or --all select objects.
	k, kindErr := parseKind(args[0])
	firstIsKind := kindErr == nil && slices.Contains(s.bare, k.resource)
	selectsObjects := len(args) > 1 || many
	if s.bare == nil || (firstIsKind && selectsObjects) {
		out, err = parseTargets(args, a.namespace)
	} else {
		out, err = parseBare(args, a.namespace)
	}

	switch {
	case err != nil:
		return nil, err
	case out[0].name != "" && many:
		return nil, usagef("a name cannot be combined with -l or --all")
	case out[0].name == "" && !many && !s.kindMeansAll:
		return nil, usagef("missing name: expected KIND/NAME or KIND NAME")
	}
	return out, nil
}

// definedIn returns the objects of the selection's files.
func (a *app) definedIn(s selection) (out []target, err error) {
	defs, err := a.load(s.files)
	if err != nil {
		return nil, err
	}
	for _, d := range defs {
		m, word := metaPtr(d.Object)
		k, err := parseKind(word)
		if err != nil {
			return nil, err
		}
		if s.bare == nil || slices.Contains(s.bare, k.resource) {
			out = append(out, target{k, m.Namespace, m.Name})
		}
	}
	if len(out) == 0 {
		return nil, usagef("no statefulset is defined in %s", strings.Join(s.files, ", "))
	}
	return out, nil
}

// onTargets calls f with the selected objects, deduplicated and with their kinds and names resolved. There may be none.
func (a *app) onTargets(ctx context.Context, args []string, s selection, f func(*client.Client, []target) error) error {
	named, err := a.named(args, s)
	if err != nil {
		return err
	}
	c, err := a.client()
	if err != nil {
		return err
	}
	defer c.Close()

	var all []target
	seen := map[string]bool{}
	for _, t := range named {
		found, err := a.resolve(ctx, c, t, s)
		if err != nil {
			return err
		}
		for _, t := range found {
			if key := t.namespace + "/" + t.String(); !seen[key] {
				all = append(all, t)
				seen[key] = true
			}
		}
	}

	if a.ifVersion != 0 && len(all) > 1 {
		return usagef("--if-version requires a single object, but %d are selected", len(all))
	}
	if len(all) == 0 {
		a.notef("No matching objects found in namespace %s.", a.namespace)
	}
	return f(c, all)
}

// resolve finds the kind of a bare name, or the objects of a kind.
func (a *app) resolve(ctx context.Context, c *client.Client, t target, s selection) (out []target, err error) {
	switch {
	case t.kind.word == "" && len(s.bare) == 1:
		t.kind, err = parseKind(string(s.bare[0]))
	case t.kind.word == "":
		t.kind, err = a.setOrMember(ctx, c, t.name)
	case s.bare != nil && !slices.Contains(s.bare, t.kind.resource):
		words := xslices.Map(s.bare, func(r client.Resource) string { return strings.TrimSuffix(string(r), "s") })
		err = usagef("expected a %s, got %s", strings.Join(words, " or a "), t)
	case t.name == "":
		names, err := namesOf(ctx, c, t.kind.resource, client.ReadOptions{Namespace: t.namespace, Selector: s.selector})
		for _, name := range names {
			out = append(out, target{t.kind, t.namespace, name})
		}
		return out, err
	}
	return []target{t}, err
}

func namesOf(ctx context.Context, c *client.Client, r client.Resource, o client.ReadOptions) (names []string, err error) {
	items, _, err := client.List[struct{ Metadata spec.Meta }](ctx, c, r, o)
	for _, it := range items {
		names = append(names, it.Metadata.Name)
	}
	return names, err
}

// inNamespaceOf runs f as if -n had named the target's namespace. A file may define objects in several namespaces.
func (a *app) inNamespaceOf(t target, f func() error) error {
	defer func(was string) { a.namespace = was }(a.namespace)
	if t.namespace != "" {
		a.namespace = t.namespace
	}
	return f()
}

// awaited waits until a change has taken effect.
type awaited func(context.Context) error

// changeEach makes a change to each target, up to the first that fails. With --wait it then waits for all of them,
// under one deadline.
func (a *app) changeEach(ctx context.Context, targets []target, w waitFlags, change func(target) (awaited, error)) error {
	waits := make([]awaited, len(targets))
	for i, t := range targets {
		if err := a.inNamespaceOf(t, func() (err error) { waits[i], err = change(t); return err }); err != nil {
			return err
		}
	}
	if !w.wait {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, w.timeout)
	defer cancel()
	for i, t := range targets {
		if waits[i] == nil {
			continue
		}
		if err := a.inNamespaceOf(t, func() error { return waits[i](ctx) }); err != nil {
			return err
		}
	}
	return nil
}

// alsoKindAndName lets a command with one argument accept "KIND NAME" as well as "KIND/NAME".
func alsoKindAndName(cmd *cobra.Command) *cobra.Command {
	run := cmd.RunE
	cmd.Args = cobra.RangeArgs(1, 2)
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return run(cmd, []string{strings.Join(args, "/")}) }
	return cmd
}

// waitsByDefault turns --wait on. Users of systemctl or kubectl expect to be able to touch the data or the host as soon
// as such a command returns.
func (w *waitFlags) waitsByDefault(cmd *cobra.Command) {
	w.wait = true
	cmd.Flags().Lookup("wait").DefValue = "true"
}
