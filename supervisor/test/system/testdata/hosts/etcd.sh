# etcd: each host's client writes to the member there, and each member is read from its own copy.
example=etcd/etcd.hcl
set=etcd
more=5
client=

export ETCDCTL_API=3 ETCDCTL_CACERT=/etc/supd/secrets/etcd/ca.pem ETCDCTL_CERT=/etc/supd/secrets/etcd/app.pem ETCDCTL_KEY=/etc/supd/secrets/etcd/app.key

write() { etcdctl --endpoints="$(printf 'https://%s:2379\n' $HERE | paste -sd,)" --command-timeout=3s put "n$1" "$1"; }

numbers() { etcdctl --endpoints="https://$2:2379" --dial-timeout=${read_timeout}s --command-timeout=${read_timeout}s --consistency=s get n --prefix --keys-only | sed -n 's/^n//p'; }
