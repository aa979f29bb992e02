# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# A replica that has missed a few megabytes continues without a new copy.

copies() { client 0 'INFO stats' | grep ^sync_full:; }
has_backlog() { run 0 status && client 0 'CONFIG GET repl-backlog-size' | grep -x "$1"; }

start_set
join 1
run 0 status
before=$(copies)
run 1 detach
for key in {1..8}; do head -c 500000 /dev/zero | cli 0 -x SET "$key"; done
write
follow 1
complete 1
prints "$before" copies || fail "the replica has copied the primary again"

step "the backlog follows maxmemory, unless the user chooses its size"
client 0 'CONFIG SET maxmemory 384mb'
has_backlog $((12 << 20))
client 0 'CONFIG SET repl-backlog-size 3mb'
has_backlog $((3 << 20))
