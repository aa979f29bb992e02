# PgBouncer in front of the production example's set pg (apt-get install pgbouncer).
statefulset "pgbouncer" {
  replicas     = 2
  on_node_loss = "Keep" # keep serving while the cluster has no leader
  tls {}
  network { allow = ["cluster"] } # applications connect through the service

  # PgBouncer checks passwords itself, so without a restart it would accept the old one and refuse the new one.
  annotations = { "supd/restart-on-change" = "secrets" }

  scratch "run" {}

  process "pgbouncer" {
    user   = "pgbouncer"
    output = "pipe" # if PgBouncer wrote its log directly, a hung disk would block all of its clients
    env    = [{ name = "PASSWORD", from_secret = "app/password" }]
    command = ["/bin/sh", "-ec", <<-EOT
      umask 077
      printenv PASSWORD | sed 's/"/""/g; s/.*/"app" "&"/' >${volume.run}/users
      exec /usr/sbin/pgbouncer ${volume.run}/pgbouncer.ini
    EOT
    ]

    file {
      path    = "${volume.run}/pgbouncer.ini"
      content = <<-EOT
        [databases]
        ; This is the node port of pg-rw, which resets the connections to a failed primary.
        app = host=${node.address} port=30432

        [pgbouncer]
        listen_addr = ${member.listen}
        listen_port = ${port.postgres}
        unix_socket_dir =
        auth_type = scram-sha-256
        auth_file = ${volume.run}/users
        max_client_conn = 900
        default_pool_size = 40

        ; Only this mode is safe with every driver. Read the README before you choose "transaction".
        pool_mode = session

        ; Drivers such as JDBC and lib/pq send this parameter, and PgBouncer refuses those that it does not track.
        ignore_startup_parameters = extra_float_digits

        ; Each default would add up to 15 seconds to a failover.
        server_login_retry = 1
        server_connect_timeout = 2

        ; The readiness probe would fill the log.
        log_connections = 0
        log_disconnections = 0

        client_tls_sslmode = require
        client_tls_ca_file = ${env.SUP_TLS_DIR}/ca.crt
        client_tls_cert_file = ${env.SUP_TLS_DIR}/tls.crt
        client_tls_key_file = ${env.SUP_TLS_DIR}/tls.key
        server_tls_sslmode = verify-full
        server_tls_ca_file = ${env.SUP_TLS_DIR}/ca.crt
      EOT
    }

    port "postgres" { port = 6432 }
    # The kernel accepts connections even for a PgBouncer that hangs, so a TCP probe would keep passing.
    readiness { exec = ["pg_isready", "-h", "${member.ip}", "-p", "${port.postgres}", "-U", "app", "-t", "1"] }
    hook "on_certificate" { signal = "SIGHUP" }
    stop {
      signal  = "SIGINT" # lets short sessions finish
      timeout = "5s"
    }
  }
}

# Port 30632 of every node leads to a ready PgBouncer.
service "pg-pool" {
  selector = { "supd/set" = "pgbouncer" }
  allow    = ["10.0.1.0/24"] # the addresses of your applications
  port "postgres" {
    port      = 6432
    node_port = 30632
  }
}
