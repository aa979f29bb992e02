# The revision stores the replication scripts of the release that creates the set.
apiVersion: supd/v1
kind: StatefulSet
metadata: {name: NAME}
spec:
  replicas: 2
  minReady: 0s
  failover: {}
  volumes: [{name: data, mountPath: /data}]
  processes:
    - {name: redis, image: redis}
