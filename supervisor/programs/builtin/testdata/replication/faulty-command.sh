#!/bin/sh
# rejoin-faults.sh runs this script in place of each program, as a copy whose path ends with that of the program. While the
# file armed exists, the first step that has not had a fault yet gets one.
faults=${FAULTS:?} callers=${CALLERS-} step="${0##*/} in ${CALLERS-}"
program=${0#"$faults/root"}
[ "${0##*/}" != supd-db ] || program=$faults/../supd-db
PATH=/usr/sbin:/usr/bin
unset BASH_ENV CALLERS

case $callers in *replication* | *serve_backups*) echo "$step" >>"$faults/recorded" ;; *) exec "$program" "$@" ;; esac
if [ ! -e "$faults/armed" ] || [ -e "$faults/tried/$step" ] || ! rmdir "$faults/armed" 2>/dev/null; then exec "$program" "$@"; fi

: >"$faults/tried/$step"
echo "$step" >"$faults/current"
flock "$faults/hang" true
echo "${0##*/}: the test makes this command fail" >&2
exit 2
