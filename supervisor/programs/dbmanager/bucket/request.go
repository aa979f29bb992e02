package bucket

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	signer "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/rhnvrm/simples3"

	"supd/supervisor/sys/retry"
)

const (
	attempts     = 4
	maxRedirects = 10
)

// ErrRefused means that the credentials are wrong, or lack a permission.
var ErrRefused = errors.New("S3 has refused access")

var errNotUnderstood = errors.New("S3 has rejected a request")

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(req *http.Request) (*http.Response, error) { return f(req) }

// library returns simples3 for one call, and adds what that lacks: a context, retries and Content-MD5. It gets neither the
// endpoint nor the credentials, because send supplies both. content is the body of a PUT.
func (c *Client) library(ctx context.Context, content []byte) *simples3.S3 {
	transport := func(req *http.Request) (_ *http.Response, err error) {
		if req.Method == http.MethodPost && req.Body != nil {
			if content, err = io.ReadAll(req.Body); err != nil {
				return nil, err
			}
		}
		return c.request(ctx, req, content)
	}
	return &simples3.S3{Endpoint: "https://s3.invalid", Client: &http.Client{Transport: roundTripper(transport)}}
}

// placeholder stands for the body of a PUT, which the library would copy and hash twice.
func placeholder() io.ReadSeeker { return strings.NewReader("-") }

// request retries after failures of the network and of the server.
func (c *Client) request(ctx context.Context, composed *http.Request, content []byte) (*http.Response, error) {
	for attempt := 1; ; attempt++ {
		res, err := c.send(ctx, composed, content)
		mayPass := true
		switch {
		case err != nil:
			err = c.unreachable(err)
		case composed.Method == http.MethodDelete && (res.StatusCode == http.StatusOK || res.StatusCode == http.StatusNotFound):
			res.StatusCode = http.StatusNoContent // the library accepts only this status, but Google reports a missing object
			return res, nil
		case res.StatusCode < http.StatusMultipleChoices:
			res.Body = body{ReadCloser: res.Body, client: c}
			return res, nil
		default:
			mayPass, err = c.refusal(res)
		}

		if !mayPass || attempt == attempts || !retry.Pause(ctx, retry.Backoff(attempt, 100*time.Millisecond, time.Second)) {
			return nil, err
		}
	}
}

func (c *Client) send(ctx context.Context, composed *http.Request, content []byte) (*http.Response, error) {
	l := c.location
	target := c.root.String() + strings.TrimPrefix(composed.URL.RequestURI(), "/"+l.Bucket)
	req, err := http.NewRequestWithContext(ctx, composed.Method, target, bytes.NewReader(content))
	if err != nil {
		return nil, err
	}
	useMarker(req.URL)
	if kind := composed.Header.Get("Content-Type"); kind != "" {
		req.Header.Set("Content-Type", kind)
	}
	digest := fmt.Sprintf("%x", sha256.Sum256(content))
	req.Header.Set("X-Amz-Content-Sha256", digest)
	if req.Method == http.MethodPut { // a bucket with object lock requires this sum
		sum := md5.Sum(content)
		req.Header.Set("Content-MD5", base64.StdEncoding.EncodeToString(sum[:]))
	}

	credentials := aws.Credentials{AccessKeyID: l.AccessKey, SecretAccessKey: l.SecretKey}
	escapeOnce := func(o *signer.SignerOptions) { o.DisableURIPathEscaping = true }
	if err := signer.NewSigner(escapeOnce).SignHTTP(ctx, credentials, req, digest, "s3", l.Region, time.Now()); err != nil {
		return nil, err
	}
	res, err := (&http.Client{Transport: c.transport, CheckRedirect: checkRedirect}).Do(req)
	return res, cause(err)
}

// checkRedirect lets a gateway refer a request to its storage. The HTTP client sends no signature to another domain.
func checkRedirect(next *http.Request, earlier []*http.Request) error {
	last := earlier[len(earlier)-1]
	becomesRead := next.Method != last.Method // the success of that read would pass for the success of the write
	losesTLS := last.URL.Scheme == "https" && next.URL.Scheme != "https"
	if becomesRead || losesTLS || len(earlier) > maxRedirects {
		return http.ErrUseLastResponse
	}
	return nil
}

// refusal closes a response, and returns its error. It quotes only the code, because the rest can repeat the access key.
func (c *Client) refusal(res *http.Response) (mayPass bool, _ error) {
	defer res.Body.Close()
	var answer simples3.S3Error
	if xml.NewDecoder(io.LimitReader(res.Body, 64<<10)).Decode(&answer) != nil {
		answer.Code = http.StatusText(res.StatusCode)
	}

	const checkBucket = "Check the bucket, and the permissions of the secret's account"
	switch status, code := res.StatusCode, answer.Code; {
	case code == "NoSuchBucket":
		return false, fmt.Errorf("the bucket %s does not exist. Create it", c.location.Bucket)
	case status == http.StatusNotFound:
		return false, fmt.Errorf("S3 has answered with status 404 (%.60s) for %s: %w", code, res.Request.URL.Path, fs.ErrNotExist)
	case status == http.StatusUnauthorized, status == http.StatusForbidden, code == "AuthorizationHeaderMalformed":
		const advice = "Check the keys access-key, secret-key and region of the secret, and the permissions of that account"
		return false, fmt.Errorf("%w with status %d (%.60s). %s", ErrRefused, status, code, advice)
	case status == http.StatusNotImplemented, status == http.StatusBadRequest && code != "RequestTimeout":
		return false, fmt.Errorf("%w with status %d (%.60s). %s", errNotUnderstood, status, code, checkBucket)
	default:
		mayPass = status >= http.StatusInternalServerError || status == http.StatusTooManyRequests || code == "RequestTimeout"
		return mayPass, fmt.Errorf("S3 has answered with status %d (%.60s). %s", status, code, checkBucket)
	}
}

func (c *Client) unreachable(err error) error {
	if invalid, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return fmt.Errorf("the certificate of S3 is not valid for the endpoint. Check the key endpoint of the secret, and put a private CA into its key ca: %w", invalid.Err)
	}
	return fmt.Errorf("node %s cannot reach S3 (%w). Check the network, and the key endpoint of the secret", c.node, err)
}

// cause removes the URL from an error. The library's is not the real one, and the target of a redirect can be signed.
func cause(err error) error {
	if failure, ok := errors.AsType[*url.Error](err); ok {
		return failure.Err
	}
	return err
}

// body explains an answer that is cut off.
type body struct {
	io.ReadCloser
	client *Client
}

func (b body) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		err = b.client.unreachable(err)
	}
	return n, err
}
