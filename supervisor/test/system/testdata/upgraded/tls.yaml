# The revision stores the TLS scripts of the release that creates the set, and the members replicate over TLS.
apiVersion: supd/v1
kind: StatefulSet
metadata: {name: NAME}
spec:
  replicas: 2
  minReady: 0s
  failover: {}
  tls: {}
  volumes: [{name: data, mountPath: /data}]
  processes:
    - {name: redis, image: redis}
