# The archive commands contact no repository, so the set needs no database.
program "archived" {
  command = ["sleep", "3600"]
  archive {
    base    = ["true"]
    check   = ["sh", "-c", "echo supd-archive: from=$(date -u +%FT%TZ) until=$(date -u +%FT%TZ)"]
    test    = ["true"]
    restore = ["true"]
  }
}

statefulset "secure" {
  min_ready = "0s"
  tls {}
  archive {
    to     = "s3://backups"
    secret = "repository"
  }
  volume "data" {}
  process "main" {
    image = "archived"
    port "https" { port = 8443 }
  }
}
