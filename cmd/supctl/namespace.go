package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"supd/configs/definition"
	"supd/supervisor/client"
	"supd/supervisor/spec"
)

func (a *app) restrictCommand() *cobra.Command {
	return a.restriction(&cobra.Command{
		Use:   "restrict",
		Short: "Enforce the default rules on namespace-limited accounts",
		Long: `Give an upgraded cluster the same protection as a new one. In namespaces that have no rules of
their own, accounts that are limited to namespaces can no longer run anything as root or make
supd read files on the host.

Existing sets that violate these rules keep running, and the output lists them. Limited accounts
cannot change those sets or run commands in their members.`,
		Example: "  supctl cluster restrict --dry-run\n  supctl cluster restrict",
	}, (*client.Client).Restrict)
}

func (a *app) unrestrictCommand() *cobra.Command {
	return a.restriction(&cobra.Command{
		Use:   "unrestrict",
		Short: "Stop enforcing the default rules on namespace-limited accounts",
		Long: `Undo supctl cluster restrict. Every operator of a namespace without rules can then run anything
as root on the nodes.`,
		Example: "  supctl cluster unrestrict --reason 'legacy sets need root'",
	}, (*client.Client).Unrestrict)
}

// restriction completes restrict or unrestrict.
func (a *app) restriction(cmd *cobra.Command, write clusterWrite) *cobra.Command {
	cmd.Long += "\n\nExit status: 0 success, 4 refused (for example, a node runs an older supd), 5 no leader."
	cmd.Args = noArgs
	cmd.Annotations = map[string]string{writes: "yes"}
	dryRun := cmd.Flags().Bool("dry-run", false, "show the effect without changing anything")

	cmd.RunE = a.doWithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
		o := a.writeOptions()
		o.DryRun = *dryRun
		res, err := write(c, cmd.Context(), o)
		if err != nil {
			return err
		}

		a.warnings(res)
		word := byResult(res, cmd.Name()+"ed", client.Unchanged)
		if o.DryRun {
			word += " (dry run)"
		}
		a.printf("cluster %s\n", word)
		return nil
	})
	return cmd
}

// quotaTitles name the results of quotaWords. A table shows the first plainQuotas of them without -o wide.
var quotaTitles = []string{"Members", "CPU", "Memory", "Storage", "Addresses", "Ports", "Volumes", "Objects", "Revisions", "Definitions"}

const plainQuotas = 5

// quotaWords returns the usage of each resource of a namespace: "3/10", or "3" if there is no limit.
func quotaWords(n *spec.Namespace) []string {
	count := func(n *int) string {
		if n == nil {
			return ""
		}
		return strconv.Itoa(*n)
	}
	words := func(q spec.Quota) []string {
		return []string{
			count(q.Members), q.CPU, string(q.Memory), string(q.Storage), count(q.Addresses),
			count(q.Ports), count(q.Volumes), count(q.Objects), count(q.Revisions), string(q.Definitions),
		}
	}

	out := words(n.Status.Used)
	for i, most := range words(cmp.Or(n.Status.Limits, n.Spec.Quota)) { // an older daemon reports no limits
		out[i] = dash(out[i])
		if most != "" {
			out[i] += "/" + most
		}
	}
	return out
}

func freeWord(pool spec.AddressUse) string {
	if pool.Size == 0 {
		return "-"
	}
	return fmt.Sprintf("%d/%d", pool.Size-pool.Held, pool.Size)
}

func namespaceRow(n *spec.Namespace, _ time.Time) (words, wide []string) {
	n.Status = cmp.Or(n.Status, &spec.NamespaceStatus{})
	used := quotaWords(n)
	return slices.Concat([]string{n.Metadata.Name, n.Status.Rules}, used[:plainQuotas], []string{freeWord(n.Status.Pool)}),
		append([]string{n.Status.User, dash(strings.Join(n.Spec.Users, ",")), dash(labelsWord(n.Spec.NodeSelector))}, used[plainQuotas:]...)
}

