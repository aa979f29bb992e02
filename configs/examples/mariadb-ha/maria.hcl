# MariaDB with automatic failover, using the built-in Program (apt-get install mariadb-server mariadb-backup).
statefulset "maria" {
  replicas = 3
  settings = { log_bin_trust_function_creators = 1 } # lets applications create triggers and functions
  failover {}
  volume "data" { mount_path = "/var/lib/mysql" }
  process "mariadb" {
    image = "mariadb"
    env = [
      { name = "MARIADB_DATABASE", value = "app" },
      { name = "MARIADB_USER", value = "app" },
      { name = "MARIADB_PASSWORD", from_secret = "maria/password" },
    ]
  }
}
