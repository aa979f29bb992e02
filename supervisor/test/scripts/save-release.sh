#!/bin/sh
# save-release.sh NEXT COMMIT saves a commit as a release, and makes this source the version NEXT. make save-release runs it.
# After a failure, run it again. It keeps the scripts and the archives that it has saved.
set -eu

fail() {
  echo "$*" >&2
  exit 1
}

next=$1
echo "$next" | grep -Eqx '[0-9]+\.[0-9]+\.[0-9]+' || fail "specify the next version, as in: make save-release NEXT=1.3.0"
[ "$(id -u)" = 0 ] || fail "only root can save the data of a release"
commit=$(git rev-parse --verify --short=8 "$2^{commit}")

# Some of the release's programs run as another user.
source=$(mktemp -d /tmp/supd-release.XXXXXX)
trap 'rm -rf "$source"' EXIT
chmod 755 "$source"
git archive "$commit" | tar -x -C "$source"

version=$(sed -n 's/^const release = "\(.*\)"$/\1/p' "$source/supervisor/sys/build/build.go")
agent=$(sed -n 's/^const UserAgent = "\(.*\)"$/\1/p' "$source/supervisor/client/client.go")
first_fields=$(sed -n 's/^\tFirstFields *= //p' "$source/raftstore/state/level.go")
added_fields=$(sed -n '/^var addedFields /,/^}/p' "$source/raftstore/state/level.go" | grep -c '^[[:space:]]*{"')

list=supervisor/sys/build/releases.go
builtin=supervisor/programs/builtin
commands=supervisor/test/system/testdata/released/$commit.txt

[ "$next" != "$version" ] || fail "$commit is version $version. Specify a later version as NEXT"
if grep -F "{\"$version\"," $list | grep -qvF "\"$commit\""; then
  fail "$list already has $version with another commit"
fi
diff -rq "$(dirname "$(find "$source" -name released.sum)")/scripts" $builtin/scripts ||
  fail "the scripts have changed since $commit. Save the release on a branch that starts at that commit"

echo "Listing $commit as $version, and beginning $next"
if ! grep -qF "\"$commit\"" $list; then
  row="{\"$version\", \"$commit\", $((first_fields + added_fields)), \"$agent\"},"
  sed -i "/^func Releases/,/^}/s|^\t}|\t\t$row\n&|" $list
fi
[ -e "$commands" ] || echo "# What $version added. See common.txt for the format." >"$commands"

sed -i "s/^const release = .*/const release = \"$next\"/" supervisor/sys/build/build.go
if ! grep -qxF "## $next" CHANGELOG.md; then
  steps="Definitions, scripts and clients that worked with $version need no change."
  sed -i "s/^## $version\$/## $next\n\n### Highlights\n\n### Upgrade steps\n\n$steps\n\n&/" CHANGELOG.md
fi

# Only the names of packages and the columns of tables change. Sentences and benchmarks refer to the release itself.
old=$(echo "$version" | sed 's/\./\\./g')
find configs/docs -name '*.md' -exec sed -Ei "s/(supd|supctl)([-_])$old/\1\2$next/g; s/  $old  /  $next  /" {} +

echo "Saving the scripts, and the fields of definitions"
[ -d "$builtin/testdata/released/$commit" ] || go test -vet=off ./$builtin -run '^TestReleasedChecksums$' -save-release "$commit"
go test -vet=off ./supervisor/server -run '^TestReleasedFields$' -save-release "$commit"

echo "Saving data directories and database archives with the programs of $version"
make -s -C "$source" build VERSION="$version" COMMIT="$commit" BIN=bin
export SUPD_KEPT_SOURCE="$source" SUPD_KEPT_BIN="$source/bin" SUPD_TEST_EXTRA=1 SUPD_TEST_LONG=1
archives=supervisor/test/e2e/testdata/released_archives/$commit.tar.xz
[ -e "$archives" ] || go test -vet=off ./supervisor/test/e2e -run "^TestLongReleasedArchives\$/^(save|$commit)\$" -make-kept "$commit"
[ -e "$archives" ] || fail "the test that writes $archives was skipped. Install PostgreSQL, pgBackRest, MariaDB and Redis"
go test -vet=off ./supervisor/test/system -run "^Test(Kept|LongReleased)Data\$/^(create|$commit)" -make-kept "$commit"

echo "Saved $version. List its new commands in $commands, and commit the result."
