package forward

import (
	"context"
	"errors"
	"fmt"
	"time"

	"supd/supervisor/keeper"
)

// sendRequest asks Run to send the rules to the keeper now.
type sendRequest struct {
	epoch     uint64
	processes []string   // for Restrict
	diverts   bool       // for Divert
	result    chan error // has room for the one answer
}

// restrictTimeout covers a call to the keeper that is in progress, and the next one.
const restrictTimeout = 2 * callTimeout

var (
	errNotRoot  = errors.New("supd does not run as root on this node. Run it as root, or place the member on another node")
	errOldView  = errors.New("this node has not caught up with the cluster yet")
	errNoAnswer = errors.New("the keeper has not confirmed the rules in time")
)

// Restrict returns nil when the keeper enforces network.allow for some processes of a member's epoch. Call it before they
// start, and after a check that their ports are free. It always asks the keeper, which may have lost its rules.
func (s *Services) Restrict(ctx context.Context, epoch uint64, processes ...string) error {
	if !s.opts.Privileged {
		return errNotRoot
	}
	return s.ask(ctx, restrictTimeout, sendRequest{epoch: epoch, processes: processes})
}

func (s *Services) ask(ctx context.Context, timeout time.Duration, request sendRequest) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	request.result = make(chan error, 1)
	select {
	case s.asking <- request:
	case <-ctx.Done():
		return errNoAnswer
	}
	select {
	case err := <-request.result:
		return err
	case <-ctx.Done():
		return errNoAnswer
	}
}

// accept takes a request and all others that are waiting, so that one call to the keeper serves them.
func (s *Services) accept(request sendRequest) {
	s.planned, s.sent, s.restrictErr = nil, nil, errOldView
	for {
		s.waiting = append(s.waiting, request)
		if request.diverts {
			s.diverted = append(s.diverted, request.epoch)
		}
		for _, process := range request.processes {
			s.starts.asked[processStart{request.epoch, process}] = true
		}

		select {
		case request = <-s.asking:
		default:
			return
		}
	}
}

// answer gives the waiting requests the result of the latest step.
func (s *Services) answer() {
	for _, request := range s.waiting {
		request.result <- s.restrictErr
	}
	s.waiting = nil
}

const upgradeKeeper = "To upgrade the keeper without restarting members, run on that host: supd upgrade"

// isTooOld reports whether the result of Keeper.Forward shows that the keeper does not know restrictions.
func isTooOld(err error) bool {
	return errors.Is(err, keeper.ErrProtocol) || errors.Is(err, keeper.ErrInvalid)
}

// restrictionError converts the result of Keeper.Forward for a member that waits to start.
func restrictionError(err error) error {
	if isTooOld(err) {
		return errors.New("the keeper on this node is too old. " + upgradeKeeper)
	}
	return err
}

// troubleWithoutRoot names the restrictions that a node without root cannot enforce, or is "".
func (s *Services) troubleWithoutRoot() string {
	wanted := planRestrictions(s.opts.Views.View(), s.opts.Node, starts{})
	if len(wanted.Sets) == 0 {
		return ""
	}
	return fmt.Sprintf("%s is not enforced, because %v", wanted.Describe(), errNotRoot)
}
