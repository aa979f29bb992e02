# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with common.sh, program.sh and the database's archive scripts
# What the archive commands of all built-in Programs share. The database's scripts define these functions:
#
#   prepare_archive ARG...   runs first, with the command's arguments
#   base, check              the commands of those names
#   test_restore DIR         restores the latest backup into a temporary directory, and checks it
#   has_data                 succeeds if the volume has a database, after it has completed a restore that was interrupted
#   search_repository        fails if the repository of the archive block has backups, or cannot be read
#   restore_data             restores what the restore block selects

archive_callbacks='' # commands that the server or supd-db runs

# supd shows the last problem in the set's status, and the rest of the output only in the log.
complain() { echo "supd-problem: $*" >&2; }

restore() {
  local location=$PROGRAM_RESTORE_LOCATION
  if [ "$SUP_INITIALIZE" = false ] || has_data; then return 0; fi
  [ "$SUP_SERVED" != true ] || die "the volume has no database, although the set has served. Repeating its first restore would bring back old data"
  [[ $location = s3://* || ! -e $location || -r $location ]] || die "user $USER cannot read the repository. Give its files to that user on all nodes"
  restore_data
}

# search precedes the start of a member whose volumes may be empty.
search() { has_data || search_repository; }

# archive COMMAND ARG... runs one of the six commands, or a callback.
archive() {
  local storage=/opt/supd-program/test
  [ "$1" != list ] || exec "$supd_db" archive list
  has "base|check|test|restore|search${archive_callbacks:+|$archive_callbacks}" "$1" || die "usage: program-archive base|check|test|restore|search|list"
  prepare_archive "$@"

  if has 'base|check|test' "$1"; then
    [ -n "$SUP_ARCHIVE_KEEP" ] || die "supd must start this command. Run: $supctl backup $SUP_SET archive-$1 --wait"
    note_lineage
  fi
  if [ "$1" = test ]; then
    mounted $storage || storage=$run
    test_restore "$storage/test-$SUP_NAMESPACE-$SUP_MEMBER"
  else
    "$@"
  fi
}
