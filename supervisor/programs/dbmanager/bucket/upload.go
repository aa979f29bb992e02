package bucket

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/rhnvrm/simples3"
	"golang.org/x/sync/errgroup"
)

// abortLimit is short, because the command may already have been told to stop.
const abortLimit = 3 * time.Second

// Upload stores a stream in parts. estimate must not be far below its size. The library's own loop would hold all of it in memory.
func (c *Client) Upload(ctx context.Context, name string, data io.Reader, estimate int64) error {
	bucket, key := c.location.Bucket, c.key(name)
	upload, err := c.library(ctx, nil).InitiateMultipartUpload(simples3.InitiateMultipartUploadInput{Bucket: bucket, ObjectKey: key})
	if err != nil {
		return cause(err)
	}
	id := upload.UploadID

	parts, err := c.sendParts(ctx, simples3.UploadPartInput{Bucket: bucket, ObjectKey: key, UploadID: id}, data, estimate)
	if err == nil {
		_, err = c.library(ctx, nil).CompleteMultipartUpload(simples3.CompleteMultipartUploadInput{Bucket: bucket, ObjectKey: key, UploadID: id, Parts: parts})
	}
	if err == nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortLimit)
	defer cancel()
	if c.library(ctx, nil).AbortMultipartUpload(simples3.AbortMultipartUploadInput{Bucket: bucket, ObjectKey: key, UploadID: id}) != nil {
		return fmt.Errorf("%w. Parts of the upload may remain in the bucket", cause(err))
	}
	return cause(err)
}

// sendParts gives all parts but the last the same size, as R2 requires. Each running request holds one of the buffers.
func (c *Client) sendParts(ctx context.Context, upload simples3.UploadPartInput, data io.Reader, estimate int64) ([]simples3.CompletedPart, error) {
	partMiB, concurrency := uploadParts(estimate)
	buffers := make(chan *bytes.Buffer, concurrency)
	for range concurrency {
		buffers <- bytes.NewBuffer(make([]byte, 0, partMiB<<20+bytes.MinRead))
	}

	parts := make([]simples3.CompletedPart, simples3.MaxParts)
	requests, ctx := errgroup.WithContext(ctx)
	for i := range parts {
		buffer := <-buffers
		buffer.Reset()
		size, err := buffer.ReadFrom(io.LimitReader(data, partMiB<<20))
		if err := cmp.Or(err, ctx.Err()); err != nil || size == 0 {
			return parts[:i], cmp.Or(requests.Wait(), err)
		}

		part := upload
		part.PartNumber, part.Body, part.Size = i+1, placeholder(), size
		requests.Go(func() error {
			sent, err := c.library(ctx, buffer.Bytes()).UploadPart(part)
			parts[i] = simples3.CompletedPart{PartNumber: sent.PartNumber, ETag: sent.ETag}
			buffers <- buffer
			return err
		})
	}
	return nil, cmp.Or(requests.Wait(), fmt.Errorf("the backup is too far above its estimate of %d MiB to fit into one upload", estimate>>20))
}

// uploadParts divides an upload. Some providers accept only 1,000 parts, and the others 10,000. Each part is held in
// memory, so only uploads of up to about 100 GiB stay within the lower limit.
func uploadParts(bytes int64) (partMiB int64, concurrency int) {
	const (
		smallestMiB = 8
		largeMiB    = 128
		fewParts    = 900
		manyParts   = 4096
	)
	mib := bytes >> 20
	partMiB = max(min(mib/fewParts+1, largeMiB), smallestMiB+mib/manyParts)
	if partMiB > largeMiB/4 {
		return partMiB, 2
	}
	return partMiB, 4
}
