package artifact

import (
	"compress/bzip2"
	"compress/gzip"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
	"github.com/mikelolasagasti/xz"

	"supd/supervisor/spec"
)

// maxWindow bounds the memory that an archive can demand for decompression. It covers xz -9 and zstd --ultra -22.
const maxWindow = 128 << 20

// decompress returns the tar stream of an archive.
func decompress(format string, archive io.Reader) (io.ReadCloser, error) {
	switch format {
	case spec.FormatTar:
		return io.NopCloser(archive), nil
	case spec.FormatTarGz:
		return gzip.NewReader(archive)
	case spec.FormatTarBz2:
		return io.NopCloser(bzip2.NewReader(archive)), nil
	case spec.FormatTarXz:
		plain, err := xz.NewReader(archive, maxWindow)
		return io.NopCloser(plain), err
	case spec.FormatTarZst:
		plain, err := zstd.NewReader(archive, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxWindow))
		if err != nil {
			return nil, err
		}
		return plain.IOReadCloser(), nil
	}
	return nil, fmt.Errorf("this version of supd does not support the format %s", format)
}
