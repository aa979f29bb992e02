# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# The memory limit gives shared_buffers a default, which any other value overrides.
options=(-k MEMBER/run/postgresql)

# start_with MEBIBYTES WANT starts the primary with that default.
start_with() {
  prepare 0
  sed -i "1a export PROGRAM_BUFFERS=$1" 0/opt/supd-program/bin/docker-entrypoint.sh
  initialize=true launch 0
  promote 0
  prints "$2" client 0 'SHOW shared_buffers' || fail "got shared_buffers = $(client 0 'SHOW shared_buffers'), want $2"
  stop 0
}

step "the default follows the limit"
start_with 24 24MB
start_with 32 32MB

step "a setting overrides it, and so does the line that initdb has written"
declare_set '{"settings": {"shared_buffers": "20MB"}}'
start_with 32 20MB
declare_set ''
sed -i 's/^#shared_buffers = 128MB/shared_buffers = 18MB/' 0/var/lib/postgresql/data/postgresql.conf
start_with 32 18MB
