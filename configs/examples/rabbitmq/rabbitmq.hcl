# A RabbitMQ cluster that can be scaled up and down, using Debian's RabbitMQ 3.10 (apt-get install rabbitmq-server).
# supd must run as root, and each host must run epmd (systemctl enable --now epmd).
statefulset "rabbitmq" {
  replicas = 3

  # Give quorum queues time to catch up before the next broker is restarted.
  min_ready = "3s"

  volume "data" {
    size       = "5Gi"
    mount_path = "/var/lib/rabbitmq"
  }

  process "rabbitmq" {
    user        = "rabbitmq"
    command     = ["/usr/lib/rabbitmq/bin/rabbitmq-server"]
    working_dir = "/var/lib/rabbitmq"
    env = {
      HOME = "/var/lib/rabbitmq"
      # The node name must never change, because RabbitMQ stores its data under that name. All brokers on a host share
      # one epmd, so each needs a unique name before the @ and a unique distribution port.
      RABBITMQ_NODENAME             = "${member.name}@${member.fqdn}"
      RABBITMQ_USE_LONGNAME         = "true"
      RABBITMQ_DIST_PORT            = "${25672 + member.ordinal}"
      RABBITMQ_CONF_ENV_FILE        = "/dev/null"
      RABBITMQ_CONFIG_FILE          = "/var/lib/rabbitmq/rabbitmq.conf"
      RABBITMQ_ENABLED_PLUGINS_FILE = "/var/lib/rabbitmq/enabled_plugins"
      RABBITMQ_MNESIA_BASE          = "/var/lib/rabbitmq/mnesia"
      RABBITMQ_LOG_BASE             = "/var/lib/rabbitmq/log"
      RABBITMQ_PID_FILE             = "/var/lib/rabbitmq/pid"
      RABBITMQ_GENERATED_CONFIG_DIR = "/var/lib/rabbitmq/generated"
      ERL_CRASH_DUMP                = "/dev/null"
      # Make the start script exec the broker, so that no shell remains between supd and the broker.
      RUNNING_UNDER_SYSTEMD = "true"
      RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS = "-kernel inet_dist_use_interface {${replace(member.ip, ".", ",")}} +sbwt none +sbwtdcpu none +sbwtdio none"
    }

    # The Erlang cookie grants full access to the brokers.
    file "/var/lib/rabbitmq/.erlang.cookie" {
      mode      = "0400"
      from_file = "/etc/supd/secrets/rabbitmq/cookie"
    }
    file "/var/lib/rabbitmq/definitions.json" { from_file = "/etc/supd/secrets/rabbitmq/definitions.json" }
    file "/var/lib/rabbitmq/enabled_plugins" { content = "[].\n" }
    file "/var/lib/rabbitmq/rabbitmq.conf" {
      content = <<-EOT
        listeners.tcp.1 = ${member.ip}:${port.amqp}
        cluster_formation.peer_discovery_backend = classic_config
        # When discovery runs out of retries, a broker starts a new cluster. Only the first member of a new set may do
        # that.
        cluster_formation.discovery_retry_limit = %{ if member.ordinal == members[0].ordinal && !set.formed }2%{ else }1000000%{ endif }
        %{ for i, m in members ~}
        cluster_formation.classic_config.nodes.${i + 1} = ${m.name}@${m.fqdn}
        %{ endfor ~}
        cluster_partition_handling = pause_minority
        cluster_name = ${set.name}
        # Load the definitions only while the set is forming. Otherwise every restart would reset users and passwords.
        %{ if !set.formed }load_definitions = /var/lib/rabbitmq/definitions.json%{ endif }
        log.console = true
        log.file = false
        vm_memory_high_watermark.relative = 0.4
        # Block publishers when free space drops below this limit, because a full disk crashes the broker.
        disk_free_limit.absolute = 2GB
      EOT
    }

    file "/var/lib/rabbitmq/membership" {
      mode    = "0755"
      content = <<-EOT
        #!/bin/sh
        # Usage: membership join | grow | leave | forget NODE
        # Every action is safe to repeat.
        set -eu
        PATH=$PATH:/usr/lib/rabbitmq/bin
        cd /var/lib/rabbitmq
        me=$RABBITMQ_NODENAME
        peer() { # run rabbitmqctl against each peer until it succeeds
          for node in ${join(" ", [for m in peers : "${m.name}@${m.fqdn}"])}; do rabbitmqctl --quiet --node $node "$@" && return; done
          return 1
        }
        case $1 in
        join)
          known=$(peer eval "lists:member('$me', rabbit_nodes:all()).")
          # RabbitMQ rejects the old data of a broker that it has removed, so delete that data. A broker that has lost
          # its volume has also lost its queue replicas, so remove it from the cluster before it rejoins.
          if [ "$known" = false ]; then rm -rf mnesia; elif [ ! -e mnesia ]; then peer forget_cluster_node "$me"; fi
          touch joining
          ;;
        grow)
          [ -e joining ] || exit 0
          until bash -c 'exec 3<>/dev/tcp/${member.ip}/${port.amqp}' 2>/dev/null; do sleep 0.5; done
          # Three replicas per queue are enough. From the fourth broker on, grow only queues with an even number of
          # replicas.
          rabbitmq-queues --quiet grow "$me" %{ if member.ordinal < members[0].ordinal + 3 }all%{ else }even%{ endif }
          rm joining
          ;;
        leave)
          if ! output=$(rabbitmqctl --quiet eval_file leave.erl); then
            known=$(peer eval "lists:member('$me', rabbit_nodes:all()).")
            [ "$known" = true ] || exit 0     # an earlier attempt already removed this broker
            rabbitmqctl --quiet start_app     # an earlier attempt may have stopped it
            exit 1
          fi
          [ "$output" = '[]' ] || { echo "$output" >&2; exit 1; }
          # Leave while the Erlang node is still up. Otherwise, in a cluster of two, the other broker would pause as a
          # minority and could not remove this one.
          rabbitmqctl --quiet stop_app
          peer forget_cluster_node "$me" || { rabbitmqctl --quiet start_app; exit 1; }
          ;;
        forget) # for a broker that was removed without running on_leave
          output=$(rabbitmqctl --quiet forget_cluster_node "$2" 2>&1) && exit 0
          case $output in *not_a_cluster_node*) ;; *) echo "$output" >&2; exit 1 ;; esac
          ;;
        esac
      EOT
    }

    # Moves this broker's quorum queue replicas to the brokers with the lowest ordinals, which a scale-down removes
    # last. Fails if this broker holds the only copy of a durable queue, such as a classic queue.
    file "/var/lib/rabbitmq/leave.erl" {
      content = <<-EOT
        Failed = fun(Results) -> [{Name, Error} || {Name, Error} <- Results, element(1, Error) =/= ok] end,
        Grown = [rabbit_quorum_queue:grow(N, <<".*">>, <<".*">>, all) || N <- [${join(", ", [for i, m in peers : "'${m.name}@${m.fqdn}'" if i < 3])}]],
        Here = [rabbit_misc:rs(amqqueue:get_name(Q)) || Q <- rabbit_amqqueue:list(), amqqueue:is_durable(Q),
          amqqueue:get_exclusive_owner(Q) =:= none, maps:get(nodes, amqqueue:get_type_state(Q), [amqqueue:qnode(Q)]) =:= [node()]],
        case {Failed(lists:append(Grown)), Here} of
          {[], []} -> Failed(rabbit_quorum_queue:shrink_all(node()));
          {[], _} -> {on_this_broker_only, Here};
          {Errors, _} -> Errors
        end.
      EOT
    }

    hook "on_join" { command = ["/var/lib/rabbitmq/membership", "join"] }
    hook "post_start" {
      command = ["/var/lib/rabbitmq/membership", "grow"]
      timeout = "5m"
    }
    hook "on_leave" { command = ["/var/lib/rabbitmq/membership", "leave"] }
    hook "after_leave" { command = ["/var/lib/rabbitmq/membership", "forget", "${leaver.name}@${leaver.fqdn}"] }

    port "amqp" { port = 5672 }

    # The port opens once the broker has started. RabbitMQ's own CLI tools would use a second of CPU time per check.
    readiness {
      exec    = ["/bin/bash", "-c", "exec 3<>/dev/tcp/${member.ip}/${port.amqp} && printf 'AMQP\\0\\0\\11\\1' >&3 && head -c 1 <&3 | od -An -tx1"]
      expect  = "01"
      period  = "1s"
      timeout = "3s"
    }

    # The same limits as in Debian's systemd unit. Each connection uses a file descriptor.
    limits {
      nofile    = 65536
      oom_score = -500
    }
    stop { timeout = "2m" }
  }
}
