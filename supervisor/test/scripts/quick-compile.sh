#!/bin/sh
# The quick tests pass this script to go test -toolexec. It turns off inlining in packages that are compiled for a test binary alone,
# which saves 40% of their compilation. -gcflags cannot select those without also changing the packages of the programs.
export GOGC=off GOMEMLIMIT=700MiB
export GOMAXPROCS=1 # several packages compile at once, so more threads would only add overhead
tool=$1
shift

case ${tool##*/}:${TOOLEXEC_IMPORTPATH-} in
compile:*.test\]) set -- -l "$@" ;;
esac
exec "$tool" "$@"
