# A member that needs 12 MiB once its volume has a file named grow, and fails if it cannot write them.
statefulset "db" {
  volume "data" { size = "8Mi" }

  process "db" {
    user = "nobody"
    command = ["/bin/sh", "-ec", <<-EOT
      cd "$SUP_VOLUME_DATA"
      [ -d old ] || { mkdir old; head -c 1M /dev/zero >old/file; }
      [ ! -e grow ] || dd if=/dev/zero of=table bs=1M count=12 conv=fsync
      exec sleep infinity
    EOT
    ]
  }
}
