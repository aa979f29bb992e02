#!/bin/sh
# licenses.sh prints the licenses of all that is linked into supd's programs, as those ask for.
set -eu
cd "$(dirname "$0")/../.."
echo "The programs of supd contain Go's standard library and the modules below, unchanged; each module's name leads to its source."
printf '\n==== Go %s\n\n' "$(go env GOVERSION)"
cat "$(go env GOROOT)/LICENSE"
go list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}} {{.Version}} {{.Dir}}{{end}}{{end}}' ./cmd/supd ./cmd/supctl ./cmd/supd-keeper ./cmd/supd-db | sort -u |
  while read -r module version dir; do
    printf '\n==== %s %s\n' "$module" "$version"
    found=
    for f in "$dir"/LICEN[CS]E* "$dir"/COPYING* "$dir"/NOTICE*; do
      [ -f "$f" ] || continue
      found=yes
      echo
      cat "$f"
    done
    [ -n "$found" ] || { echo "licenses.sh: $module has no file with its license" >&2; exit 1; }
  done
