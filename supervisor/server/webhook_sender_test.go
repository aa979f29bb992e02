package server_test

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/explain"
	"supd/supervisor/core/known"
	"supd/supervisor/node/webhook"
	"supd/supervisor/server"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// inbox is a receiver on loopback. It runs outside the test's bubble, whose clock stands still during a request.
type inbox struct {
	*httptest.Server

	mu sync.Mutex // guards the fields below
	// status is the answer to all messages, or 0 for a success.
	status               int
	attempts, heartbeats int
	messages             []string
}

// filteredWord makes an inbox refuse a message, as a content filter would.
const filteredWord = "DROP TABLE"

func (b *inbox) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if r.URL.Path == "/heartbeat" && r.Header.Get("Authorization") == "" {
		b.heartbeats++
		return
	}

	b.attempts++
	var m api.WebhookMessage
	switch err := json.NewDecoder(r.Body).Decode(&m); {
	case err != nil || r.Header.Get("Authorization") != "Bearer token" || r.URL.Path != "/mandrake":
		w.WriteHeader(http.StatusNotFound)
	case strings.Contains(m.Message, filteredWord):
		w.WriteHeader(http.StatusForbidden)
	case b.status == http.StatusTooManyRequests:
		w.Header().Set("Retry-After", "300")
		fallthrough
	case b.status != 0:
		w.WriteHeader(b.status)
	default:
		b.messages = append(b.messages, m.Status+" "+m.Key)
	}
}

// senderCluster is a fake cluster with a protected set, the webhook team and a running Sender.
// Its tests are here and not in package webhook, where they would make Go compile this package a second time.
type senderCluster struct {
	*servertest.Node
	t      *testing.T
	server *server.Server
	inbox  *inbox
	file   string
	stop   func()
}

// withSender runs a test on a fake clock.
func withSender(t *testing.T, after time.Duration, test func(*senderCluster)) {
	t.Parallel()
	b := &inbox{}
	b.Server = httptest.NewServer(b)
	defer b.Close()

	synctest.Test(t, func(t *testing.T) {
		c := &senderCluster{Node: servertest.Protected(), t: t, inbox: b, file: filepath.Join(t.TempDir(), "webhooks.json")}
		c.server = server.New(c.Options())
		c.putSecret("/mandrake")
		w := &spec.Webhook{Spec: spec.WebhookSpec{Secret: "alerts", After: new(spec.Duration(after))}}
		spec.DefaultWebhook(w)
		c.Do(&state.PutWebhook{Namespace: spec.DefaultNS, Name: "team", UID: "w", Spec: w.Spec})

		c.start()
		defer func() { c.stop() }()
		test(c)
	})
}

func (c *senderCluster) putSecret(path string) {
	sealed := map[string]string{}
	for key, value := range map[string]string{"url": c.inbox.URL + path, "heartbeat-url": c.inbox.URL + "/heartbeat", "authorization": "Bearer token"} {
		var err error
		if sealed[key], err = c.Options().Sealer.Seal(state.SecretLabel(spec.DefaultNS, "alerts", key), []byte(value)); err != nil {
			c.t.Fatal(err)
		}
	}
	c.Do(&state.PutSecret{Namespace: spec.DefaultNS, Name: "alerts", UID: "s", Sealed: sealed})
}

func (c *senderCluster) start() {
	ctx, cancel := context.WithCancel(c.t.Context())
	var running sync.WaitGroup
	sender := webhook.NewSender(webhook.Options{Store: c, Cluster: c, File: c.file, Logger: slog.New(slog.DiscardHandler)})
	running.Go(func() {
		if err := sender.Run(ctx); err != nil && ctx.Err() == nil {
			c.t.Errorf("the sender has stopped: %v", err)
		}
	})
	c.stop = func() { cancel(); running.Wait() }
}

// restart replaces the Sender by one without any memory, as on a new leader.
func (c *senderCluster) restart() {
	c.stop()
	c.start()
}

