# The archives named *-imported*.tar.gz have these objects, and the set that the release imported from ledger.service.
statefulset "tiered" {
  min_ready = "0s"
  volume "hot" { storage_class = "fast" }
  volume "cold" { storage_class = "bulk" }
  process "main" {
    command = ["sh", "-c", "echo hot >>$SUP_VOLUME_HOT/starts; echo cold >>$SUP_VOLUME_COLD/starts; exec sleep 3600"]
  }
}

statefulset "shrinking" {
  replicas  = 2
  min_ready = "0s"
  placement { max_per_node = 2 }
  volume "data" {}
  process "main" {
    command = ["sleep", "3600"]
    hook "on_leave" { command = ["sh", "-c", "mv $SUP_VOLUME_DATA/may-leave $SUP_VOLUME_DATA/left"] }
  }
}

statefulset "stopped" {
  min_ready = "0s"
  volume "data" {}
  process "main" {
    command = ["sh", "-c", "cd $SUP_VOLUME_DATA; trap 'echo last write >>rows; exit' TERM; echo started >>rows; sleep 3600 & wait"]
  }
}
