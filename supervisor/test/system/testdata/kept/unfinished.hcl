# The archives named *-unfinished*.tar.gz have these objects, and the set that the release converted from ../released/legacy.service.
variable "command" { default = "exec sleep 3600" }

statefulset "filtered" {
  min_ready = "0s"
  volume "data" {}
  process "main" {
    command = ["sleep", "3600"]
    seccomp = "Default"
  }
}

statefulset "stuck" {
  replicas  = 3
  min_ready = "0s"
  placement { max_per_node = 3 }
  volume "data" {}
  process "main" {
    command = ["sh", "-c", var.command]
    readiness {
      exec   = ["test", var.command, "!=", "exit 1"]
      period = "1s"
    }
  }
}
