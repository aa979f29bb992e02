# MariaDB serves this image, and its series is not the one in the tag.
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
          image: mysql:8.0
          args: [--log-bin=binlog]
          env: [{name: MYSQL_ALLOW_EMPTY_PASSWORD, value: "1"}, {name: MYSQL_INITDB_SKIP_TZINFO, value: "1"}]
          volumeMounts: [{name: data, mountPath: /var/lib/mysql}]
          readinessProbe: {tcpSocket: {port: 3306}, periodSeconds: 1}
