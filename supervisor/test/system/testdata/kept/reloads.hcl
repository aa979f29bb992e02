# The archives named *-reloads*.tar.gz have these objects.
variable "greeting" { default = "hello" }
variable "policy" { default = "allkeys-lru" }
variable "trio" { default = 3 }

webhook "team" {
  secret  = "alerts"
  after   = "0s"
  cluster = "kept"
}

statefulset "app" {
  replicas  = 2
  min_ready = "0s"
  placement { max_per_node = 2 }
  volume "data" {}
  scratch "run" {}
  process "main" {
    command = ["sleep", "3600"]
    file {
      path    = "${volume.run}/greeting"
      content = var.greeting
    }
    hook "on_reload" { command = ["grep", "-qv", "invalid", "${volume.run}/greeting"] }
  }
}

statefulset "cache" {
  min_ready = "0s"
  settings  = { maxmemory-policy = var.policy }
  volume "data" { mount_path = "/data" }
  process "redis" { image = "redis" }
}

# The set has no member yet, because PostgreSQL's files would make the archive a hundred times as large.
statefulset "pg" {
  replicas  = 0
  min_ready = "0s"
  settings  = { work_mem = "32MB" }
  access    = ["host shop app all scram-sha-256"]
  login "app" { password_secret = "shop/password" }
  database "shop" { owner = "app" }
  volume "data" { mount_path = "/var/lib/postgresql/data" }
  process "postgres" {
    image = "postgres"
    env   = { POSTGRES_PASSWORD = "unused", POSTGRES_INITDB_ARGS = "--no-sync --wal-segsize=1", LANG = "C.UTF-8" }
  }
}

# The primary only records the excluded ordinals, so the set needs no database.
statefulset "trio" {
  replicas  = var.trio
  min_ready = "0s"
  failover {}
  placement { max_per_node = 2 }
  volume "data" {}
  scratch "run" {}
  process "main" {
    command = ["sleep", "3600"]
    port "unused" {}
    readiness {
      exec   = ["true"]
      period = "1s"
    }
    replication {
      rejoin  = ["true"]
      detach  = ["true"]
      follow  = ["true"]
      promote = ["sh", "-c", "echo $SUP_EXCLUDED >${volume.run}/excluded"]
      status  = ["echo", "position=1 replicas=1 streaming=true excludes=true"]
    }
  }
}
