# The archives named *-defaults*.tar.gz have these sets, which leave passwords, users and stop timeouts to the release's defaults.

statefulset "open" {
  min_ready = "0s"
  volume "data" { mount_path = "/data" }
  process "redis" { image = "redis" }
}

statefulset "sealed" {
  min_ready = "0s"
  archive {
    to     = "/tmp/supd-kept/repository"
    secret = "key"
  }
  volume "data" { mount_path = "/data" }
  process "redis" { image = "redis" }
}

statefulset "rooted" {
  min_ready = "0s"
  volume "data" {}
  process "main" { command = ["sleep", "3600"] }
}

# MariaDB serves this image. The arguments keep its files small.
statefulset "mysql" {
  min_ready = "0s"
  volume "data" { mount_path = "/var/lib/mysql" }
  process "mysql" {
    image = "mysql:8.0"
    args  = ["--innodb-log-file-size=4M"]
    env   = { MYSQL_ALLOW_EMPTY_PASSWORD = "1", MYSQL_INITDB_SKIP_TZINFO = "1" }
  }
}

# The image has only its accounts and its entry point. It borrows the node's programs, which would make the archive forty times as large.
statefulset "pulled" {
  min_ready = "0s"
  images    = "Pull"
  volume "data" { mount_path = "/data" }
  process "redis" {
    image = "redis:7"
    readiness {
      exec   = ["redis-cli", "-e", "DBSIZE"]
      period = "1s"
    }
    mount "usr" {
      host_path  = "/usr"
      mount_path = "/usr"
      read_only  = true
    }
    mount "lib" {
      host_path  = "/lib"
      mount_path = "/lib"
      read_only  = true
    }
    mount "lib64" {
      host_path  = "/lib64"
      mount_path = "/lib64"
      read_only  = true
    }
  }
}
