# The file has the passphrase too, so applying it again writes the secret of an archive that can be restored.
apiVersion: v1
kind: Secret
metadata: {name: NAME}
stringData: {passphrase: mandrake}
---
apiVersion: supd/v1
kind: StatefulSet
metadata: {name: NAME}
spec:
  minReady: 0s
  archive: {to: DIRECTORY, secret: NAME}
  volumes: [{name: data, mountPath: /data}]
  processes:
    - {name: redis, image: redis}
