# Two sets with one member on each host. Both run as uid 1000, which has no account until a sabotage creates one. They have
# volumes, so they never move, and no probes, so only a client can tell whether they work.

# Members with an image have their own shared memory.
program "answer" {
  command = ["/usr/lib/answer/perl", "/sabotage/answer.pl", "${member.name}"]
}

statefulset "boxed" {
  replicas              = 3
  pod_management_policy = "Parallel"
  min_ready             = "0s"
  placement { max_per_node = 1 }
  volume "data" { size = "1Mi" }
  process "answer" {
    image = "answer"
    user  = "1000"
    env   = { LD_PRELOAD = "/usr/lib/answer/libanswer.so" }
  }
}

# These use the host's shared memory.
statefulset "bare" {
  replicas              = 3
  pod_management_policy = "Parallel"
  min_ready             = "0s"
  placement { max_per_node = 1 }
  volume "data" { size = "1Mi" }
  process "answer" {
    command = ["/usr/lib/answer/perl", "/sabotage/answer.pl", "${member.name}"]
    user    = "1000"
    env     = { LD_PRELOAD = "/usr/lib/answer/libanswer.so" }
  }
}

# Each member of boxed also has a service, so each host holds one address and forwards two node ports to other hosts.
service "to-boxed-0" {
  selector = { "supd/member" = "boxed-0" }
  address  = "auto"
  port "answer" {
    port      = 80
    node_port = 30080
  }
}

service "to-boxed-1" {
  selector = { "supd/member" = "boxed-1" }
  address  = "auto"
  port "answer" {
    port      = 80
    node_port = 30081
  }
}

service "to-boxed-2" {
  selector = { "supd/member" = "boxed-2" }
  address  = "auto"
  port "answer" {
    port      = 80
    node_port = 30082
  }
}
