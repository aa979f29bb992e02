# Members without volumes that listen on port 80 of all addresses, and answer with their name and the caller's address.
statefulset "echo" {
  replicas              = 3
  pod_management_policy = "Parallel"
  min_ready             = "0s"
  placement { node_selector = { members = "yes" } }
  init "address" { command = ["sh", "-c", "ip -4 address show eth0 | grep ' ${member.ip}/'"] }
  process "echo" {
    user = "nobody"
    command = ["perl", "-MIO::Socket::IP", "-e", <<-EOT
      $l = IO::Socket::IP->new(LocalHost => "::", LocalPort => 80, Listen => 50, ReuseAddr => 1, V6Only => 0) or die $@;
      $SIG{PIPE} = "IGNORE";
      while ($c = $l->accept) { print $c "${member.name} ", $c->peerhost =~ s/::ffff://r, "\n"; close $c }
    EOT
    ]
    port "echo" { port = 80 }
    readiness {
      exec    = ["sh", "-c", "call localhost | grep ^${member.name}"]
      period  = "1s"
      timeout = "30s"
    }
  }
}
