# The test replaces MODE. Its clients send no password.
statefulset "pg" {
  replicas              = 3
  pod_management_policy = "Parallel"
  min_ready             = "0s"
  failover {}
  network { mode = "MODE" }
  volume "data" { mount_path = "/var/lib/postgresql/data" }
  process "postgres" {
    image = "postgres"
    env   = { POSTGRES_PASSWORD = "unused", POSTGRES_HOST_AUTH_METHOD = "trust" }
  }
}

service "pg-rw" {
  selector = { "supd/set" = "pg", "supd/role" = "primary" }
  address  = "auto"
  allow    = ["10.77.0.9/32"]
  port "postgres" {
    port      = 5432
    node_port = 30432
  }
}

service "pg-ro" {
  selector = { "supd/set" = "pg", "supd/role" = "replica" }
  address  = "auto"
  allow    = ["10.77.0.9/32"]
  port "postgres" {
    port      = 5432
    node_port = 30433
  }
}
