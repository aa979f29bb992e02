# The archives named *-features.tar.gz have this set, and that of ../released/pair.hcl.
variable "url" {}
variable "sha256" {}

statefulset "app" {
  replicas  = 1
  min_ready = "0s"
  volume "data" {}
  artifact "tool" {
    url    = var.url
    sha256 = var.sha256
  }
  process "main" {
    command = ["${artifact.tool}/tool"]
    env     = [{ name = "PASSWORD", from_secret = "app/password" }]
  }
}
