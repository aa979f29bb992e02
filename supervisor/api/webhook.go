package api

import "time"

// The values of WebhookMessage.Status.
const (
	StatusFiring   = "firing"
	StatusResolved = "resolved"
)

// WebhookMessage is what a webhook with the format JSON posts.
type WebhookMessage struct {
	Cluster string `json:"cluster"`
	// Key is the same in all messages about one problem, also if its reason changes.
	Key    string `json:"key"`
	Status string `json:"status"`
	// Time is when supd decided to send the message. A repeated delivery has the same time.
	Time time.Time `json:"time"`
	Problem
	// Related are the other entries that have the same cause. Severity is the worst of all.
	Related []Problem `json:"related,omitempty"`
}

// WebhookAnswer is a receiver's answer to a test message.
type WebhookAnswer struct {
	// Status is the HTTP status, such as "200 OK". Accepted is true for a status from 200 to 299.
	Status   string `json:"status"`
	Accepted bool   `json:"accepted"`
	// Body is the beginning of the answer, without the values of the webhook's secret.
	Body string `json:"body"`
	// Heartbeat is the status and the beginning of the answer of the heartbeat-url, or why there is none.
	Heartbeat string `json:"heartbeat,omitempty"`
}
