package main

import (
	"cmp"
	"context"
	"encoding/json"
	"strings"

	"github.com/spf13/cobra"

	"supd/supervisor/client"
	"supd/supervisor/spec"
)

func (a *app) describeCommand() *cobra.Command {
	s := selection{kindMeansAll: true}
	cmd := &cobra.Command{
		Use:   "describe KIND [NAME...] | -f FILE",
		Short: "Show detailed information about objects",
		Long: `Show the details of an object: its conditions, what it is waiting for and why, its members,
its volumes and its recent events. A set with failover also has a connection string, without the
password. A service that forwards connections has its address, ports and targets.

Exit status: 0 success, 2 usage error, 3 not found, 5 daemon unreachable.`,
		Example: "  supctl describe sts web\n  supctl describe member web-0\n  supctl describe node node-1",
	}
	a.selectionFlags(cmd, &s)
	cmd.RunE = a.do(func(cmd *cobra.Command, args []string) error {
		return a.onTargets(cmd.Context(), args, s, func(c *client.Client, targets []target) error {
			for i, t := range targets {
				if i > 0 {
					a.printf("\n\n")
				}
				if err := a.inNamespaceOf(t, func() error { return a.describe(cmd.Context(), c, t.kind, t.name) }); err != nil {
					return err
				}
			}
			return nil
		})
	})
	return cmd
}

func (a *app) describe(ctx context.Context, c *client.Client, k kindOf, name string) error {
	d := &describer{app: a, client: c}
	switch k.resource {
	case client.StatefulSets:
		return d.set(ctx, name)
	case client.Members:
		return d.member(ctx, name)
	case client.Volumes:
		return d.volume(ctx, name)
	case client.Nodes:
		return d.node(ctx, name)
	case client.Namespaces:
		return d.namespace(ctx, name)
	case client.Secrets:
		return d.secret(ctx, name)
	case client.Webhooks:
		return d.webhook(ctx, name)
	case client.Services:
		return d.service(ctx, k, name)
	case client.Programs, client.Revisions, client.Events:
	}
	return d.definition(ctx, k, name)
}

// definition writes an object that has no description of its own as YAML.
func (d *describer) definition(ctx context.Context, k kindOf, name string) error {
	raw, _, err := d.client.GetRaw(ctx, k.resource, d.app.namespace, name, client.ReadOptions{})
	if err != nil {
		return err
	}
	text, err := toYAML(raw)
	if err != nil {
		return err
	}
	d.app.printf("%s", printableLines(text))
	return d.events(ctx, k.word+"/"+name)
}

// describer writes the sections of a description.
type describer struct {
	app    *app
	client *client.Client
}

// fieldWidth is the column at which the value of a field begins.
const fieldWidth = 16

func (d *describer) field(name, format string, args ...any) {
	d.app.printf("%-*s"+format+"\n", append([]any{fieldWidth, name + ":"}, args...)...)
}

func (d *describer) meta(m spec.Meta) {
	d.field("Name", "%s", m.Name)
	if m.Namespace != "" {
		d.field("Namespace", "%s", m.Namespace)
	}
	d.field("Labels", "%s", dash(labelsWord(m.Labels)))
	if len(m.Annotations) > 0 {
		d.field("Annotations", "%s", labelsWord(m.Annotations))
	}
	d.field("Created", "%s", timeWord(m.CreatedAt))
	d.field("Version", "%d, generation %d", m.ResourceVersion, m.Generation)
}

// unconfirmed prints a warning field if the status may be stale.
func (d *describer) unconfirmed(old *spec.Unconfirmed) {
	if old != nil {
		d.field("Unconfirmed", "since %s (%s ago): %s", timeWord(&old.Since), age(&old.Since, d.app.now()), old.Message)
	}
}

// section writes a table below a title, or "none".
func (d *describer) section(title string, g grid) {
	d.app.printf("\n%s:\n", title)
	if len(g.rows) == 0 {
		d.app.printf("  none\n")
		return
	}
	for line := range strings.SplitSeq(strings.TrimSuffix(g.String(), "\n"), "\n") {
		d.app.printf("  %s\n", line)
	}
}

// objects writes a section with the table for a kind.
func (d *describer) objects(title string, k kindOf, items []json.RawMessage) error {
	g, err := d.app.grid(k, items, false)
	if err != nil {
		return err
	}
	d.section(title, g)
	return nil
}

// list returns the objects for which keep returns true.
func list[T any](ctx context.Context, d *describer, r client.Resource, o client.ReadOptions, keep func(*T) bool) ([]json.RawMessage, error) {
	doc, _, err := d.client.ListRaw(ctx, r, o)
	if err != nil {
		return nil, err
	}
	items, err := itemsOf(doc)
	if err != nil {
		return nil, err
	}

	var out []json.RawMessage
	for _, it := range items {
		var v T
		if err := decodeObject(it, &v); err != nil {
			return nil, err
		}
		if keep(&v) {
			out = append(out, it)
		}
	}
	return out, nil
}

