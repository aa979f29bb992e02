# Port 30306 of every node leads to the primary of the set maria. Clients in the private IPv4 ranges may connect.
service "maria-rw" {
  selector = { "supd/set" = "maria", "supd/role" = "primary" }
  port "mysql" {
    port      = 3306
    node_port = 30306
  }
}
