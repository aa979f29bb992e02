# Redis with automatic failover, using the built-in Program (apt-get install redis-server).
statefulset "cache" {
  replicas = 3
  failover {}
  volume "data" { mount_path = "/data" }
  process "redis" {
    image = "redis"
    env   = [{ name = "PROGRAM_PASSWORD", from_secret = "cache/password" }]
  }
}
