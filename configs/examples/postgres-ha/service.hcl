# Port 30432 of every node leads to the primary of the set pg. Clients in the private IPv4 ranges may connect.
service "pg-rw" {
  selector = { "supd/set" = "pg", "supd/role" = "primary" }
  port "postgres" {
    port      = 5432
    node_port = 30432
  }
}
