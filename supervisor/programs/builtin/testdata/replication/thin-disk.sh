# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# The first member's data is on the file system in $pool/image, which is mounted at $disk.

# exhaust_pool makes each write to the last block of the binary log fail, as on thin-provisioned storage that has run out.
exhaust_pool() {
  local block logs=("$disk"/mysql/binlog.0*)
  block=$(/usr/sbin/filefrag -e -b4096 "${logs[-1]}" | awk -F '[.:]+' '/last/ { print $5 }')
  fallocate --punch-hole -o $((block * 4096)) -l 4096 "$pool/image"
  fails cp /dev/zero "$pool/filler"
}

mkdir -p 0/var/lib "$disk/mysql"
ln -s "$disk/mysql" 0/var/lib/mysql
start_set
protect 1

step "a failed sync that the server does not log ends the primary too"
exhaust_pool
fails as_root 0 'RENAME TABLE t TO renamed'
rm "$pool/filler"
step_limit=60 eventually exited "${pids[0]}"
crash 0
promote 1
needs_rebuild 0 'failed to write or sync its binary log'
