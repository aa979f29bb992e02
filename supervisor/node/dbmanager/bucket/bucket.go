// Package bucket reads, writes and removes single objects on S3. It connects as pgBackRest does: without a proxy, without
// following redirects, and only with the credentials of the location.
package bucket

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/xml"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	signer "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/smithy-go/encoding/httpbinding"

	"supd/supervisor/node/dbmanager/archive"
	"supd/supervisor/sys/retry"
)

const (
	attempts = 4
	// patience is how long an attempt waits for each answer.
	patience = 15 * time.Second
	// writeLimit ends all attempts to store or remove a small object.
	writeLimit      = 25 * time.Second
	idleConnections = 16
)

// Client accesses the objects below a location's path. Several goroutines can use it.
type Client struct {
	location  archive.Location
	transport *http.Transport
	// root is the URL of the bucket.
	root string
}

// New returns a client, without contacting S3.
func New(l archive.Location) *Client {
	address, _, _ := strings.Cut(strings.TrimPrefix(l.Endpoint, "https://"), "/")
	c := &Client{location: l, root: "https://" + address + "/" + l.Bucket}
	if l.HasBucketHost() {
		c.root = "https://" + l.Bucket + "." + address
	}
	c.transport = &http.Transport{
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true, VerifyConnection: c.verify},
		DialContext:     (&net.Dialer{Timeout: patience}).DialContext, TLSHandshakeTimeout: patience, ResponseHeaderTimeout: patience,
		MaxIdleConnsPerHost: idleConnections, DisableCompression: true,
	}
	return c
}

// verify replaces the standard verification. Like pgBackRest, it accepts the common name of a certificate that has no other names.
func (c *Client) verify(state tls.ConnectionState) error {
	root, err := url.Parse(c.root)
	if err != nil {
		return err
	}
	options := x509.VerifyOptions{DNSName: root.Hostname(), Intermediates: x509.NewCertPool()}
	for _, certificate := range state.PeerCertificates[1:] {
		options.Intermediates.AddCert(certificate)
	}
	if c.location.CAFile != "" {
		text, err := os.ReadFile(c.location.CAFile)
		if err != nil {
			return err
		}
		options.Roots = x509.NewCertPool()
		options.Roots.AppendCertsFromPEM(text)
	}

	leaf := *state.PeerCertificates[0]
	if len(leaf.DNSNames) == 0 && len(leaf.IPAddresses) == 0 {
		leaf.DNSNames, leaf.IPAddresses = []string{leaf.Subject.CommonName}, []net.IP{net.ParseIP(leaf.Subject.CommonName)}
	}
	_, err = leaf.Verify(options)
	return err
}

// Open returns the content of an object. The context must have a deadline.
func (c *Client) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	return c.request(ctx, http.MethodGet, name, nil)
}

// Put replaces a small object.
func (c *Client) Put(ctx context.Context, name string, content []byte) error {
	return c.write(ctx, http.MethodPut, name, content)
}

// Remove deletes an object, if it exists.
func (c *Client) Remove(ctx context.Context, name string) error {
	return c.write(ctx, http.MethodDelete, name, nil)
}

func (c *Client) write(ctx context.Context, method, name string, content []byte) error {
	ctx, cancel := context.WithTimeout(ctx, writeLimit)
	defer cancel()
	body, err := c.request(ctx, method, name, content)
	if err != nil {
		return err
	}
	return body.Close()
}

// request retries after failures of the network and of the server.
func (c *Client) request(ctx context.Context, method, name string, content []byte) (io.ReadCloser, error) {
	for attempt := 1; ; attempt++ {
		res, err := c.send(ctx, method, name, content)
		mayPass := err != nil || res.StatusCode >= http.StatusInternalServerError || res.StatusCode == http.StatusTooManyRequests
		switch {
		case err != nil:
			err = fmt.Errorf("cannot reach S3 (%w). Check the network, and the key endpoint of the secret", err)
		case res.StatusCode < http.StatusMultipleChoices, method == http.MethodDelete && res.StatusCode == http.StatusNotFound:
			return res.Body, nil
		default:
			err = refusal(res)
		}

		if !mayPass || attempt == attempts || !retry.Pause(ctx, retry.Backoff(attempt, 100*time.Millisecond, time.Second)) {
			return nil, err
		}
	}
}

func (c *Client) send(ctx context.Context, method, name string, content []byte) (*http.Response, error) {
	l := c.location
	req, err := http.NewRequestWithContext(ctx, method, c.root+httpbinding.EscapePath(path.Join(l.Path, name), false), bytes.NewReader(content))
	if err != nil {
		return nil, err
	}
	digest := fmt.Sprintf("%x", sha256.Sum256(content))
	req.Header.Set("X-Amz-Content-Sha256", digest)
	if method == http.MethodPut { // a bucket with object lock requires this sum
		sum := md5.Sum(content)
		req.Header.Set("Content-MD5", base64.StdEncoding.EncodeToString(sum[:]))
	}

	credentials := aws.Credentials{AccessKeyID: l.AccessKey, SecretAccessKey: l.SecretKey}
	escapeOnce := func(o *signer.SignerOptions) { o.DisableURIPathEscaping = true }
	if err := signer.NewSigner(escapeOnce).SignHTTP(ctx, credentials, req, digest, "s3", l.Region, time.Now()); err != nil {
		return nil, err
	}
	return c.transport.RoundTrip(req)
}

// refusal closes a response, and returns its error. It quotes only the code, because the rest can repeat the access key.
func refusal(res *http.Response) error {
	defer res.Body.Close()
	var answer struct{ Code string }
	if xml.NewDecoder(io.LimitReader(res.Body, 64<<10)).Decode(&answer) != nil {
		answer.Code = http.StatusText(res.StatusCode)
	}
	return fmt.Errorf("S3 has answered with status %d (%.60s). Check the bucket, and the permissions of the secret's account", res.StatusCode, answer.Code)
}
