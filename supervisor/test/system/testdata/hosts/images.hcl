variable "tag" { default = "1" }

# Each start appends a line to a file in the volume, and to one in the writable layer.
statefulset "ledger" {
  replicas  = 2
  images    = "Pull"
  min_ready = "0s"
  volume "data" { mount_path = "/data" }
  process "main" {
    image   = "ledger:${var.tag}"
    command = ["sh", "-c", "echo start | tee -a /data/starts /tmp/starts; sync /data/starts; exec sleep infinity"]
    stop { timeout = "1s" }
    readiness {
      exec    = ["test", "-s", "/tmp/starts"]
      period  = "1s"
      timeout = "30s"
    }
  }
}

statefulset "lone" {
  replicas     = 1
  images       = "Pull"
  min_ready    = "0s"
  on_node_loss = "Fence"
  process "main" {
    image   = "ledger:1"
    command = ["sleep", "86400"]
  }
}
