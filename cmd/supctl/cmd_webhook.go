package main

import (
	"cmp"
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"supd/supervisor/client"
	"supd/supervisor/spec"
)

func (a *app) webhookCommand() *cobra.Command {
	cmd := group(&cobra.Command{
		Use:   "webhook",
		Short: "Test the delivery of alerts",
		Long: `A webhook sends the entries of supctl status to a chat or a pager. Define it in a file, and create
it with supctl apply. To list the webhooks, run supctl get webhooks.`,
		Example: "  supctl webhook test team",
	})
	cmd.AddCommand(a.webhookTestCommand())
	return cmd
}

func (a *app) webhookTestCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "test NAME",
		Short: "Send a test message and print the receiver's answer",
		Long: `Make the leader send a test message through a webhook, and print the receiver's answer. Parts
of the answer that repeat the URL or the authorization are hidden. This requires the admin role.

Exit status: 0 the receiver accepted the message, 3 not found, 4 not delivered or not allowed,
5 no leader.`,
		Example: "  supctl webhook test team",
		Args:    cobra.ExactArgs(1),
		RunE: a.doWithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
			name, err := webhookKind.parseName(args[0])
			if err != nil {
				return err
			}
			answer, err := c.TestWebhook(cmd.Context(), a.namespace, name)
			if err != nil {
				return tooOldTo("send alerts", err)
			}

			a.printf("%s\n", printableLines(strings.TrimSpace("the receiver answered "+answer.Status+"\n"+answer.Body)))
			if answer.Heartbeat != "" {
				a.printf("the result of a heartbeat: %s\n", printableLines(answer.Heartbeat))
			}
			if !answer.Accepted {
				return spec.Errorf(spec.CodeRefused, "the receiver of webhook %s did not accept the message. "+
					"Check the webhook's format, and the URL in its secret. supd follows no redirects", name)
			}
			return nil
		}),
	}
}

func webhookRow(w *spec.Webhook, now time.Time) (words, wide []string) {
	st := cmp.Or(w.Status, &spec.WebhookStatus{})
	words = []string{
		w.Metadata.Name, w.Spec.Format, w.Spec.Severity, deliveryWord(st),
		strconv.Itoa(len(st.Firing)), strconv.Itoa(st.Queued), age(w.Metadata.CreatedAt, now),
	}
	return words, []string{w.Spec.Secret, dash(cmp.Or(st.Failure.Message, st.HeartbeatFailure.Message))}
}

// printWebhooks prints the summary of webhooks, if there are any.
func (a *app) printWebhooks(webhooks []spec.Webhook, withNamespace bool) {
	g := grid{head: []string{"WEBHOOK", "STATUS", "FIRING"}}
	for _, w := range webhooks {
		name, st := w.Metadata.Name, cmp.Or(w.Status, &spec.WebhookStatus{})
		if withNamespace {
			name = w.Metadata.Key()
		}
		g.rows = append(g.rows, []string{name, deliveryWord(st), strconv.Itoa(len(st.Firing))})
	}
	if len(webhooks) > 0 {
		a.printf("\n%s", g)
	}
}

// deliveryWord says Delivered only if the receiver has accepted a message.
func deliveryWord(st *spec.WebhookStatus) string {
	switch {
	case st.Failure.Message != "":
		return "Failing"
	case st.HeartbeatFailure.Message != "":
		return "HeartbeatFailing"
	case st.Queued > 0:
		return "Sending"
	case st.DeliveredAt.IsZero():
		return "NothingSent"
	}
	return "Delivered"
}

func (d *describer) webhook(ctx context.Context, name string) error {
	w, _, err := client.Get[spec.Webhook](ctx, d.client, client.Webhooks, d.app.namespace, name, client.ReadOptions{})
	if err != nil {
		return err
	}
	st := cmp.Or(w.Status, &spec.WebhookStatus{})
	withFailure := func(word string, f spec.DeliveryFailure) string {
		if f.Message == "" {
			return word
		}
		return sinceWord("Failing", &f.Since, d.app.now()) + ": " + printable(f.Message)
	}

	d.meta(w.Metadata)
	d.field("Secret", "%s", w.Spec.Secret)
	d.field("Format", "%s", w.Spec.Format)
	d.field("Sends", "%s and worse, after %s", w.Spec.Severity, w.Spec.After)
	d.field("Delivery", "%s", withFailure(deliveryWord(st), st.Failure))
	if !st.DeliveredAt.IsZero() {
		d.field("Last message", "%s ago", age(&st.DeliveredAt, d.app.now()))
	}
	d.field("Queued", "%d", st.Queued)

	heartbeat := "none, because the secret has no key heartbeat-url"
	if st.Heartbeat {
		heartbeat = "each minute while the delivery works"
	}
	d.field("Heartbeat", "%s", withFailure(heartbeat, st.HeartbeatFailure))

	firing := grid{head: []string{"KEY"}}
	for _, key := range st.Firing {
		firing.rows = append(firing.rows, []string{key})
	}
	d.section("Firing", firing)
	return d.events(ctx, "webhook/"+name)
}
