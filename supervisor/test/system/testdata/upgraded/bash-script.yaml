# This script calls sh, but needs bash.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: NAME}
spec:
  minReadySeconds: 1
  selector: {matchLabels: {app: NAME}}
  volumeClaimTemplates:
    - {metadata: {name: data}, spec: {resources: {requests: {storage: 1Gi}}}}
  template:
    metadata: {labels: {app: NAME}}
    spec:
      containers:
        - name: main
          image: debian:12
          command:
            - sh
            - -c
            - |
              roles=(primary replica)
              [[ $HOSTNAME =~ -([0-9]+)$ ]] || exit 1
              echo "${roles[${BASH_REMATCH[1]}]}" {a,b} >/data/value
              exec sleep 3600
          volumeMounts: [{name: data, mountPath: /data}]
          readinessProbe: {exec: {command: [test, -s, /data/value]}, periodSeconds: 1}