var rulesDescriptions = map[string]string{
	spec.RulesOwn:        "the namespace's own rules apply to all users",
	spec.RulesPrivileged: "the namespace's sets have full access to the host and may run as root",
	spec.RulesDefault:    "the default rules apply to namespace-limited accounts, and to the sets and Programs that those accounts have applied",
	spec.RulesNone:       "any operator can run anything as root. To prevent this for namespace-limited accounts, run: supctl cluster restrict",
}

func (d *describer) namespace(ctx context.Context, name string) error {
	n, _, err := client.Get[spec.Namespace](ctx, d.client, client.Namespaces, "", name, client.ReadOptions{})
	if err != nil {
		return err
	}
	n.Status = cmp.Or(n.Status, &spec.NamespaceStatus{})
	list := func(title string, items []string) { d.field(title, "%s", dash(strings.Join(items, ", "))) }

	d.meta(n.Metadata)
	d.field("Rules", "%s: %s", n.Status.Rules, rulesDescriptions[n.Status.Rules])
	d.field("To change", "an admin must apply a namespace %q { ... } definition (see supctl explain namespace.spec)", name)
	d.field("Own user", "%s", n.Status.User)
	list("Users", n.Spec.Users)
	list("Groups", n.Spec.Groups)
	list("Capabilities", n.Spec.Capabilities)
	list("Host paths", n.Spec.HostPaths)
	list("Mount paths", n.Spec.MountPaths)
	d.field("Host network", "%v", n.Spec.HostNetwork)
	list("Probe hosts", n.Spec.ProbeHosts)
	list("Artifact URLs", n.Spec.ArtifactSources)
	list("Repositories", n.Spec.Repositories)
	d.field("Nodes", "%s", cmp.Or(labelsWord(n.Spec.NodeSelector), "all"))

	used := quotaWords(n)
	for i, title := range quotaTitles {
		d.field(title, "%s", used[i])
	}
	d.field("Pool free", "%s", freeWord(n.Status.Pool))
	for _, line := range n.Status.Beyond {
		d.field("Exceeds rules", "%s", line)
	}

	d.app.namespace = name // a namespace's events are stored in that namespace
	return d.events(ctx, "namespace/"+name)
}

// reportNotAllowed prints where a definition breaks the rules of its namespace, and returns the refusal.
func (a *app) reportNotAllowed(d *definition.Definition, diags []definition.Diagnostic) error {
	for _, diag := range diags {
		a.printDiagnostic(diag)
	}
	m, word := metaPtr(d.Object)
	e := spec.Errorf(spec.CodeRefused, "namespace %s does not allow %s %s. Fix the errors above, or ask a cluster admin to change the rules. "+
		"To see the rules, run: supctl describe namespace %[1]s",
		m.Namespace, word, m.Name)
	e.Reason = spec.ReasonNotAllowed
	return e
}

// checkRules asks the cluster whether the namespace that -n names allows the sets. Any other failure is a warning,
// because validate needs no cluster.
func (a *app) checkRules(ctx context.Context, defs []definition.Definition) error {
	if !a.namespaceGiven {
		return nil
	}

	const unchecked = "warning: the rules of namespace %s were not checked: %v"
	c, err := a.client()
	if err != nil {
		a.notef(unchecked, a.namespace, err)
		return nil
	}
	defer c.Close()

	for i := range defs {
		set, ok := defs[i].Object.(*spec.StatefulSet)
		if !ok {
			continue
		}
		_, err := c.Preview(ctx, a.applyRequest(defs).PreviewOf(set), client.WriteOptions{Offline: true})
		if e, ok := errors.AsType[*spec.Error](err); ok && (e.Reason == spec.ReasonNotAllowed || e.Reason == spec.ReasonQuotaExceeded) {
			return a.locateProblems(&defs[i], err)
		}
		if err != nil {
			a.notef(unchecked, a.namespace, err)
		}
		if spec.CodeOf(err) == spec.CodeNoLeader {
			break
		}
	}
	return nil
}
