# MariaDB with every feature for which supd gives the server a file.
statefulset "maria" {
  replicas = 2
  placement { max_per_node = 2 }
  failover { after = "5m" } # an emulated machine is slow
  tls {}
  archive { to = "/srv/archive" }
  volume "data" { mount_path = "/var/lib/mysql" }

  process "mariadb" {
    image = "mariadb"
    env   = { MARIADB_DATABASE = "app" }
    file "/etc/mysql/conf.d/small.cnf" { content = "[mysqld]\ninnodb-log-file-size=4M\ninnodb-buffer-pool-size=16M\ninnodb-undo-tablespaces=0\n" }
  }
}
