# Redis with failover, TLS, an archive and one port for applications (apt-get install redis-server).
statefulset "cache" {
  replicas = 3
  failover {}
  tls {}
  network { allow = ["cluster"] } # applications connect through the service

  archive {
    to     = "s3://backups/prod"
    secret = "s3"
    every  = "1h" # a restore loses the changes since the last backup
    keep   = "72h"
  }

  volume "data" { mount_path = "/data" }

  process "redis" {
    image = "redis"
    env   = [{ name = "PROGRAM_PASSWORD", from_secret = "cache/password" }]

    seccomp         = "Default"
    read_only_paths = ["/"]
    private_tmp     = true
    capabilities    = ["NONE"]
  }
}

# Port 30379 of every node leads to the primary.
service "cache-rw" {
  selector = { "supd/set" = "cache", "supd/role" = "primary" }
  allow    = ["10.0.1.0/24"] # the addresses of your applications
  # address = "10.0.0.130" # a free address of the pool, if the cluster has one
  port "redis" {
    port      = 6379
    node_port = 30379
  }
}
