# The replication commands only record the role, so the set needs no database.
statefulset "pair" {
  replicas  = 2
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
      follow  = ["sh", "-c", "echo replica >${volume.run}/role"]
      promote = ["sh", "-c", "echo primary >${volume.run}/role"]
      status  = ["echo", "position=1 replicas=1 streaming=true"]
    }
  }
}
