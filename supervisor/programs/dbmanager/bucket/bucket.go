// Package bucket stores objects on S3 with Amazon's client. Requests begin at the location's endpoint, with its credentials, and
// name no ACL and no version of an object. minio-go accepts no endpoint with a path, and follows no redirect.
package bucket

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"supd/supervisor/programs/dbmanager/archive"
	"supd/supervisor/programs/dbmanager/catalog"
)

// writeLimit ends all attempts to store or remove a small object, unless the caller has a deadline.
const writeLimit = 25 * time.Second

const defaultRegion = "us-east-1"

// Options configure a Client.
type Options struct {
	// Node appears in errors.
	Node string
	// Patience is how long a connection can make no progress.
	Patience time.Duration
	// Outage is how long an operation outlasts throttling, server errors and broken connections.
	Outage time.Duration
	// Proxy is nil for direct connections.
	Proxy func(*http.Request) (*url.URL, error)
}

// Client accesses the objects below a location's path. Several goroutines can use it.
type Client struct {
	location archive.Location
	options  Options
	// host is that of the endpoint.
	host string
	s3   s3.Options
}

// New returns a client, without contacting S3.
func New(l archive.Location, options Options) (*Client, error) {
	if slices.Contains([]string{l.Endpoint, l.AccessKey, l.SecretKey}, "") {
		return nil, errors.New("the keys endpoint, access-key and secret-key of the secret must not be empty")
	}
	if !strings.Contains(l.Endpoint, "://") {
		l.Endpoint = "https://" + l.Endpoint
	}
	root, err := url.Parse(l.Endpoint)
	if err != nil || root.Hostname() == "" {
		return nil, errors.New("the key endpoint of the secret must be a URL, such as https://s3.example.com")
	}

	c := &Client{location: l, options: options, host: root.Hostname()}
	c.s3 = s3.Options{
		BaseEndpoint: &l.Endpoint, UsePathStyle: !l.HasBucketHost(), Region: defaultRegion,
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: l.AccessKey, SecretAccessKey: l.SecretKey}, nil
		}),
		HTTPClient: &http.Client{Transport: c.newTransport(), CheckRedirect: checkRedirect},

		// Other providers lack Amazon's newer checksums. A bucket with object lock requires the MD5 sum.
		RequestChecksumCalculation:   aws.RequestChecksumCalculationWhenRequired,
		ResponseChecksumValidation:   aws.ResponseChecksumValidationWhenRequired,
		ContinueHeaderThresholdBytes: -1,
		APIOptions:                   []func(*middleware.Stack) error{smithyhttp.AddContentChecksumMiddleware, suitOtherProviders, refuseForeignAnswers},
	}

	// Amazon's client refuses a region that is not a DNS name, such as Ceph's zg_east. Only the signature needs the region.
	s3.WithSigV4SigningRegion(cmp.Or(l.Region, defaultRegion))(&c.s3)
	return c, nil
}

// begin returns Amazon's client for one operation, whose requests share the time for an outage.
func (c *Client) begin(ctx context.Context) *s3.Client {
	return s3.New(c.s3, func(o *s3.Options) { o.Retryer = c.newOutage(ctx).retryer() })
}

func (c *Client) key(name string) string {
	return strings.TrimPrefix(path.Join(c.location.Path, name), "/")
}

func limitWrite(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, isLimited := ctx.Deadline(); isLimited {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, writeLimit)
}

// Put replaces a small object atomically.
func (c *Client) Put(ctx context.Context, name string, content []byte) error {
	ctx, cancel := limitWrite(ctx)
	defer cancel()
	_, err := c.begin(ctx).PutObject(ctx, &s3.PutObjectInput{Bucket: &c.location.Bucket, Key: new(c.key(name)), Body: bytes.NewReader(content)})
	return c.explain(err)
}

// Remove deletes an object, if it exists.
func (c *Client) Remove(ctx context.Context, name string) error {
	ctx, cancel := limitWrite(ctx)
	defer cancel()
	_, err := c.begin(ctx).DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &c.location.Bucket, Key: new(c.key(name))})
	if answerOf(err).status == http.StatusNotFound { // Google reports a missing object
		return nil
	}
	return c.explain(err)
}

// RemoveAll deletes the objects below a directory.
func (c *Client) RemoveAll(ctx context.Context, dir string) error {
	objects, err := c.list(ctx, dir, "")
	for name := range objects {
		if err := c.Remove(ctx, path.Join(dir, name)); err != nil {
			return err
		}
	}
	return err
}

// List returns the entries of a directory, which need not exist. The name of a subdirectory ends with a slash.
func (c *Client) List(ctx context.Context, dir string) (catalog.Objects, error) {
	return c.list(ctx, dir, "/")
}

// errPartialListing must end an operation, because complete backups would otherwise look abandoned, and be deleted.
var errPartialListing = errors.New("S3 has listed only a part of the repository, and does not continue. Check the server's log")

// page is one answer to a listing. next continues the listing, if that is truncated.
type page struct {
	objects     []types.Object
	directories []types.CommonPrefix
	isTruncated bool
	next        string
}

// list falls back on the original ListObjects, which is all that some servers have.
func (c *Client) list(ctx context.Context, dir, delimiter string) (catalog.Objects, error) {
	client, bucket, prefix := c.begin(ctx), &c.location.Bucket, c.key(dir)+"/"
	objects, err := collect(prefix, func(token string) (page, error) {
		out, err := client.ListObjectsV2(ctx, &s3.ListObjectsV2Input{Bucket: bucket, Prefix: &prefix, Delimiter: ifSet(delimiter), ContinuationToken: ifSet(token)})
		if err != nil {
			return page{}, err
		}
		return page{out.Contents, out.CommonPrefixes, aws.ToBool(out.IsTruncated), aws.ToString(out.NextContinuationToken)}, nil
	})
	if status := answerOf(err).status; status != http.StatusBadRequest && status != http.StatusNotImplemented && !errors.Is(err, errPartialListing) {
		return objects, c.explain(err)
	}

	objects, err = collect(prefix, func(marker string) (page, error) {
		out, err := client.ListObjects(ctx, &s3.ListObjectsInput{Bucket: bucket, Prefix: &prefix, Delimiter: ifSet(delimiter), Marker: ifSet(marker)})
		if err != nil {
			return page{}, err
		}
		for _, object := range out.Contents {
			marker = max(marker, aws.ToString(object.Key))
		}
		for _, directory := range out.CommonPrefixes {
			marker = max(marker, aws.ToString(directory.Prefix))
		}
		return page{out.Contents, out.CommonPrefixes, aws.ToBool(out.IsTruncated), marker}, nil
	})
	return objects, c.explain(err)
}

// collect returns the entries of all pages.
func collect(prefix string, read func(from string) (page, error)) (catalog.Objects, error) {
	objects := catalog.Objects{}
	for from := ""; ; {
		p, err := read(from)
		if err != nil {
			return nil, err
		}
		for _, object := range p.objects {
			objects[strings.TrimPrefix(aws.ToString(object.Key), prefix)] = aws.ToInt64(object.Size)
		}
		for _, directory := range p.directories {
			objects[strings.TrimPrefix(aws.ToString(directory.Prefix), prefix)] = 0
		}
		delete(objects, "") // some tools store an object for the directory itself

		if !p.isTruncated {
			return objects, nil
		}
		if p.next == "" || p.next == from {
			return nil, errPartialListing
		}
		from = p.next
	}
}

func ifSet(text string) *string {
	if text == "" {
		return nil
	}
	return &text
}
