package bucket

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

const (
	connectLimit    = 15 * time.Second
	idleConnections = 16
	maxRedirects    = 10
)

func (c *Client) newTransport() *http.Transport {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := (&net.Dialer{Timeout: connectLimit}).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return watchedConn{Conn: conn, patience: c.options.Patience}, nil
	}
	return &http.Transport{
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true, VerifyConnection: c.verify},
		DialContext:     dial, Proxy: c.options.Proxy, TLSHandshakeTimeout: connectLimit,
		MaxIdleConnsPerHost: idleConnections, DisableCompression: true,
	}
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

// suitOtherProviders removes a header that Google changes after it is signed, and a parameter that Google rejects.
// It also lets a write follow a redirect.
func suitOtherProviders(stack *middleware.Stack) error {
	adapt := func(ctx context.Context, in middleware.FinalizeInput, next middleware.FinalizeHandler) (middleware.FinalizeOutput, middleware.Metadata, error) {
		req := in.Request.(*smithyhttp.Request)
		req.Header.Del("Accept-Encoding")
		query := req.URL.Query()
		query.Del("x-id")
		req.URL.RawQuery = query.Encode()

		if body, isHeld := req.GetStream().(*bytes.Reader); isHeld {
			req.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(io.NewSectionReader(body, 0, body.Size())), nil }
		}
		return next.HandleFinalize(ctx, in)
	}
	return stack.Finalize.Insert(middleware.FinalizeMiddlewareFunc("OtherProviders", adapt), "Signing", middleware.Before)
}

// refuseForeignAnswers makes a request fail if a web server or a proxy answers it with status 200. Amazon's client would take that
// answer for an empty listing or a stored object.
func refuseForeignAnswers(stack *middleware.Stack) error {
	check := func(ctx context.Context, in middleware.DeserializeInput, next middleware.DeserializeHandler) (middleware.DeserializeOutput, middleware.Metadata, error) {
		out, metadata, err := next.HandleDeserialize(ctx, in)
		if err == nil && isForeign(out) {
			err = errors.New("the answer has status 200, but does not come from S3")
		}
		return out, metadata, err
	}
	return stack.Deserialize.Add(middleware.DeserializeMiddlewareFunc("ForeignAnswers", check), middleware.Before)
}

// isForeign needs several signs where it can, because a provider may omit one field.
func isForeign(out middleware.DeserializeOutput) bool {
	switch result := out.Result.(type) {
	case *s3.ListObjectsV2Output:
		return result.IsTruncated == nil && result.Name == nil && len(result.Contents)+len(result.CommonPrefixes) == 0
	case *s3.ListObjectsOutput:
		return result.IsTruncated == nil && result.Name == nil && len(result.Contents)+len(result.CommonPrefixes) == 0
	case *s3.CreateMultipartUploadOutput:
		return result.UploadId == nil
	case *s3.PutObjectOutput:
		return result.ETag == nil && out.RawResponse.(*smithyhttp.Response).ContentLength != 0
	}
	return false
}

// verify replaces the standard verification. Like pgBackRest, it accepts the common name of a certificate that has no other names.
func (c *Client) verify(state tls.ConnectionState) error {
	host := cmp.Or(state.ServerName, c.host) // the peer can be a proxy, and an IP address is not sent as a name
	options := x509.VerifyOptions{DNSName: host, Intermediates: x509.NewCertPool()}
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
	if _, err := leaf.Verify(options); err != nil {
		return &tls.CertificateVerificationError{Err: err}
	}
	return nil
}

// watchedConn fails once neither direction makes progress. A large transfer can have no fixed deadline.
type watchedConn struct {
	net.Conn
	patience time.Duration
}

func (c watchedConn) Read(p []byte) (int, error) {
	c.SetDeadline(time.Now().Add(c.patience))
	return c.Conn.Read(p)
}

func (c watchedConn) Write(p []byte) (int, error) {
	c.SetDeadline(time.Now().Add(c.patience))
	return c.Conn.Write(p)
}
