statefulset "pg" {
  settings = { work_mem = "32MB" }
  access   = ["host shop app all scram-sha-256"]
  login "app" { password_secret = "shop/password" }
  database "shop" { owner = "app" }
  volume "data" { mount_path = "/var/lib/postgresql/data" }
  process "postgres" {
    image = "postgres"
    env   = { POSTGRES_PASSWORD = "unused" }
  }
}
