package client

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"time"

	"supd/supervisor/api"
	"supd/supervisor/spec"
)

// Image is an image that was loaded from an archive, or that a set uses.
type Image = api.Image

// PinTime is how long the leader waits for a registry to resolve an image's name.
const PinTime = 15 * time.Second

// pinTimeOf returns what to add to the timeout of a request with a set.
func pinTimeOf(s *spec.StatefulSet) time.Duration {
	if s == nil || len(s.Spec.Images()) == 0 {
		return 0
	}
	return PinTime
}

func imagesPath(namespace string) string {
	if namespace == "" {
		return "/v1/images"
	}
	return "/v1/namespaces/" + url.PathEscape(namespace) + "/images"
}

// SetImageMode sets the image mode that new sets get if their definitions name none.
func (c *Client) SetImageMode(ctx context.Context, mode string, o WriteOptions) (Written, error) {
	return c.write(ctx, call{method: http.MethodPut, path: "/v1/cluster/images", body: api.ImageMode{Mode: mode}, idempotent: true}, o, nil)
}

// Images lists the images of a namespace, or of all namespaces if that is "".
func (c *Client) Images(ctx context.Context, namespace string) ([]Image, error) {
	list, err := getJSON[spec.List[Image]](ctx, c, imagesPath(namespace), nil)
	return list.Items, err
}

// UpdateImages resolves the image names of a set again. If a digest has changed, the set rolls out a new revision.
func (c *Client) UpdateImages(ctx context.Context, namespace, set string, o WriteOptions) (*spec.StatefulSet, Written, error) {
	k := call{method: http.MethodPost, path: StatefulSets.ObjectPath(namespace, set) + "/update-images", idempotent: true, longer: PinTime}
	return writeObject[spec.StatefulSet](ctx, c, k, o)
}

// LoadImages stores the images of an OCI archive in a namespace. name replaces the name in the archive, unless it is "".
// Only ctx limits the duration, and the request is never repeated.
func (c *Client) LoadImages(ctx context.Context, namespace string, archive io.Reader, name string, o WriteOptions) ([]Image, error) {
	q := o.query()
	if name != "" {
		q.Set("image", name)
	}
	list, err := doOnce[spec.List[Image]](ctx, c, call{method: http.MethodPost, path: imagesPath(namespace), query: q, archive: archive})
	return list.Items, err
}

// DeleteImage removes a loaded image that no set uses.
func (c *Client) DeleteImage(ctx context.Context, namespace, name string, o WriteOptions) (Written, error) {
	return c.write(ctx, call{method: http.MethodDelete, path: imagesPath(namespace), query: url.Values{"image": {name}}}, o, nil)
}

// NodeImageBlob reads a blob from the called node. It requires a node certificate.
func (c *Client) NodeImageBlob(ctx context.Context, namespace, digest string) (io.ReadCloser, error) {
	return c.stream(ctx, "/v1/internal/image-blob", url.Values{"namespace": {namespace}, "digest": {digest}})
}
