#!/bin/sh
# flakes.sh repeats the tests of make test on a busy machine, and lists those that ever fail, with their rates.
#
#   sh supervisor/test/scripts/flakes.sh [PACKAGE...]     (all packages by default; make flakes runs it)
#
# REPEAT is the number of repetitions (20), and RUN selects tests as go test -run does. JOBS test programs run in parallel
# (4), beside LOAD processes that only burn processor time (2). Repetition N runs with SUPD_TEST_SEED=N, so each one
# has another leader. The logs of failed runs are kept. The exit status is 1 if any test failed.
set -eu

cd "$(dirname "$0")/../../.."
repeat=${REPEAT:-20}
out=$(mktemp -d "${TMPDIR:-/tmp}/supd-flakes.XXXXXX")
chmod 755 "$out" # some tests start their own program as another user
export out RUN="${RUN:-.}" SUPD_SIM_SEEDS="${SUPD_SIM_SEEDS:-20}"

go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' "${@:-./...}" | sed 's|^supd/||' >"$out/packages"
while read -r package; do
  mkdir -p "$out/$package"
  go test -vet=off -c -o "$out/$package/run.test" "./$package"
done <"$out/packages"

burners=
# shellcheck disable=SC2086 # a list of pids
trap '[ -z "$burners" ] || kill $burners' EXIT
trap 'exit 130' INT TERM
for _ in $(seq "${LOAD:-2}"); do
  sh -c 'while :; do :; done' &
  burners="$burners $!"
done

for n in $(seq "$repeat"); do
  sed "s/^/$n /" "$out/packages"
done | xargs -L 1 -P "${JOBS:-4}" sh -c '
  log=$out/$2/$1.log
  if (cd "$2" && SUPD_TEST_SEED=$1 "$out/$2/run.test" -test.v -test.run "$RUN" -test.parallel 4 -test.timeout 30m) >"$log" 2>&1 </dev/null; then
    echo "ok   $2, run $1"
    rm "$log"
  else
    echo "FAIL $2, run $1: $log"
    # A crash, a timeout or a leaked goroutine fails the program without naming a test.
    { sed -n "s/^ *--- FAIL: \([^ ]*\).*/\1/p" "$log" | grep . || echo "(the whole package)"; } | sort -u | sed "s|^|$2 |" >>"$out/failed"
  fi' job

if [ ! -s "$out/failed" ]; then
  echo "No test failed in $repeat repetitions of $(wc -l <"$out/packages") packages."
  rm -r "$out"
  exit 0
fi
find "$out" -type f -name run.test -delete
printf '\nThese tests failed. The logs are in %s.\n' "$out"
sort "$out/failed" | uniq -c | sort -rn | awk -v all="$repeat" '{ n = $1; $1 = ""; printf "%3d of %d (%d%%)%s\n", n, all, 100 * n / all, $0 }'
exit 1
