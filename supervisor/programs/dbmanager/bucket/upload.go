package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/feature/s3/transfermanager"
	"github.com/aws/smithy-go"
)

// abortLimit is short, because the command may already have been told to stop.
const abortLimit = 3 * time.Second

// Upload stores a stream in parts of one size, as R2 requires. estimate must not be far below its size.
func (c *Client) Upload(ctx context.Context, name string, data io.Reader, estimate int64) error {
	partMiB, buffers := uploadParts(estimate)
	uploader := transfermanager.New(c.begin(ctx), func(o *transfermanager.Options) {
		o.PartSizeBytes, o.MultipartUploadThreshold = partMiB<<20, smallestMiB<<20
		o.Concurrency = buffers - 1 // one more is being filled
		o.RequestChecksumCalculation = aws.RequestChecksumCalculationWhenRequired
		o.FailTimeout = abortLimit
	})
	body := &countingReader{source: data}
	_, err := uploader.UploadObject(ctx, &transfermanager.UploadObjectInput{Bucket: &c.location.Bucket, Key: new(c.key(name)), Body: body})

	// The uploader puts a failure of its cleanup before the cause.
	var both interface{ Unwrap() []error }
	leavesParts := failedOperation(err) == "AbortMultipartUpload" && errors.As(err, &both)
	if leavesParts {
		err = both.Unwrap()[1]
	}

	// If the answer to the completion was lost, the retry finds no upload any more. The object then shows the result.
	if failedOperation(err) == "CompleteMultipartUpload" {
		if objects, listErr := c.List(ctx, path.Dir(name)); listErr == nil && objects[path.Base(name)] == body.bytes {
			return nil
		}
	}

	if leavesParts {
		return fmt.Errorf("%w. Parts of the upload may remain in the bucket", c.explain(err))
	}
	return c.explain(err)
}

// failedOperation returns the name of the request that has caused an error, or "".
func failedOperation(err error) string {
	if operation, ok := errors.AsType[*smithy.OperationError](err); ok {
		return operation.OperationName
	}
	return ""
}

type countingReader struct {
	source io.Reader
	bytes  int64
}

func (r *countingReader) Read(p []byte) (int, error) {
	n, err := r.source.Read(p)
	r.bytes += int64(n)
	return n, err
}

// smallestMiB is the least size of a part.
const smallestMiB = 8

// uploadParts divides an upload. Some providers accept only 1,000 parts, and the others 10,000. Each part is held in
// memory, so only uploads of up to about 100 GiB stay within the lower limit.
func uploadParts(bytes int64) (partMiB int64, buffers int) {
	const (
		largeMiB  = 128
		fewParts  = 900
		manyParts = 4096
	)
	mib := bytes >> 20
	partMiB = max(min(mib/fewParts+1, largeMiB), smallestMiB+mib/manyParts)
	if partMiB > largeMiB/4 {
		return partMiB, 2
	}
	return partMiB, 4
}
