package forward

import (
	"context"
	"encoding/json"
	"io"
	"net/netip"
	"slices"

	"supd/supervisor/keeper/network"
	"supd/supervisor/spec"
)

// Connections opens the stream of this host's connections to some services' addresses, as lines of JSON, for the node
// peer. The clients' addresses are shown only to a node that may take the service's address over.
func (s *Services) Connections(ctx context.Context, peer string, addresses []string) (io.ReadCloser, error) {
	v := s.opts.Views.View()
	var watched []netip.Addr
	for _, text := range addresses {
		service := v.ServiceAt(text)
		address, ok := ipv4(text)
		if !ok || service == nil || !v.MayHold(service, peer) {
			return nil, spec.Errorf(spec.CodeNotFound, "node %s has no member of a service with the address %q", peer, text)
		}
		// The peer resets the clients that the first update lacks, and their answers must reach this host.
		if announced := s.announced.Load(); announced == nil || !slices.Contains(*announced, address) {
			return nil, spec.Errorf(spec.CodeRefused, "node %s has not announced the address %s yet", s.opts.Node, text)
		}
		watched = append(watched, address)
	}

	ctx, cancel := context.WithCancel(ctx)
	reader, writer := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		out := json.NewEncoder(writer)
		writer.CloseWithError(network.WatchConnections(ctx, watched, func(update network.ConnectionUpdate) error {
			update.Connections = update.Connections[:min(len(update.Connections), maxConnections)]
			return out.Encode(update)
		}))
	}()
	return &connectionStream{reader, cancel, done}, nil
}

type connectionStream struct {
	*io.PipeReader
	cancel context.CancelFunc
	done   <-chan struct{}
}

func (c *connectionStream) Close() error {
	c.cancel()
	err := c.PipeReader.Close()
	<-c.done
	return err
}