func (c *senderCluster) LeaderChanged() <-chan struct{} { return nil }
func (c *senderCluster) Reading() explain.Reading       { return c.server.Reading() }

func (c *senderCluster) Receiver(v *state.View, w *state.Webhook) (*webhook.Receiver, error) {
	return c.server.Receiver(v, w)
}

func (c *senderCluster) Checkup(ctx context.Context, _ time.Duration) explain.Checkup {
	healthy := explain.NodeCheckup{Measured: c.Measure(ctx)}
	return explain.Checkup{"node-1": healthy, "node-2": healthy, "node-3": healthy}
}

// pass lets time pass without the planner and the agents.
func (c *senderCluster) pass(d time.Duration) {
	for range d / time.Second {
		c.Advance(time.Second)
		<-time.After(time.Second)
		synctest.Wait()
	}
}

func (c *senderCluster) answerWith(status int) {
	c.inbox.mu.Lock()
	defer c.inbox.mu.Unlock()
	c.inbox.status = status
}

// expect checks the messages since the last call, and returns the numbers of requests in that time.
func (c *senderCluster) expect(want ...string) (attempts, heartbeats int) {
	c.t.Helper()
	b := c.inbox
	b.mu.Lock()
	defer b.mu.Unlock()
	if !slices.EqualFunc(b.messages, want, strings.HasPrefix) {
		c.t.Fatalf("got the messages %q, want %q", b.messages, want)
	}
	attempts, heartbeats = b.attempts, b.heartbeats
	b.messages, b.attempts, b.heartbeats = nil, 0, 0
	return attempts, heartbeats
}

func (c *senderCluster) expectFailure(want string) {
	c.t.Helper()
	got := ""
	for _, p := range explain.Problems(c.Reading(), explain.Scope{}, nil).Items {
		if p.Reason == explain.ReasonDeliveryFailed {
			got = p.Message
		}
	}
	if got != want {
		c.t.Fatalf("status shows the failure %q, want %q", got, want)
	}
}

// putPlain adds a set without failover, so that its unready member has no other consequence.
func (c *senderCluster) putPlain() {
	set := servertest.Web(3)
	set.Metadata.Name = "plain"
	c.Put(set)
	c.Settle()
	c.pass(time.Minute)
	c.Settle()
}

const plainKey = "statefulset/default/plain/Unhealthy"

func TestAnIdleClusterOnlySendsHeartbeats(t *testing.T) {
	withSender(t, time.Minute, func(c *senderCluster) {
		before := c.View().Index
		c.pass(10*time.Minute - 10*time.Second)
		if attempts, heartbeats := c.expect(); attempts != 0 || heartbeats != 10 || c.View().Index != before {
			c.t.Errorf("got %d messages, %d heartbeats and %d log entries, want 0, 10 and 0", attempts, heartbeats, c.View().Index-before)
		}
	})
}

func TestMessagesSurviveTheReceiversOutageAndANewLeader(t *testing.T) {
	withSender(t, time.Minute, func(c *senderCluster) {
		c.putPlain()
		c.answerWith(http.StatusBadGateway)
		c.Sicken(spec.DefaultNS, "plain-1", "no answer")
		c.pass(2 * time.Minute)
		c.expectFailure("the receiver answered 502 Bad Gateway")
		c.expect()

		before := c.View().Index
		c.pass(5 * time.Minute)
		if attempts, heartbeats := c.expect(); attempts < 3 || attempts > 9 || heartbeats != 0 || c.View().Index != before {
			c.t.Errorf("got %d attempts, %d heartbeats and %d log entries, want about 5, 0 and 0", attempts, heartbeats, c.View().Index-before)
		}

		c.Heal(spec.DefaultNS, "plain-1")
		c.pass(2 * time.Minute)
		c.answerWith(0)
		c.restart()
		c.pass(time.Minute)
		if _, heartbeats := c.expect("firing "+plainKey, "resolved "+plainKey); heartbeats != 1 {
			c.t.Errorf("got %d heartbeats after the recovery, want 1", heartbeats)
		}
		c.expectFailure("")
	})
}

