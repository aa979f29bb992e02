# Redis under the system call filter. With failover, it also runs supd-db.
statefulset "cache" {
  failover {}
  volume "data" { mount_path = "/data" }

  process "redis" {
    image   = "redis"
    seccomp = "Default"
  }
}
