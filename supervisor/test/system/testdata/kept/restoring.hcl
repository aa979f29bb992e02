# These commands contact no repository. The restore fails until the volume has the file "reachable".
program "archived" {
  command = ["sleep", "3600"]
  archive {
    base    = ["true"]
    check   = ["true"]
    test    = ["true"]
    restore = ["sh", "-ec", "cd ${volume.data}; test -e reachable; echo $PROGRAM_RESTORE_TIME >restored"]
  }
}

statefulset "restoring" {
  min_ready = "0s"
  restore {
    from   = "s3://backups"
    secret = "repository"
    set    = "original"
    time   = "2026-03-01T14:05:00Z"
  }
  volume "data" {}
  process "main" { image = "archived" }
}
