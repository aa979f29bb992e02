# Together, these definitions give every field of every kind a value other than its default.
apiVersion: supd/v1
kind: StatefulSet
metadata: {name: app, namespace: shop, labels: {team: a}, annotations: {owner: team-a}}
spec:
  replicas: 2
  serviceName: apps
  ordinals: {start: 1}
  podManagementPolicy: Parallel
  updateStrategy:
    rollingUpdate: {partition: 1, maxUnavailable: 2, roleLast: leader}
  minReady: 5s
  progressDeadline: 50s
  autoRollback: true
  revisionHistoryLimit: 3
  volumeRetention: {whenScaled: Delete, whenDeleted: Delete}
  network: {mode: Pool, allow: [10.1.0.0/16]}
  isolation: Private
  placement:
    nodeSelector: {disk: ssd}
    nodeAffinity: [{match: [{key: rack, operator: In, values: [a]}]}]
    spread: rack
    maxPerNode: 1
    onePer: zone
  volumes: [{name: data, size: 1Gi, mountPath: /data, mode: "0750", owner: "1000:1000"}]
  scratch: [{name: work, mountPath: /scratch}]
  artifacts: [{name: tool, url: "https://files.example.com/tool", format: zip, sha256: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa}]
  init:
    - {name: prepare, command: [prepare], once: true, timeout: 20s, retries: 2, limits: {pids: 10}}
  processes:
    - name: main
      command: [app]
      args: [--fast]
      env:
        - {name: PLAIN, value: text}
        - {name: STORED, fromSecret: keys/password, optional: true, inArgs: true}
        - {name: LOCAL, fromFile: /etc/app/key}
        - {fromDir: /etc/app/keys, prefix: KEY_}
        - {fromEnvFile: /etc/default/app}
      user: "1000"
      group: "1000"
      supplementaryGroups: ["1001"]
      workingDir: /data
      umask: "027"
      mounts:
        - {volume: data, mountPath: /a, subPath: a, readOnly: true}
        - {volume: data, mountPath: /b, subPathExpr: "${member.name}"}
        - {volume: shared, mountPath: /c, hostPath: /srv/shared, hostPathType: Directory}
      output: pipe
      ports: [{name: gossip, port: 7000, protocol: UDP}]
      files:
        - {path: /etc/app.conf, mode: "0640", content: text}
        - {path: /etc/app.key, fromSecret: keys/password, optional: true, needsRestart: true}
        - {path: /etc/app.crt, fromFile: /srv/app.crt}
        - {path: /etc/app.d, fromDir: /srv/app.d}
      startup: {notify: true}
      readiness:
        http: {path: /ready, port: 8080, host: localhost, scheme: https, headers: {Accept: text/plain}}
        expect: ready
        initialDelay: 1s
        period: 5s
        timeout: 2s
        successThreshold: 2
        failureThreshold: 4
      liveness: {tcp: {port: 8080, host: localhost}, stopTimeout: 5s}
      role: {exec: [role]}
      mayStop: {exec: [idle]}
      hooks:
        position: {command: [position]}
        onJoin: {command: [join], timeout: 20s, retries: 2}
        postStart: {http: {port: 8080}}
        onFormed: {command: [formed]}
        onPeersChanged: {command: [peers]}
        onReload: {signal: SIGHUP}
        preStop: {command: [drain]}
        onLeave: {command: [leave]}
        afterLeave: {command: [forget]}
      backups: [{name: nightly, command: [dump], every: 12h, at: "02:00", role: leader, timeout: 50s, limits: {pids: 10}}]
      stop: {signal: SIGINT, timeout: 20s}
      restart: {backoff: {first: 2s, max: 20s}, neverOn: [78]}
      mountUsers: ["1002"]
      limits: {cpu: 500m, memory: 1Gi, pids: 100, ioWeight: 50, nofile: 4096, core: 1024, nice: 5, oomScore: 100, rlimits: {nproc: "100"}}
      capabilities: [NET_BIND_SERVICE]
      rootCapabilities: [CHOWN]
      noNewPrivileges: false
      readOnlyPaths: [/usr]
      privateTmp: true
      seccomp: Default
      nonRoot: true
---
apiVersion: supd/v1
kind: StatefulSet
metadata: {name: single, namespace: shop}
spec:
  updateStrategy: {type: OnDelete}
  onNodeLoss: Fence
  network: {mode: Node, resolve: Host}
  images: Host
  systemdDefaults: true
  volumes: [{name: data, single: true, storageClass: fast}]
  processes: [{name: main, command: [app], signalMainOnly: true, readiness: {grpc: {port: 8081, service: app}}}]
