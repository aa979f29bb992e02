// Package bucket stores objects on S3. The library simples3 composes the requests and reads the answers, and Amazon's signer
// signs them. They begin at the location's endpoint, with its credentials, and name no ACL and no version of an object.
package bucket

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/rhnvrm/simples3"

	"supd/supervisor/programs/dbmanager/archive"
	"supd/supervisor/programs/dbmanager/catalog"
)

// writeLimit ends all attempts to store or remove a small object.
const writeLimit = 25 * time.Second

// Options configure a Client.
type Options struct {
	// Node appears in errors.
	Node string
	// Patience is how long a connection can make no progress.
	Patience time.Duration
	// Proxy is nil for direct connections.
	Proxy func(*http.Request) (*url.URL, error)
}

// Client accesses the objects below a location's path. Several goroutines can use it.
type Client struct {
	location  archive.Location
	node      string
	transport *http.Transport
	// root is the URL of the bucket.
	root *url.URL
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
	if l.HasBucketHost() {
		root.Host = l.Bucket + "." + root.Host
	} else {
		root.Path += "/" + l.Bucket
	}

	c := &Client{location: l, node: options.Node, root: root}
	c.transport = c.newTransport(options)
	return c, nil
}

func (c *Client) key(name string) string {
	return strings.TrimPrefix(path.Join(c.location.Path, name), "/")
}

// Open returns the content of an object. The error for a missing object matches fs.ErrNotExist.
func (c *Client) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	content, err := c.library(ctx, nil).FileDownload(simples3.DownloadInput{Bucket: c.location.Bucket, ObjectKey: c.key(name)})
	return content, cause(err)
}

// Put replaces a small object atomically.
func (c *Client) Put(ctx context.Context, name string, content []byte) error {
	ctx, cancel := context.WithTimeout(ctx, writeLimit)
	defer cancel()
	_, err := c.library(ctx, content).FilePut(simples3.UploadInput{Bucket: c.location.Bucket, ObjectKey: c.key(name), Body: placeholder()})
	return cause(err)
}

// Remove deletes an object, if it exists.
func (c *Client) Remove(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, writeLimit)
	defer cancel()
	return cause(c.library(ctx, nil).FileDelete(simples3.DeleteInput{Bucket: c.location.Bucket, ObjectKey: c.key(name)}))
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

func (c *Client) list(ctx context.Context, dir, delimiter string) (catalog.Objects, error) {
	query := simples3.ListInput{Bucket: c.location.Bucket, Prefix: c.key(dir) + "/", Delimiter: delimiter}
	objects := catalog.Objects{}
	for {
		page, err := c.library(ctx, nil).List(query)
		if isFirst := query.ContinuationToken == "" && query.StartAfter == ""; isFirst && errors.Is(err, errNotUnderstood) {
			query.StartAfter = query.Prefix
			continue
		} else if err != nil {
			return nil, cause(err)
		}

		last := query.StartAfter
		for _, object := range page.Objects {
			last = max(last, object.Key)
			objects[strings.TrimPrefix(object.Key, query.Prefix)] = object.Size
		}
		for _, subdirectory := range page.CommonPrefixes {
			last = max(last, subdirectory)
			objects[strings.TrimPrefix(subdirectory, query.Prefix)] = 0
		}
		delete(objects, "") // some tools store an object for the directory itself
		if !page.IsTruncated {
			return objects, nil
		}

		switch token := page.NextContinuationToken; {
		case token != "" && token != query.ContinuationToken:
			query.ContinuationToken = token
		case query.ContinuationToken == "" && last != query.StartAfter:
			query.StartAfter = last
		default: // with a part of the listing, complete backups would look abandoned, and be deleted
			return nil, errors.New("S3 has listed only a part of the repository, and does not continue. Check the server's log")
		}
	}
}

// useMarker turns a listing with StartAfter into the original ListObjects, which is all that some servers have, and which the library lacks.
func useMarker(u *url.URL) {
	query := u.Query()
	if !query.Has("start-after") {
		return
	}
	query.Set("marker", query.Get("start-after"))
	query.Del("start-after")
	query.Del("list-type")
	u.RawQuery = query.Encode()
}
