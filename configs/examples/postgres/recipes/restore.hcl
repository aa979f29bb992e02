init "restore" {
  once    = true
  timeout = "4h"
  user    = "postgres"
  env     = { BACKUP = "/srv/backup/postgres/2026-03-01T020000" }
  command = ["/bin/sh", "-euc", <<-EOT
    cd '${volume.data}'
    if ${set.formed || member.ordinal > members[0].ordinal} || [ -e pgdata ]; then exit; fi
    rm -rf pgdata.new
    cp -a "$BACKUP" pgdata.new
    /usr/lib/postgresql/$(cat pgdata.new/PG_VERSION)/bin/pg_verifybackup pgdata.new
    sync -f .
    mv pgdata.new pgdata
  EOT
  ]
}
