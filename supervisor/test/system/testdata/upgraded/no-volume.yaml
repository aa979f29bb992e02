# This PostgreSQL has no volume, and does not say that its data is disposable.
apiVersion: supd/v1
kind: StatefulSet
metadata: {name: NAME}
spec:
  minReady: 0s
  processes:
    - name: postgres
      image: postgres
      env: {POSTGRES_PASSWORD: secret, POSTGRES_INITDB_ARGS: --no-sync --wal-segsize=1, LANG: C.UTF-8}
