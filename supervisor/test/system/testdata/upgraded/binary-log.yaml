# The tables are in the volume, but the binary log is at Debian's customary path.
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
          image: mariadb:10.11
          args: [--log-bin=/var/log/mysql/mysql-bin.log]
          env: [{name: MARIADB_ALLOW_EMPTY_ROOT_PASSWORD, value: "1"}]
          volumeMounts: [{name: data, mountPath: /var/lib/mysql}]
          readinessProbe: {tcpSocket: {port: 3306}, periodSeconds: 1}
