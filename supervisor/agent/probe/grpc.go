package probe

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"supd/supervisor/spec"
)

// grpcCheck calls grpc.health.v1.Health/Check like a Kubernetes probe: without TLS, over a new connection. The call is
// two single-field messages over HTTP/2, so the standard library is enough. The gRPC library would make the daemon a
// third larger.
type grpcCheck struct {
	addr, service string
	client        *http.Client
}

func newGRPC(g *spec.GRPCCall, r Resolve) (Check, error) {
	port, host, err := target(g.Port, "", r)
	if err != nil {
		return nil, err
	}
	service, err := r.Text(g.Service)
	if err != nil {
		return nil, fmt.Errorf("service: %w", err)
	}
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	return &grpcCheck{
		addr: hostPort(host, port), service: service,
		client: &http.Client{Transport: &http.Transport{Proxy: nil, Protocols: protocols, DisableKeepAlives: true}},
	}, nil
}

// Statuses of a service, by their numbers in the protocol.
var servingStatus = []string{"UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN"}

const serving = 1

// grpcCodes names the status codes that help to diagnose a failed probe.
var grpcCodes = map[string]string{
	"3": "InvalidArgument", "4": "DeadlineExceeded", "5": "NotFound (unknown service)", "7": "PermissionDenied",
	"12": "Unimplemented (the server has no health service)", "13": "Internal", "14": "Unavailable", "16": "Unauthenticated",
}

// Check makes one call. Only SERVING passes.
func (c *grpcCheck) Check(ctx context.Context) Result {
	// HealthCheckRequest{service = 1}, prefixed with a compression flag (0) and the length.
	var msg []byte
	if c.service != "" {
		msg = append(binary.AppendUvarint([]byte{1<<3 | 2}, uint64(len(c.service))), c.service...)
	}
	body := append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(msg))), msg...)
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+c.addr+"/grpc.health.v1.Health/Check", bytes.NewReader(body))
	if err != nil {
		return Result{Message: "cannot create a request for " + c.addr + ": " + firstLine([]byte(err.Error()))}
	}
	req.Header = http.Header{"Content-Type": {"application/grpc"}, "Te": {"trailers"}, "User-Agent": {"supd-probe"}}

	resp, err := c.client.Do(req)
	if err != nil {
		return Result{Message: dialMessage("grpc "+c.addr, err)}
	}
	answer, readErr := io.ReadAll(io.LimitReader(resp.Body, MaxBody))
	closeErr := resp.Body.Close()
	switch {
	case resp.StatusCode != http.StatusOK:
		return Result{Message: fmt.Sprintf("grpc %s returned HTTP status %d", c.addr, resp.StatusCode)}
	case readErr != nil || closeErr != nil:
		return Result{Message: dialMessage("grpc "+c.addr, errors.Join(readErr, closeErr))}
	}
	return c.result(resp, answer)
}

// result evaluates the response. The call's status is in the trailer, or in the header if there is no message.
func (c *grpcCheck) result(resp *http.Response, answer []byte) Result {
	code, text := resp.Trailer.Get("Grpc-Status"), resp.Trailer.Get("Grpc-Message")
	if code == "" {
		code, text = resp.Header.Get("Grpc-Status"), resp.Header.Get("Grpc-Message")
	}
	if code != "0" {
		name := cmp.Or(grpcCodes[code], "code "+strconv.Quote(code))
		if t, err := url.PathUnescape(text); err == nil {
			text = t
		}
		return Result{Message: "grpc " + c.addr + " returned " + name + spec.QuoteOutput(firstLine([]byte(text)))}
	}

	status, err := healthStatus(answer)
	if err != nil {
		return Result{Message: "grpc " + c.addr + " returned an invalid health status: " + err.Error()}
	}
	name := strconv.FormatUint(status, 10)
	if status < uint64(len(servingStatus)) {
		name = servingStatus[status]
	}
	if status != serving {
		return Result{Message: "grpc " + c.addr + " returned " + name, Output: name}
	}
	return Result{OK: true, Output: name}
}

var errNoMessage = errors.New("the gRPC message is truncated, compressed or of the wrong type")

// healthStatus reads HealthCheckResponse{status = 1} of a length-prefixed message.
func healthStatus(b []byte) (status uint64, err error) {
	const head = 5
	if len(b) < head || b[0] != 0 || uint64(binary.BigEndian.Uint32(b[1:head])) != uint64(len(b)-head) {
		return 0, errNoMessage
	}

	for b = b[head:]; len(b) > 0; {
		key, n := binary.Uvarint(b)
		if n <= 0 {
			return 0, errNoMessage
		}
		b = b[n:]
		value, n := binary.Uvarint(b)
		if n <= 0 {
			return 0, errNoMessage
		}
		b = b[n:]
		switch { // skip fields added by later versions
		case key == 1<<3:
			status = value
		case key&7 == 0:
		case key&7 == 2 && value <= uint64(len(b)):
			b = b[value:]
		default:
			return 0, errNoMessage
		}
	}
	return status, nil
}
