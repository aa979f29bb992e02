package system

import (
	"encoding/json"
	"net"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"supd/supervisor/api"
	"supd/supervisor/test/labtest"
)

// labReceiver is the receiver of a webhook on the outside host.
type labReceiver struct {
	url string

	mu       sync.Mutex // guards messages
	messages []receivedMessage
}

type receivedMessage struct {
	api.WebhookMessage
	at time.Duration
}

func startLabReceiver(t *testing.T, lab *labtest.Lab, now func() time.Duration) *labReceiver {
	t.Helper()
	var listener net.Listener
	err := labtest.InNetwork((&walkHosts{hosts: lab}).at(outsideHost, "/proc/1/ns/net"), func() (err error) {
		listener, err = net.Listen("tcp4", hostAddress(outsideHost).String()+":0")
		return err
	})
	if err != nil {
		t.Fatal(err)
	}

	r := &labReceiver{url: "http://" + listener.Addr().String()}
	server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(_ http.ResponseWriter, request *http.Request) {
		if m := (receivedMessage{at: now()}); json.NewDecoder(request.Body).Decode(&m.WebhookMessage) == nil { // a heartbeat has no body
			r.mu.Lock()
			defer r.mu.Unlock()
			r.messages = append(r.messages, m)
		}
	})}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(listener) }) // it always returns an error, at the latest when it is closed
	t.Cleanup(func() {
		server.Close()
		serving.Wait()
	})
	return r
}

func (r *labReceiver) received() []receivedMessage {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.messages)
}
