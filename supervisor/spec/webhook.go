package spec

import (
	"cmp"
	"time"
)

// KindWebhook is the kind of a Webhook.
const KindWebhook = "Webhook"

// Webhook sends the problems of the whole cluster to a chat or a pager. Cluster admins manage it.
type Webhook struct {
	// The API version. Must be supd/v1.
	APIVersion string `json:"apiVersion"`
	// The kind of object. Must be Webhook.
	Kind string `json:"kind"`
	// The object's name, namespace, labels and annotations.
	Metadata Meta `json:"metadata"`
	// The settings of the webhook.
	Spec WebhookSpec `json:"spec"`
	// The state of the delivery. Set by the server.
	Status *WebhookStatus `json:"status,omitempty"`
}

// WebhookSpec says which problems are sent, where and in which form.
type WebhookSpec struct {
	// The name of a secret in the webhook's namespace. It has the key url, and optionally authorization, ca and
	// heartbeat-url. Required.
	Secret string `json:"secret"`
	// The form of the messages: JSON, Slack (also for Mattermost) or Text (also for ntfy). Default: JSON.
	Format string `json:"format,omitempty"`
	// The lowest severity that is sent: Warning, Error or Critical. Default: Warning.
	Severity string `json:"severity,omitempty"`
	// How long a problem must last before it is sent, and how long it must be gone before it is resolved. Default: 1m.
	After *Duration `json:"after,omitempty"`
	// The name by which messages call the cluster, such as production. Default: the cluster's ID.
	Cluster string `json:"cluster,omitempty"`
}

// The values of WebhookSpec.Format.
const (
	WebhookJSON  = "JSON"
	WebhookSlack = "Slack"
	WebhookText  = "Text"
)

// The keys of a webhook's secret.
const (
	WebhookURLKey           = "url"
	WebhookAuthorizationKey = "authorization"
	WebhookCAKey            = "ca"
	WebhookHeartbeatKey     = "heartbeat-url"
)

// WebhookKeys returns the keys that a webhook reads from its secret.
func WebhookKeys() []string {
	return []string{WebhookURLKey, WebhookAuthorizationKey, WebhookCAKey, WebhookHeartbeatKey}
}

var (
	webhookFormats    = []string{WebhookJSON, WebhookSlack, WebhookText}
	webhookSeverities = []string{"Warning", "Error", "Critical"}
)

// WebhookStatus is the state of a webhook's delivery.
type WebhookStatus struct {
	// Firing has the keys of the problems that were reported and have not been resolved yet.
	Firing []string `json:"firing"`
	// Queued is the number of messages that the receiver has not accepted yet.
	Queued int `json:"queued"`
	// Heartbeat means that the secret has a heartbeat-url.
	Heartbeat bool `json:"heartbeat"`
	Delivery
}

// Delivery holds the results of a webhook's latest requests.
type Delivery struct {
	// DeliveredAt is when the receiver last accepted a message.
	DeliveredAt time.Time `json:"deliveredAt,omitzero"`
	// Failure is set while messages cannot be delivered, and HeartbeatFailure while the heartbeat fails.
	Failure          DeliveryFailure `json:"failure,omitzero"`
	HeartbeatFailure DeliveryFailure `json:"heartbeatFailure,omitzero"`
}

// DeliveryFailure has the latest cause of a series of failed requests, and the time of the first.
type DeliveryFailure struct {
	Message string    `json:"message"`
	Since   time.Time `json:"since"`
}

// DefaultWebhook fills in the fields that a webhook omits, in place.
func DefaultWebhook(w *Webhook) {
	w.APIVersion, w.Kind = APIVersion, KindWebhook
	w.Metadata.Namespace = cmp.Or(w.Metadata.Namespace, DefaultNS)

	s := &w.Spec
	s.Format = cmp.Or(s.Format, WebhookJSON)
	s.Severity = cmp.Or(s.Severity, webhookSeverities[0])
	s.After = cmp.Or(s.After, new(Duration(time.Minute)))
	respell(&s.Format, webhookFormats...)
	respell(&s.Severity, webhookSeverities...)
}

// ValidateWebhook returns all problems of a webhook whose defaults are filled in.
func ValidateWebhook(w *Webhook) []Problem {
	const longestAfter, longestCluster = 24 * time.Hour, 100

	v, s := &validator{}, &w.Spec
	v.meta(w.Metadata)
	v.ignoredAnnotations(w.Metadata.Annotations, nil)
	v.err("metadata.name", CheckLabel(w.Metadata.Name))

	if CheckSecretName(s.Secret) != nil { // the value is not quoted, because it may be the URL itself
		v.bad("spec.secret", "must be the name of a secret that has the key url. To create one, run: supctl secret create NAME --from-file url=FILE")
	}
	v.oneOf("spec.format", s.Format, webhookFormats...)
	v.oneOf("spec.severity", s.Severity, webhookSeverities...)
	if *s.After < 0 || s.After.D() > longestAfter {
		v.bad("spec.after", "must be between 0s and 24h, got %s", *s.After)
	}
	if len(s.Cluster) > longestCluster {
		v.bad("spec.cluster", "must be at most %d bytes long", longestCluster)
	}
	return v.problems
}
