# The same set as web.hcl, in supd's native YAML format, which `supctl get sts web -o yaml` also uses.
apiVersion: supd/v1
kind: StatefulSet
metadata:
  name: web
spec:
  replicas: 3
  volumes:
    - name: data
      size: 1Mi
  processes:
    - name: web
      command:
        - /bin/sh
        - -c
        - |
          cd "$DATA" || exit 1
          echo "$SUP_MEMBER $(date -u +%Y-%m-%dT%H:%M:%S.%NZ)" >> starts
          echo "$SUP_MEMBER" > name
          trap 'rm -f ready; kill $! 2>/dev/null; echo "$SUP_MEMBER stops"; exit 0' TERM INT
          touch ready
          echo "$SUP_MEMBER runs in $DATA"
          while :; do
            sleep 3600 &
            wait $!
          done
      env:
        - name: DATA
          value: ${volume.data}
      readiness:
        exec:
          - /usr/bin/test
          - -f
          - ${volume.data}/ready
        period: 200ms
        failureThreshold: 1
      stop:
        timeout: 10s
