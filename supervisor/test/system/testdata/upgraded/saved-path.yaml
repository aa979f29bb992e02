# Like Redis, this member stores absolute paths of its volume, and uses them at its next start.
apiVersion: supd/v1
kind: StatefulSet
metadata: {name: NAME}
spec:
  replicas: 1
  minReady: 0s
  volumes: [{name: data}]
  scratch: [{name: run}]
  processes:
    - name: main
      command:
        - sh
        - -c
        - |
          while read -r path; do cat "$path/value" 2>&1; done <"$SUP_VOLUME_DATA/paths" | sort -u >"$SUP_VOLUME_RUN/new"
          mv "$SUP_VOLUME_RUN/new" "$SUP_VOLUME_RUN/seen"
          exec sleep 3600
      readiness: {exec: [test, -e, "${volume.run}/seen"], period: 1s}
