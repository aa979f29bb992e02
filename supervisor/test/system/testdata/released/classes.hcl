statefulset "tiered" {
  volume "data" { storage_class = "fast" }
  process "main" { command = ["sleep", "3600"] }
}
