# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# A replica stops its IO thread before an election has to wait for that, and starts it again without supd.

io_thread() { mariadb --no-defaults -S 1/run/mysqld/mysqld.sock -u root -proot -Ee 'SHOW SLAVE STATUS' | sed -n 's/.*Slave_IO_Running: //p'; }
is_parked() { (become 1 "$@" program-replication status) | grep -w streaming=false && prints No io_thread; }

# silence freezes the primary, and fills its queue of connections. It then answers no packet, like a dead host.
silence() {
  signal STOP 0
  while timeout 1 bash -c ": </dev/tcp/$(ip 0)/$port"; do :; done
}

arguments=(--back-log=1)
start_set
protect 1

step "the primary's port refuses connections"
crash 0
eventually is_parked
launch 0
write
complete 1
lacks 1 'weakened\|broken'

step "the primary's host is silent"
as_root 1 'STOP SLAVE IO_THREAD; SET GLOBAL slave_net_timeout = 600; START SLAVE IO_THREAD' # a slow test must not miss the moment
eventually reports 1 streaming=true
silence
eventually is_parked "SUP_SILENT_PEERS=0=$(ip 0)"
signal CONT 0
write
complete 1

step "a parked replica takes part in an election, and then stays detached"
silence
eventually is_parked "SUP_SILENT_PEERS=0=$(ip 0)"
began=${EPOCHREALTIME/./}
run 1 detach
step "detach took $(((${EPOCHREALTIME/./} - began) / 1000)) ms"
signal CONT 0
reports 1 position
refuses 0
prints No io_thread
sync=false
promote 1
complete 1
