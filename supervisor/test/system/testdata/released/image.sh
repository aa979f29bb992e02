#!/bin/sh
# Writes image.tar, an OCI archive of an image without files.
set -eu
mkdir -p image/blobs/sha256

# blob TYPE stores standard input, and prints its descriptor.
blob() {
  cat >content
  sum=$(sha256sum content | cut -d ' ' -f 1)
  printf '{"mediaType": "application/vnd.oci.image.%s", "digest": "sha256:%s", "size": %d}' "$1" "$sum" "$(wc -c <content)"
  mv content "image/blobs/sha256/$sum"
}

layer=$(tar -cT /dev/null | blob layer.v1.tar)
config=$(blob config.v1+json <<JSON
{"architecture": "$(go env GOARCH)", "os": "linux", "config": {"Cmd": ["/absent"]},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(ls image/blobs/sha256)"]}}
JSON
)
manifest=$(echo "{\"schemaVersion\": 2, \"config\": $config, \"layers\": [$layer]}" | blob manifest.v1+json)

echo "{\"schemaVersion\": 2, \"manifests\": [$manifest]}" >image/index.json
echo '{"imageLayoutVersion": "1.0.0"}' >image/oci-layout
tar -cf image.tar -C image .
