# This Redis has no password and no stop timeout, and writes its keys to disk only in snapshots.
apiVersion: supd/v1
kind: StatefulSet
metadata: {name: NAME}
spec:
  minReady: 0s
  volumes: [{name: data, mountPath: /data}]
  processes:
    - {name: redis, image: redis}
