# The backup overwrites its only copy, and nobody has ever started it with supctl backup.
apiVersion: supd/v1
kind: StatefulSet
metadata: {name: NAME}
spec:
  minReady: 0s
  volumes: [{name: data}]
  processes:
    - name: main
      command: [sh, -c, 'echo started >>"$SUP_VOLUME_DATA/value"; exec sleep 3600']
      readiness: {exec: [test, -s, "${volume.data}/value"], period: 1s}
      backups:
        - {name: mirror, every: 1m, command: [cp, "${volume.data}/value", DIRECTORY/value]}
