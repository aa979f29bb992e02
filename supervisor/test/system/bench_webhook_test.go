package system

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/benchtest"
)

// BenchmarkWebhook compares the daemons of two idle clusters at the same time. One has a webhook with a heartbeat.
func BenchmarkWebhook(b *testing.B) {
	const nodes, rounds = 3, 3
	const span = 2 * time.Minute // the leader's checkup of all nodes occurs once in that time

	var requests atomic.Int64
	receiver := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { requests.Add(1) }))
	defer receiver.Close()

	start := func() (c *cluster, pids []int) {
		c = startCluster(b, nodes)
		fleet{b: b, cluster: c, program: benchtest.Waiter(b), policy: spec.Parallel, stateful: true}.change(3, 3, "first", 0)
		for k := 1; k <= nodes; k++ {
			pids = append(pids, c.pid(b, k, "supd.pid"))
		}
		return c, pids
	}
	_, plain := start()
	c, withWebhook := start()

	meta, url := spec.Meta{Namespace: spec.DefaultNS, Name: "team"}, []byte(receiver.URL)
	_, err := c.apis[0].Apply(b.Context(), client.ApplyRequest{Items: []client.ApplyItem{
		{Secret: &spec.Secret{Metadata: meta, Data: map[string][]byte{spec.WebhookURLKey: url, spec.WebhookHeartbeatKey: url}}},
		{Webhook: &spec.Webhook{Metadata: meta, Spec: spec.WebhookSpec{Secret: meta.Name}}},
	}}, client.WriteOptions{})
	if err != nil {
		b.Fatal(err)
	}
	<-time.After(settleTime)

	var with, without []float64
	for range rounds {
		before := cpuOf(b, plain)
		with = append(with, cpuDuring(b, withWebhook, span))
		without = append(without, ms(cpuOf(b, plain)-before)/span.Seconds())
	}
	b.Logf("ms of CPU time each second: %.2f with a webhook, %.2f without. The receiver got %d requests", with, without, requests.Load())
}
