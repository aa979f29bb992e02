# MariaDB with failover, TLS, an archive and one port for applications (apt-get install mariadb-server mariadb-backup zstd).
statefulset "maria" {
  replicas = 3
  settings = { log_bin_trust_function_creators = 1 } # lets applications create triggers and functions
  failover {}
  tls {}
  network { allow = ["cluster"] } # applications connect through the service

  archive {
    to     = "s3://backups/prod"
    secret = "s3"
    every  = "6h" # a restore loses the changes since the last backup
  }

  volume "data" { mount_path = "/var/lib/mysql" }

  process "mariadb" {
    image = "mariadb"
    env = [
      { name = "MARIADB_DATABASE", value = "app" },
      { name = "MARIADB_USER", value = "app" },
      { name = "MARIADB_PASSWORD", from_secret = "maria/password" },
    ]

    seccomp         = "Default"
    read_only_paths = ["/"]
    private_tmp     = true
    capabilities    = ["NONE"]
  }
}

# Port 30306 of every node leads to the primary.
service "maria-rw" {
  selector = { "supd/set" = "maria", "supd/role" = "primary" }
  allow    = ["10.0.1.0/24"] # the addresses of your applications
  # address = "10.0.0.130" # a free address of the pool, if the cluster has one
  port "mysql" {
    port      = 3306
    node_port = 30306
  }
}
