# PostgreSQL with failover, TLS, an archive and one port for applications (apt-get install postgresql pgbackrest).
statefulset "pg" {
  replicas = 3
  failover {}
  tls {}
  network { allow = ["cluster"] } # applications connect through the service

  archive {
    to     = "s3://backups/prod"
    secret = "s3"
  }

  # Only the application can log in over the network. Administrators use supctl exec.
  access = ["hostssl app app all scram-sha-256"]
  login "app" { password_secret = "app/password" }
  database "app" { owner = "app" }

  volume "data" { mount_path = "/var/lib/postgresql/data" }

  process "postgres" {
    image = "postgres"
    env   = [{ name = "POSTGRES_PASSWORD", from_secret = "pg/password" }]

    seccomp         = "Default"
    read_only_paths = ["/"]
    private_tmp     = true
    capabilities    = ["NONE"]
  }
}

# Port 30432 of every node leads to the primary.
service "pg-rw" {
  selector = { "supd/set" = "pg", "supd/role" = "primary" }
  allow    = ["10.0.1.0/24"] # the addresses of your applications
  # address = "10.0.0.130" # a free address of the pool, if the cluster has one
  port "postgres" {
    port      = 5432
    node_port = 30432
  }
}
