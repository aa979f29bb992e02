package main

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"supd/supervisor/client"
	"supd/supervisor/spec"
)

// topOptions select what top shows.
type topOptions struct {
	nodes                             bool
	namespace, name, selector, sortBy string
	interval                          time.Duration
	detail                            topDetail
}

// topSorts are the values of --sort-by.
var topSorts = []string{"", "cpu", "memory", "disk", "restarts"}

func (a *app) topCommand() *cobra.Command {
	var o topOptions
	var once, all, noHeaders bool
	cmd := &cobra.Command{
		Use:   "top [members|nodes] [NAME]",
		Short: "Show resource usage of members or nodes, unhealthy ones first",
		Long: `Show the state, role, CPU, memory and disk usage and restart count of each member, and the
reason if it is unhealthy. supctl top nodes shows a similar table for nodes. The command covers
all namespaces unless you specify -n. NAME limits the table to one set, member or node.

CPU usage is in millicores (1000m is one CPU). For a node, the disk columns show the disk that
holds the volumes or the disk that holds supd's state, whichever is fuller.
A "-" means that the value could not be measured.

On a terminal, the table refreshes continuously, below a list of the most severe problems:

  Tab                switch between members and nodes
  s                  change the sort order
  arrow, page keys   select a row
  Enter              explain the state of the selected row
  l                  show the log of the selected member
  q, Ctrl-C          quit

With --once, or if the output is not a terminal, the table is printed once. Use -o to get exact
numbers.

Exit status: 0 success, 3 not found, 4 permission denied, 5 daemon unreachable.`,
		Example: `  supctl top
  supctl top nodes
  supctl top web --once --sort-by memory`,
		Args:        cobra.MaximumNArgs(2),
		Annotations: map[string]string{outputs: "json yaml jsonpath"},
	}
	f := cmd.Flags()
	f.BoolVar(&once, "once", false, "print the table once and exit")
	f.BoolVar(&noHeaders, "no-headers", false, "print the table once, without headers")
	f.BoolVarP(&all, "all-namespaces", "A", false, "cover all namespaces, even if -n is given")
	f.StringVarP(&o.selector, "selector", "l", "", "filter by labels, such as app=web,tier!=cache")
	f.StringVar(&o.sortBy, "sort-by", "", "sort by cpu, memory, disk or restarts, highest first")
	f.Var(durationValue(&o.interval, 2*time.Second), "interval", "time between refreshes")
	cmd.RunE = a.do(func(cmd *cobra.Command, args []string) error {
		o.namespace = a.overviewNamespace(all)
		if err := o.parse(args); err != nil {
			return err
		}
		c, err := a.client()
		if err != nil {
			return err
		}
		defer c.Close()
		if _, _, terminal := terminalSize(a.stdout); terminal && !once && !noHeaders && !a.isData() {
			return a.topLive(cmd.Context(), c, o)
		}
		sample, err := takeSample(cmd.Context(), c, o)
		if err != nil {
			return err
		}
		if a.isData() {
			return a.writeValue(sample.stats)
		}
		sample.table.sortBy = o.sortBy
		if lines := sample.table.lines(); noHeaders {
			a.printLines(lines[1:])
		} else {
			a.printLines(lines)
		}
		return nil
	})
	return cmd
}

// parse reads the kind and name from the arguments, and validates the flags.
func (o *topOptions) parse(args []string) error {
	if len(args) == 1 {
		args = strings.SplitN(args[0], "/", 2)
	}
	if len(args) > 0 {
		k, err := parseKind(args[0])
		if err == nil && slices.Contains([]client.Resource{client.Members, client.StatefulSets, client.Nodes}, k.resource) {
			o.nodes = k.resource == client.Nodes
			args = args[1:]
		}
	}

	switch {
	case len(args) > 1:
		return usagef("invalid kind %q for top: expected members or nodes", args[0])
	case !slices.Contains(topSorts, o.sortBy) || (o.nodes && o.sortBy == "restarts"):
		return usagef("invalid value %q for --sort-by: expected cpu, memory, disk or (for members only) restarts", o.sortBy)
	case o.interval < 100*time.Millisecond:
		return usagef("--interval must be at least 100ms")
	case len(args) == 1:
		o.name = args[0]
	}
	return nil
}

// topSample is the data for one refresh of top.
type topSample struct {
	problems *client.Problems
	stats    client.Stats // for the table's rows
	table    topTable
	details  []string // the lines of a topDetail
	ready    string   // "2 of 3 members ready"
}

func takeSample(ctx context.Context, c *client.Client, o topOptions) (sample topSample, err error) {
	add := sample.addMembers
	if o.nodes {
		add = sample.addNodes
		o.namespace = ""
	}
	if sample.problems, err = problemsOf(ctx, c, o.namespace); err != nil {
		return sample, err
	}
	if sample.stats, err = c.Stats(ctx, o.namespace); err != nil {
		return sample, err
	}
	if o.detail != (topDetail{}) {
		sample.details = o.detail.read(ctx, c)
	}
	err = add(ctx, c, o)
	return sample, err
}

func (l *topSample) addMembers(ctx context.Context, c *client.Client, o topOptions) error {
	members, _, err := client.List[spec.Member](ctx, c, client.Members, client.ReadOptions{Namespace: o.namespace, Selector: o.selector})
	if err != nil {
		return err
	}
	members = slices.DeleteFunc(members, func(m spec.Member) bool {
		return !slices.Contains([]string{"", m.Metadata.Name, m.Spec.Set, m.Spec.Node}, o.name)
	})
	if len(members) == 0 && o.name != "" {
		return spec.Errorf(spec.CodeNotFound, "no members found for %s. "+
			"Specify the name of a member, set or node, or omit the name to list all members", o.name)
	}

	ready, shown := 0, map[string]bool{}
	for _, m := range members {
		shown[m.Metadata.Key()] = true
		if m.Status.Ready {
			ready++
		}
	}

	l.stats = client.Stats{
		Nodes:   []client.NodeStats{},
		Members: slices.DeleteFunc(l.stats.Members, func(s client.MemberStats) bool { return !shown[s.Namespace+"/"+s.Name] }),
		Volumes: slices.DeleteFunc(l.stats.Volumes, func(s client.VolumeStats) bool { return !shown[s.Namespace+"/"+s.Member] }),
	}
	l.table = memberTable(members, l.stats.Members, l.problems)
	l.ready = readyCount(ready, len(members), "member", l.problems)
	return nil
}

func (l *topSample) addNodes(ctx context.Context, c *client.Client, o topOptions) error {
	nodes, _, err := client.List[spec.Node](ctx, c, client.Nodes, client.ReadOptions{Selector: o.selector})
	if err != nil {
		return err
	}
	nodes = slices.DeleteFunc(nodes, func(n spec.Node) bool { return o.name != "" && n.Metadata.Name != o.name })
	if len(nodes) == 0 && o.name != "" {
		return spec.Errorf(spec.CodeNotFound, "node %s not found. Omit the name to list all nodes", o.name)
	}

	ready, shown := 0, map[string]bool{}
	for _, n := range nodes {
		shown[n.Metadata.Name] = true
		if n.Status.Alive {
			ready++
		}
	}

	l.stats = client.Stats{
		Nodes:   slices.DeleteFunc(l.stats.Nodes, func(s client.NodeStats) bool { return !shown[s.Name] }),
		Members: []client.MemberStats{}, Volumes: []client.VolumeStats{},
	}
	l.table = nodeTable(nodes, l.stats.Nodes, l.problems)
	l.ready = readyCount(ready, len(nodes), "node", l.problems)
	return nil
}
