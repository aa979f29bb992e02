# The archives named *-services*.tar.gz have these objects, and the loaded images boxed:1 and spare:1.
apiVersion: supd/v1
kind: Program
metadata: {name: greeter}
spec:
  command: [sh, -c, 'cd "$SUP_TLS_DIR" && exec openssl s_server -www -accept 8443 -cert tls.crt -key tls.key']
  archive: # these commands contact no repository
    base: ["true"]
    check: [sh, -c, 'echo "supd-archive: from=$(date -u +%FT%TZ) until=$(date -u +%FT%TZ)"']
    test: ["true"]
    restore: ["true"]
---
apiVersion: supd/v1
kind: StatefulSet
metadata: {name: secure}
spec:
  minReady: 0s
  network: {mode: Pool}
  tls: {names: [secure.example]}
  archive: {to: "s3://backups", secret: repository}
  volumes: [{name: data}]
  processes:
    - name: main
      image: greeter
      ports: [{name: https, port: 8443}]
---
apiVersion: supd/v1
kind: Service
metadata: {name: front}
spec:
  selector: {supd/set: secure}
  address: auto
  ports: [{name: https, port: 443, nodePort: 30443}]
---
apiVersion: supd/v1
kind: StatefulSet
metadata: {name: boxed}
spec:
  minReady: 0s
  images: Pull
  volumes: [{name: data, mountPath: /data}]
  processes: [{name: main, image: "boxed:1"}]
