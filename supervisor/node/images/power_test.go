package images

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/opencontainers/go-digest"
	oci "github.com/opencontainers/image-spec/specs-go/v1"

	"supd/supervisor/test/powertest"
	"supd/supervisor/test/waittest"
)

// powerImages returns two images with a common layer. The content is the same in every process.
func powerImages() (b blobs, kept, swept oci.Descriptor) {
	layer := func(name string) []byte {
		var text strings.Builder
		for i := range 400 {
			text.WriteString(digest.FromString(name + strconv.Itoa(i)).Encoded())
		}
		return tarOf(file(name, text.String()))
	}
	b = blobs{}
	return b, b.image("amd64", layer("base"), layer("kept")), b.image("amd64", layer("base"), layer("swept"))
}

// TestPowerChild pulls two images, and sweeps one of them.
func TestPowerChild(t *testing.T) {
	dir, say := powertest.Child(t)
	b, kept, swept := powerImages()
	s := NewStore(filepath.Join(dir, "images"), DefaultLimits)

	must(0, s.Pull(t.Context(), pullOf(listen(t, b.serve(kept))+"/app:1", kept)))
	say("pulled")
	must(0, s.Pull(t.Context(), pullOf(listen(t, b.serve(swept))+"/app:1", swept)))
	must(0, s.Sweep(map[string][]string{"default": {kept.Digest.String()}}, time.Now().Add(time.Hour)))
}

// After a power cut, each blob is intact or absent, and a pull that had finished needs no registry.
func TestLongPullPowerCut(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	_, kept, _ := powerImages()
	powertest.Lives(t, powertest.Life{
		Child: "TestPowerChild", Cuts: 200, PerLife: 20, KillWithin: 40,
		Check: func(dir string, said []string) (err error) {
			s := NewStore(filepath.Join(dir, "images"), DefaultLimits)
			for _, path := range must(filepath.Glob(filepath.Join(s.blobDir("default"), "sha256-*"))) {
				stored := must(os.Open(path))
				named := blob{digest: digest.Digest(strings.Replace(filepath.Base(path), "-", ":", 1)), size: unknownSize}
				err = errors.Join(err, copyVerified(io.Discard, stored, named), stored.Close())
			}
			if err != nil || !slices.Contains(said, "pulled") {
				return err
			}

			offline := pullOf("app:1", kept)
			offline.Image.Loaded = true
			if err := s.Pull(t.Context(), offline); err != nil {
				return fmt.Errorf("the pulled image is incomplete: %w", err)
			}
			return nil
		},
	})
}
