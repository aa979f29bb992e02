# A Prometheus exporter for the primary of the production example's set pg (apt-get install prometheus-postgres-exporter).
statefulset "pg-exporter" {
  tls {}                           # provides the CA that verifies the database
  network { allow = ["10.0.2.7"] } # the address of Prometheus

  process "exporter" {
    user    = "prometheus"
    command = ["/usr/bin/prometheus-postgres-exporter", "--web.listen-address=${member.listen}:${port.metrics}"]
    env = [
      # This is the node port of pg-rw, which resets the connections to a failed primary.
      { name = "DATA_SOURCE_URI", value = "${node.address}:30432/postgres?sslmode=verify-full&connect_timeout=2" },
      { name = "DATA_SOURCE_USER", value = "exporter" },
      { name = "DATA_SOURCE_PASS", from_secret = "exporter/password" },
      { name = "PGSSLROOTCERT", value = "${env.SUP_TLS_DIR}/ca.crt" },
    ]

    hook "on_certificate" { command = ["true"] } # the exporter uses only the CA, so it needs no reload

    port "metrics" { port = 9187 }
    readiness {
      tcp { port = "metrics" }
    }
  }
}
