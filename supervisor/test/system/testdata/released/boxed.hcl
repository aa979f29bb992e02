# The image of image.sh has no program, so the set has no members.
statefulset "boxed" {
  replicas = 0
  process "main" { image = "empty:1" }
}
