# This script calls sh. In dash it runs without an error, but reads an empty value.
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
          command: [sh, -c, 'echo secret >/data/f; echo "[$(</data/f)]" >/data/value; exec sleep 3600']
          volumeMounts: [{name: data, mountPath: /data}]
          readinessProbe: {exec: {command: [test, -s, /data/value]}, periodSeconds: 1}
