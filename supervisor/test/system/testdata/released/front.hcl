service "front" {
  selector = { "supd/set" = "app" }
  allow    = ["10.0.0.0/8"]
  port "http" {
    port      = 8080
    node_port = 30080
  }
}
