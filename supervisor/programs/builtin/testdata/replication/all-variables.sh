# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# The variables of the user's own clients do not affect supd's.
nowhere=$(ip 9)
printf '%s\n' '[other]' "hostaddr=$nowhere" password=wrong >services
variables=(
  "PGHOST=$nowhere" "PGHOSTADDR=$nowhere" PGPORT=1 PGUSER=other PGPASSWORD=wrong PGDATABASE=other PGSERVICE=other "PGSERVICEFILE=$top/services"
  PGSSLMODE=verify-full PGSSLROOTCERT=system PGCHANNELBINDING=require PGGSSENCMODE=require PGREQUIREPEER=other PGTARGETSESSIONATTRS=standby
  'PGOPTIONS=-c unknown=1' "MYSQL_HOST=$nowhere" MYSQL_TCP_PORT=1 MYSQL_PWD=wrong REDISCLI_AUTH=wrong VALKEYCLI_AUTH=wrong
)
[ ! -e "$top/versions/18" ] || variables+=(PGREQUIREAUTH=gss PGSSLCERTMODE=require PGSSLNEGOTIATION=direct)

step "a set is created, and a replica copies and follows its primary"
start_set
modes[1]=offered
[ "$image" != redis ] || tls_port=$((port + 1))
protect 1
lacks 1 notice
tests_primary 1

step "the commands of a running member log in"
(become 1 program-certificate)
declare -A number=([postgres]=vacuum_cost_limit [mariadb]=wait_timeout [redis]=timeout)
declare_set "{\"settings\": {\"${number[$image]}\": \"999\"}}"
prints '' configure 0
if [ "$image" = postgres ]; then
  (become 0 program-upgrade analyze) >/dev/null
  (become 0 program-data limits)
  (become 0 program-data check)
  grep -q never 0/opt/supd-program/run/collations-due || fail "the collations were not compared"
fi

step "the former primary rejoins"
crash 0
run 1 detach
eventually reports 1 position
promote 1
join 0
write
complete 0