---
apiVersion: supd/v1
kind: StatefulSet
metadata: {name: own, namespace: shop}
spec:
  replicas: 3
  failover: {after: 20s, automatic: false, synchronous: Preferred, passwordSecret: keys/password}
  tls: {names: [db.example.com], required: false}
  volumes: [{name: data}]
  processes:
    - name: main
      command: [db]
      ports: [{name: sql, port: 5000}, {name: log, port: 5001}]
      hooks: {onCertificate: {command: [certificate]}}
      replication: {rejoin: [rejoin], follow: [follow], detach: [detach], promote: [promote], status: [status], volatile: true, port: log, timeout: 20s, rejoinTimeout: 2h}
---
apiVersion: supd/v1
kind: StatefulSet
metadata: {name: pg, namespace: shop}
spec:
  archive: {to: /srv/backup, secret: keys, every: 12h, at: "02:00", keep: 20h, testEvery: 12h, limits: {pids: 100}}
  restore: {from: /srv/backup, secret: keys, set: shop/old, time: "2020-01-02T03:04:05Z", lineage: 20200101-000000-0123ab}
  settings: {work_mem: 8MB}
  access: [host shop shop all scram-sha-256]
  logins: [{name: shop, passwordSecret: keys/password}]
  databases: [{name: shop, owner: shop, extensions: [citext]}]
  volumes: [{name: data, mountPath: /var/lib/postgresql/data}]
  processes: [{name: main, image: postgres, env: [{name: POSTGRES_PASSWORD, fromSecret: keys/password}]}]
---
apiVersion: supd/v1
kind: Service
metadata: {name: front, namespace: shop, labels: {team: a}, annotations: {owner: team-a}}
spec:
  type: LoadBalancer
  publishNotReadyAddresses: true
  ports: [{name: web, port: 80, nodePort: 30080, targetPort: 8080}]
  selector: {supd/set: app}
  address: auto
  allow: [10.1.0.0/16]
---
apiVersion: supd/v1
kind: Program
metadata: {name: tool, namespace: shop, labels: {team: a}, annotations: {owner: team-a}}
spec:
  command: [tool]
  args: [--fast]
  overrideCommand: true
  scripts: [{name: tool, content: "#!/bin/sh\nexec true\n"}]
  directories: [/var/cache/tool]
  privateTmp: true
  capabilities: [CHOWN]
  env: [{name: MODE, value: fast}]
  user: "1000"
  group: "1000"
  supplementaryGroups: ["1001"]
  workingDir: /srv
  umask: "027"
  output: file
  mountUsers: ["1002"]
  init: [{name: prepare, command: [prepare]}]
  files: [{path: /etc/tool.conf, content: text}]
  ports: [{name: sql, port: 5000}]
  scratch: [{name: work}]
  startup: {exec: [started]}
  readiness: {exec: [ready]}
  liveness: {exec: [alive]}
  role: {exec: [role]}
  mayStop: {exec: [idle]}
  stop: {signal: SIGINT}
  replication:
    rejoin: [rejoin]
    follow: [follow]
    detach: [detach]
    promote: [promote]
    status: [status]
    command: [replicated]
    args: [--replica]
    scripts: [{name: replicated, content: "#!/bin/sh\nexec true\n"}]
    env: [{name: MODE, value: safe}]
    ports: [{name: log, port: 5001}]
    startup: {exec: [recovered]}
    readiness: {exec: [streams]}
    stop: {signal: SIGQUIT}
  archive: {base: [base], check: [check], test: [test], restore: [restore], continuous: true, scripts: [{name: base, content: "#!/bin/sh\nexec true\n"}]}
  tls: {onCertificate: [certificate], scripts: [{name: certificate, content: "#!/bin/sh\nexec true\n"}]}
---
apiVersion: supd/v1
kind: Namespace
metadata: {name: limited, labels: {team: a}, annotations: {owner: team-a}}
spec:
  users: ["1000"]
  groups: ["1000"]
  capabilities: [NET_BIND_SERVICE]
  hostPaths: [/srv/shared]
  mountPaths: [/etc/app]
  hostNetwork: true
  probeHosts: [10.1.0.1]
  artifactSources: ["https://files.example.com/"]
  repositories: ["s3://backups/shop"]
  nodeSelector: {disk: ssd}
  quota: {members: 5, cpu: "8", memory: 1Gi, storage: 1Gi, addresses: 5, ports: 5, volumes: 5, objects: 5, revisions: 5, definitions: 1Mi, deleted: 5, events: 500}
---
apiVersion: supd/v1
kind: Namespace
metadata: {name: trusted}
spec: {privileged: true}
---
apiVersion: supd/v1
kind: Webhook
metadata: {name: team, namespace: shop, labels: {team: a}, annotations: {owner: team-a}}
spec: {secret: keys, format: Slack, severity: Error, after: 20s, cluster: production}
