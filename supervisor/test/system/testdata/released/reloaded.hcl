variable "greeting" { default = "hello" }

statefulset "reloaded" {
  min_ready = "0s"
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
