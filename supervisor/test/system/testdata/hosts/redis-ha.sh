# redis-ha: Redis with failover.
example=redis-ha/cache.hcl
set=cache
. "$(dirname "$0")/shared/failover.sh"

# The test copies this directory to the clients' hosts.
password=/etc/supd/secrets/client-password

setup() { (umask 077 && on_primary printenv PROGRAM_PASSWORD >$password); }

insert() { limited env "REDISCLI_AUTH=$(cat $password)" redis-cli -e -h "$1" SADD numbers "$2"; }

numbers() { REDISCLI_AUTH=$(cat $password) timeout 20 redis-cli -e -h "$2" SMEMBERS numbers; }
