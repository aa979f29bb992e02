package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"supd/supervisor/sys/retry"
)

// Open returns the content of an object. The error for a missing object matches fs.ErrNotExist.
func (c *Client) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	client, request := c.begin(ctx), s3.GetObjectInput{Bucket: &c.location.Bucket, Key: new(c.key(name))}
	first, err := client.GetObject(ctx, &request)
	if err != nil {
		return nil, c.explain(err)
	}

	d := &download{body: first.Body, outage: c.newOutage(ctx)}
	d.resume = func(cause error) error {
		if d.failures++; !d.outage.allowsRetry(cause) || !retry.Pause(ctx, d.outage.pause(d.failures)) {
			return c.unreachable(cause)
		}
		if d.offset > 0 {
			request.Range = new(fmt.Sprintf("bytes=%d-", d.offset))
		}
		rest, err := client.GetObject(ctx, &request)
		if err != nil {
			return c.explain(err)
		}

		d.body = rest.Body
		isWhole := d.offset > 0 && rest.ContentRange == nil
		if isWhole || aws.ToString(rest.ETag) != aws.ToString(first.ETag) {
			return fmt.Errorf("the download of %s was interrupted (%w), and S3 cannot continue it with the same content", name, cause)
		}
		return nil
	}
	return d, nil
}

// download continues after a broken connection. Amazon's client retries only until an answer begins.
type download struct {
	body     io.ReadCloser
	offset   int64
	outage   *outage
	failures int
	// resume replaces body with the rest of the object.
	resume func(cause error) error
	// err is the failure of resume.
	err error
}

func (d *download) Read(p []byte) (int, error) {
	for d.err == nil {
		n, err := d.body.Read(p)
		d.offset += int64(n)
		if errors.Is(err, io.EOF) {
			return n, io.EOF
		}
		if n > 0 || err == nil { // the next read repeats an error
			d.outage.end()
			d.failures = 0
			return n, nil
		}

		d.body.Close()
		d.err = d.resume(err)
	}
	return 0, d.err
}

func (d *download) Close() error { return d.body.Close() }