// events writes the newest events about any of the objects.
func (d *describer) events(ctx context.Context, objects ...string) error {
	const most = 20
	about := map[string]bool{}
	for _, o := range objects {
		about[o] = true
	}
	items, err := list(ctx, d, client.Events, client.ReadOptions{Namespace: d.app.namespace}, func(e *spec.Event) bool { return about[e.Object] })
	if err != nil {
		return err
	}
	return d.objects("Events", eventKind, items[max(len(items)-most, 0):])
}

func (d *describer) explanation(ctx context.Context, r client.Resource, name string) error {
	x, err := d.client.Explain(ctx, r, d.app.namespace, name)
	if err != nil {
		return err
	}
	d.app.printf("\nWhy:\n")
	d.app.printf("  rule:     %s\n  next:     %s\n  command:  %s\n", x.Rule, x.Next, dash(x.Command))
	return nil
}

func (d *describer) set(ctx context.Context, name string) error {
	s, _, err := client.Get[spec.StatefulSet](ctx, d.client, client.StatefulSets, d.app.namespace, name, client.ReadOptions{})
	if err != nil {
		return err
	}

	services, err := servicesOfSet(ctx, d.client, d.app.namespace, name)
	if err != nil {
		return err
	}

	d.meta(s.Metadata)
	st := cmp.Or(s.Status, &spec.StatefulSetStatus{})
	d.field("Replicas", "%d desired, %d started, %d ready, %d available, %d updated",
		desiredReplicas(s), st.Replicas, st.ReadyReplicas, st.AvailableReplicas, st.UpdatedReplicas)
	d.unconfirmed(st.Unconfirmed)
	d.field("Service", "%s", s.Spec.ServiceName)
	d.field("Policy", "%s, update %s", s.Spec.PodManagementPolicy, s.Spec.UpdateStrategy.Type)
	d.field("Revision", "current %s, update %s", dash(st.CurrentRevision), st.UpdateRevision)
	d.field("Volumes kept", "when scaled: %s, when deleted: %s", s.Spec.VolumeRetention.WhenScaled, s.Spec.VolumeRetention.WhenDeleted)
	d.field("On node loss", "%s", s.Spec.OnNodeLoss)
	d.allowedClients(s.Spec.Network)
	d.tls(s)
	d.configuration(&s.Spec)
	d.primary(st.Replication)
	if err := d.connection(ctx, s, services); err != nil {
		return err
	}
	d.archive(s, st)
	d.pulledImages(s)
	for _, a := range s.Spec.Artifacts {
		d.field("Artifact", "%s from %s (sha256 %s)", a.Name, a.URL, a.SHA256)
	}
	d.upgrade(s, st.Upgrade)
	if c := st.Copy; c != nil {
		d.field("Last "+c.Operation, "%s, by %s: %s", timeWord(c.Since), c.Who, c.Summary())
	}

	conditions := grid{head: []string{"TYPE", "STATUS", "REASON", "SINCE", "MESSAGE"}}
	for _, c := range st.Conditions {
		conditions.rows = append(conditions.rows, []string{c.Type, c.Status, c.Reason, age(c.Since, d.app.now()), joinLines(c.Message)})
	}
	d.section("Conditions", conditions)

	waits := grid{head: []string{"WHO", "REASON", "WHY"}}
	for _, w := range st.WaitsFor {
		waits.rows = append(waits.rows, []string{w.Subject, w.Reason, joinLines(w.Message)})
	}
	d.section("Waits", waits)

	if len(services) > 0 {
		d.section("Services", serviceSummary(services, false))
	}
	d.replicas(st.Replication)
	d.backups(st.Backups)
	d.earlierLineages(st.Archive)
	return d.setObjects(ctx, name)
}

func (d *describer) setObjects(ctx context.Context, name string) error {
	if err := d.explanation(ctx, client.StatefulSets, name); err != nil {
		return err
	}

	about := []string{"statefulset/" + name}
	here := client.ReadOptions{Namespace: d.app.namespace}
	var own []spec.Member
	members, err := list(ctx, d, client.Members, here, func(m *spec.Member) bool {
		if m.Spec.Set == name {
			about = append(about, "member/"+m.Metadata.Name)
			own = append(own, *m)
		}
		return m.Spec.Set == name
	})
	if err != nil {
		return err
	}
	volumes, err := list(ctx, d, client.Volumes, here, func(v *spec.Volume) bool {
		if v.Spec.Set == name {
			about = append(about, "volume/"+v.Metadata.Name)
		}
		return v.Spec.Set == name
	})
	if err != nil {
		return err
	}

	if err := d.objects("Members", memberKind, members); err != nil {
		return err
	}
	d.certificates(own...)
	d.staleSecrets(name, own...)
	d.outdatedFiles(name, own...)
	if err := d.objects("Volumes", volumeKind, volumes); err != nil {
		return err
	}
	if err := d.snapshots(ctx, name); err != nil {
		return err
	}
	return d.events(ctx, about...)
}
