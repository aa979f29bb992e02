# Runs one check.sh with a Program's functions. $D holds the scripts, and the ConfigMap's files are in $D/files.
cd "$D"
mkdir -p run files
touch mountinfo
. ./common.sh
run=$D/run init_dir=$D/files mountinfo=$D/mountinfo
. ./program.sh

same() { [ "$1" = "$2" ] || { echo "got '$1', want '$2'" >&2; exit 1; }; }

# fails COMMAND... expects a command to fail. A condition would turn off set -e inside the command.
fails() {
  local status
  set +e
  if [ "$1" = wait ]; then "$@"; else (set -e; "$@"); fi
  status=$?
  set -e
  [ $status != 0 ] || { echo "$* succeeded" >&2; exit 1; }
}

. ./prelude.sh
. ./check.sh