func TestRetryAfterIsObeyedUntilTheSecretChanges(t *testing.T) {
	withSender(t, 0, func(c *senderCluster) {
		c.putPlain()
		c.answerWith(http.StatusTooManyRequests)
		c.Sicken(spec.DefaultNS, "plain-1", "no answer")
		c.pass(6 * time.Minute)
		if attempts, _ := c.expect(); attempts != 2 {
			c.t.Errorf("got %d attempts in six minutes, want 2", attempts)
		}

		c.answerWith(0)
		c.putSecret("/revoked")
		c.pass(5 * time.Second)
		c.expectFailure("the receiver answered 404 Not Found")
		c.putSecret("/mandrake")
		c.pass(5 * time.Second)
		c.expect("firing " + plainKey)
	})
}

func TestAFailoverIsSentButNoPlannedWork(t *testing.T) {
	withSender(t, 0, func(c *senderCluster) {
		primary := func() string { return c.View().PrimaryOf(c.View().Set(spec.DefaultNS, "web")).Name() }
		work := func(d time.Duration) {
			for range d / time.Second {
				c.pass(time.Second)
				c.Settle()
			}
		}

		first := primary()
		c.Do(&state.RequestPrimary{Namespace: spec.DefaultNS, Set: "web", PrimaryRequest: state.PrimaryRequest{Switchover: true}})
		work(time.Minute)
		if primary() == first {
			c.t.Fatal("the switchover did not take place")
		}
		next := servertest.Replicated()
		next.Spec.Processes[0].Args = []string{"new"}
		c.Put(next)
		work(time.Minute)
		c.expect()

		c.Do(&state.RequestPrimary{Namespace: spec.DefaultNS, Set: "web"})
		work(time.Minute)
		c.expect("firing statefulset/default/web/FailedOver/", "resolved statefulset/default/web/FailedOver/")
	})
}

func TestAnAutomaticFailoverIsSentHoweverShort(t *testing.T) {
	withSender(t, time.Hour, func(c *senderCluster) {
		c.Sicken(spec.DefaultNS, "web-0", "no answer")
		for range 60 {
			c.pass(time.Second)
			c.Settle()
		}
		c.restart()
		c.pass(time.Minute)
		c.expect("firing statefulset/default/web/FailedOver/")
	})
}

func TestASurvivorReportsTheMissingLeaderAndResolvesThatAfterARestart(t *testing.T) {
	withSender(t, time.Minute, func(c *senderCluster) {
		c.SetStatus(func(r *explain.NodeReport) { r.Leader, r.Leading = "", false })
		c.SetKnown(known.Facts{Confirmed: c.Now()})
		c.pass(time.Minute)
		c.expect()
		c.pass(time.Minute)
		c.restart()
		c.pass(5 * time.Minute)
		if _, heartbeats := c.expect("firing node/node-1/NoLeader"); heartbeats != 0 {
			c.t.Errorf("got %d heartbeats without a leader, want none", heartbeats)
		}

		c.SetStatus(func(r *explain.NodeReport) { r.Leader = "node-2" })
		c.SetKnown(known.Facts{})
		c.restart()
		c.pass(2 * time.Minute)
		c.expect("resolved node/node-1/NoLeader")
	})
}

func TestARefusedMessageArrivesInItsShortForm(t *testing.T) {
	withSender(t, 0, func(c *senderCluster) {
		c.putPlain()
		c.Sicken(spec.DefaultNS, "plain-1", filteredWord)
		c.pass(2 * time.Minute)
		if attempts, _ := c.expect("firing " + plainKey); attempts != 4 {
			c.t.Errorf("got %d attempts, want three with the full message and one with the short form", attempts)
		}
		c.expectFailure("")
	})
}
