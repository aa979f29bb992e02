# Port 30379 of every node leads to the primary of the set cache. Clients in the private IPv4 ranges may connect.
service "cache-rw" {
  selector = { "supd/set" = "cache", "supd/role" = "primary" }
  port "redis" {
    port      = 6379
    node_port = 30379
  }
}
