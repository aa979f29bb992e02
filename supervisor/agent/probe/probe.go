// Package probe checks the health of processes with exec, HTTP, TCP, gRPC and sd_notify probes, using the timing and
// thresholds of Kubernetes. The same checks determine a process's role and whether its member may be stopped.
//
// Decisions are separate from I/O. A Tracker is a pure state machine that decides which probe is due and what the
// results mean. A Watch runs the probes that are due.
//
// Goroutines: Watch.Run starts one for each probe of the process (at most five, see Kind). Each is driven by its timer,
// runs one check at a time, notifies the owner through Options.OnChange, and exits with Run's context.
package probe

import (
	"context"
	"fmt"
	"net"
	"regexp"
	"strings"
	"time"

	"supd/supervisor/spec"
)

// Result is the result of one check. Message is a one-line reason for a failure.
type Result struct {
	OK      bool
	Message string
	// Output is the truncated response, or "" if it may contain a secret.
	Output string
	// Role is the DNS label that a successful role probe returned.
	Role string
	// Sure means that this result is decisive, regardless of the thresholds.
	Sure bool
	// Wait means that the result is not OK but is not counted, because the process still has time.
	Wait bool
	// Void means that the probe could not run. As in Kubernetes, the result is not counted.
	Void bool
}

// Check runs a probe once. ctx carries the probe's timeout.
type Check interface {
	Check(ctx context.Context) Result
}

// Runner runs a command with the user, mounts and host name of the member's process. The agent uses the keeper for this.
type Runner interface {
	// RunProbe returns the exit status and the truncated output. TimedOut is set if the command was killed at the
	// deadline, and Signal if a signal killed it.
	RunProbe(ctx context.Context, argv []string, timeout time.Duration) (Exit, error)
}

// Exit is the result of a command.
type Exit struct {
	Code     int
	Signal   string
	Output   []byte
	TimedOut bool
}

// Resolve renders a probe's templates and finds its port and host.
type Resolve struct {
	Text func(string) (string, error)
	Port func(spec.IntOrString) (int, error)
	// Host is the member's address.
	Host string
	// OwnNetwork means that the member has its own localhost. A probe of localhost then goes to Host, never to the node.
	OwnNetwork bool
	Runner     Runner
	Kind       Kind // of the probe
	// Secret means that the process has secrets, so its responses are matched but never shown.
	Secret bool
}

// New returns the check that p describes, with its templates resolved.
func New(p *spec.Probe, r Resolve) (Check, error) {
	read := answerReader{kind: r.Kind, secret: r.Secret}
	if p.Expect != "" {
		var err error
		read.expect, err = regexp.Compile(p.Expect)
		if err != nil {
			return nil, fmt.Errorf("the expect field is not a valid regular expression: %v", err)
		}
	}

	switch {
	case len(p.Exec) > 0:
		argv := make([]string, len(p.Exec))
		for i, a := range p.Exec {
			var err error
			if argv[i], err = r.Text(a); err != nil {
				return nil, fmt.Errorf("exec[%d]: %w", i, err)
			}
		}
		return &execCheck{argv: argv, timeout: TimingOf(p).Timeout, read: read, runner: r.Runner}, nil
	case p.HTTP != nil:
		c, err := newHTTP(p.HTTP, read, r)
		if err != nil {
			return nil, err
		}
		return c, nil
	case p.TCP != nil:
		port, host, err := target(p.TCP.Port, p.TCP.Host, r)
		if err != nil {
			return nil, err
		}
		return &tcpCheck{addr: hostPort(host, port)}, nil
	case p.GRPC != nil:
		return newGRPC(p.GRPC, r)
	case p.Notify:
		return &notifyCheck{kind: r.Kind, failures: TimingOf(p).Failure}, nil
	}
	return nil, fmt.Errorf("the probe must specify one of exec, http, tcp, grpc or notify")
}

// InvalidCheck returns a check whose result is always Void, with err as the reason.
func InvalidCheck(err error) Check { return unasked{err} }

type unasked struct{ err error }

func (u unasked) Check(context.Context) Result {
	return Result{Message: "cannot run the probe: " + firstLine([]byte(u.err.Error())), Void: true}
}

func target(port spec.IntOrString, host string, r Resolve) (int, string, error) {
	n, err := r.Port(port)
	if err != nil {
		return 0, "", err
	}
	h, err := r.Text(host)
	if err != nil {
		return 0, "", fmt.Errorf("host: %w", err)
	}

	ip := net.ParseIP(h)
	isLocalhost := strings.EqualFold(h, "localhost") || ip.IsLoopback() || ip.IsUnspecified()
	if h == "" || (r.OwnNetwork && isLocalhost) {
		h = r.Host
	}
	return n, h, nil
}
