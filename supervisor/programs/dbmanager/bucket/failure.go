package bucket

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awsretry "github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"supd/supervisor/programs/dbmanager/archive"
	"supd/supervisor/sys/retry"
)

// ErrRefused means that the credentials are wrong, or lack a permission.
var ErrRefused = errors.New("S3 has refused access")

// answer is the server's part of an error. It is zero if the server did not answer.
type answer struct {
	status        int
	code, message string
	path          string
}

func answerOf(err error) (a answer) {
	if response, ok := errors.AsType[*smithyhttp.ResponseError](err); ok && response.HTTPStatusCode() != 0 {
		a.status, a.code = response.HTTPStatusCode(), http.StatusText(response.HTTPStatusCode())
		if request := response.Response.Request; request != nil {
			a.path = request.URL.Path
		}
	}
	if fault, ok := errors.AsType[smithy.APIError](err); ok {
		a.code, a.message = fault.ErrorCode(), fault.ErrorMessage()
	}
	return a
}

// isTemporary also holds for a successful status, because the rest of that answer was then cut off.
func (a answer) isTemporary() bool {
	isServerError := a.status >= http.StatusInternalServerError && a.status != http.StatusNotImplemented
	isBusy := a.status == http.StatusTooManyRequests || a.status == http.StatusRequestTimeout || a.code == "RequestTimeout"
	return a.status < http.StatusMultipleChoices || isServerError || isBusy
}

// outage lets the requests of one operation fail for a period. Amazon's client only counts attempts.
type outage struct {
	limit time.Duration
	// began is nil while requests succeed.
	began atomic.Pointer[time.Time]
}

// newOutage leaves most of the time before a deadline unused, so that a short request fails early, and with its real cause.
func (c *Client) newOutage(ctx context.Context) *outage {
	o := &outage{limit: c.options.Outage}
	if deadline, isLimited := ctx.Deadline(); isLimited {
		o.limit = min(o.limit, time.Until(deadline)/4)
	}
	return o
}

// allowsRetry records a failure.
func (o *outage) allowsRetry(err error) bool {
	_, isUntrusted := errors.AsType[*tls.CertificateVerificationError](err)
	if isUntrusted || errors.Is(err, context.Canceled) || !answerOf(err).isTemporary() {
		return false
	}
	now := time.Now()
	began := cmp.Or(o.began.Load(), &now)
	o.began.CompareAndSwap(nil, &now)
	return now.Sub(*began) < o.limit
}

func (o *outage) end() { o.began.Store(nil) }

func (o *outage) pause(attempt int) time.Duration {
	return retry.Backoff(attempt, 100*time.Millisecond, min(o.limit/5, 10*time.Second))
}

func (o *outage) retryer() aws.Retryer {
	return awsretry.NewStandard(func(s *awsretry.StandardOptions) {
		s.MaxAttempts, s.RateLimiter = math.MaxInt32, o
		s.Retryables = []awsretry.IsErrorRetryable{awsretry.IsErrorRetryableFunc(func(err error) aws.Ternary { return aws.BoolTernary(o.allowsRetry(err)) })}
		s.Backoff = awsretry.BackoffDelayerFunc(func(attempt int, _ error) (time.Duration, error) { return o.pause(attempt), nil })
	})
}

// GetToken implements awsretry.RateLimiter. The client calls the returned function when a retry has succeeded.
func (o *outage) GetToken(context.Context, uint) (func() error, error) {
	return func() error { return o.AddTokens(0) }, nil
}

// AddTokens implements awsretry.RateLimiter. The client calls it when a first attempt has succeeded.
func (o *outage) AddTokens(uint) error {
	o.end()
	return nil
}

// explain words a failure of Amazon's client, and returns any other error unchanged.
func (c *Client) explain(err error) error {
	operation, isOfClient := errors.AsType[*smithy.OperationError](err)
	if !isOfClient {
		return err
	}
	a := answerOf(err)
	if a.status < http.StatusMultipleChoices {
		return c.unreachable(operation.Err)
	}

	complaint := fmt.Sprintf("status %d (%.60s)", a.status, a.code)
	if message := strings.ReplaceAll(a.message, c.location.AccessKey, "ACCESS-KEY"); message != "" && message != http.StatusText(a.status) {
		complaint = fmt.Sprintf("status %d (%.60s: %.160q)", a.status, a.code, message)
	}
	switch isListing := strings.HasPrefix(operation.OperationName, "List"); {
	case a.code == "NoSuchBucket":
		return fmt.Errorf("the bucket %s %w. Create it", c.location.Bucket, archive.ErrNoBucket)
	case a.status == http.StatusNotFound && isListing:
		return fmt.Errorf("S3 has answered with %s for the bucket at %s. Check that the key endpoint of the secret does not include the bucket", complaint, a.path)
	case a.status == http.StatusNotFound:
		return fmt.Errorf("S3 has answered with %s for %s: %w", complaint, a.path, fs.ErrNotExist)
	case a.code == "RequestTimeTooSkewed":
		return fmt.Errorf("S3 has answered with %s. Correct the clock of node %s, or that of the S3 server", complaint, c.options.Node)
	case a.status == http.StatusUnauthorized, a.status == http.StatusForbidden, a.code == "AuthorizationHeaderMalformed":
		return fmt.Errorf("%w with %s. Check the keys access-key, secret-key and region of the secret, and the permissions of that account", ErrRefused, complaint)
	case a.isTemporary():
		return fmt.Errorf("S3 keeps answering with %s. Check the provider's status and rate limits", complaint)
	}
	return fmt.Errorf("S3 has answered with %s. Check the bucket, and the permissions of the secret's account", complaint)
}

func (c *Client) unreachable(err error) error {
	if invalid, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return fmt.Errorf("the certificate of S3 is not valid for the endpoint. Check the key endpoint of the secret, and put a private CA into its key ca: %w", invalid.Err)
	}
	if failure, ok := errors.AsType[*url.Error](err); ok { // the target of a redirect can be signed
		err = failure.Err
	} else if canceled, ok := errors.AsType[*smithy.CanceledError](err); ok {
		err = canceled.Err
	}
	return fmt.Errorf("node %s cannot reach S3 (%w). Check the network, and the key endpoint of the secret", c.options.Node, err)
}
