# Configuration for supd. The daemon reads /etc/supd/supd.yaml, or the file given with
# `supd run --config FILE`. The extension selects the format: YAML, JSON, TOML or HCL.
# The files in /etc/supd/supd.d override this one, in the order of their names. `supd init`
# and `supd join` write the host's addresses to supd.d/50-init.yaml.
# This file lists every key with its default value. Unknown keys are an error.
# You can also set a key with an environment variable (SUPD_DATA_DIR for data_dir) or
# a flag (--data-dir). Flags override variables, and variables override all files.

# The node's name. It must be a DNS label and unique in the cluster, and cannot be
# changed after the node has joined. Default: the first part of the host name.
# name: node-1

# The directory for all of this node's data: the Raft log, the members' directories
# and logs, and the keeper's records. Never share it between nodes or copy it.
data_dir: /var/lib/supd

# The disks for this node's volumes, each with a name and an existing directory that only
# root can write to. A volume selects one with storage_class. Volumes without a class use
# the class named default, or else data_dir. supd uses only the subdirectory supd there.
# See guides/storage-classes.md in the manual. For example:
#   {default: /mnt/nvme, bulk: /srv/hdd}
storage_classes:

# Directories that appear empty to isolated members, in addition to data_dir and
# /etc/supd/secrets. List backups and other mount points of the members' disks here.
# * matches any name. Under systemd, supd cannot see the host's /tmp and /var/tmp, so
# it cannot hide anything in them.
hidden_paths: []

# The Unix socket of the API (mode 0660). Clients are identified by their local user.
# Root and the daemon's own user have the admin role. Users in socket_group have the
# operator role, so they can change members and run commands in them. TCP clients
# need an account (see supctl auth).
socket: /run/supd/supd.sock

# The group that can connect to the socket. If the default group does not exist,
# only the daemon's own user and group can connect.
socket_group: supd

# Give all other local users read-only access to the socket (viewer role, mode 0666).
socket_read: false

# Additional host names that clients can use to reach the API over TCP. IP addresses,
# localhost and this node's name are always accepted. Requests for any other name are
# rejected, because they could come from a malicious web page.
# api_hosts: [supd.example.org]
api_hosts: []

# API limits. They do not apply to other nodes or to root.
# - api_rate is the number of requests per second for each client. A client is an
#   account, a local user, or an address without an account. Clients that exceed the
#   limit are asked to retry later.
# - api_streams is the number of open log streams, watches and exec sessions per client.
# - api_connections is the total number of connections. One address can use a quarter
#   of them. At the limit, the oldest unauthenticated connection is closed first.
api_rate: 500
api_streams: 100
api_connections: 1000

# Listen addresses, as IP:port. Use 0.0.0.0 for all addresses of this host. The API
# and Raft use TLS 1.3 with the cluster's certificates. Gossip is encrypted with keys
# derived from the cluster's secret. DNS answers any client that can reach its address.
# After `supd init` or `supd join`, supd.d/50-init.yaml may override api, raft and gossip.
api: 127.0.0.1:7950
raft: 127.0.0.1:7951
gossip: 127.0.0.1:7952
dns: 127.0.0.1:7953

# The format of this node's Raft log: bolt (raft-boltdb) or wal (raft-wal). wal syncs
# the disk once per write, and bolt syncs twice. After you change this setting, stop
# supd and run supd migrate-raft-log. See reference/raft-log.md in the manual.
raft_log: bolt

# The IP address that other nodes use to reach this node, if it differs from the listen
# address (for example, behind NAT). Default: the listen address, or host_ip if the
# listen address is 0.0.0.0. You can change it, because nodes are identified by their
# certificates.
advertise: ""

# The IPv4 address of members that do not have their own (network mode Node).
# Default: the address that other nodes use to reach this node (see advertise and raft).
# If you change it, members use the new address after their next restart.
# host_ip: 10.0.0.1
host_ip: ""

# The number of nodes that form a new cluster. Set the same value on each of them. The
# cluster forms automatically once they have found each other. A value above 1 requires
# a shared bootstrap secret. With 0, this node waits to join an existing cluster.
# This setting is ignored after the node has joined.
bootstrap_expect: 0

# The secret shared by the nodes that form a new cluster. Anyone who has it can act as
# a node of the cluster. Generate it with `supd secret` and copy it securely to each node.
# Prefer a separate file (absolute path, mode 0600). If you put the secret here, this
# file must be private. The secret is not needed once the node has its credentials
# (data_dir/pki).
bootstrap_secret_file: ""
bootstrap_secret: ""

# Addresses of some other nodes, used to discover the rest. Specify their gossip
# addresses (default port 7952) or, if you use a token, their API addresses (default
# port 7950). A host without a port works in both cases. New tokens already include
# these addresses.
# join: ["10.0.0.1", "10.0.0.2"]
join: []

# The token that admits this node to an existing cluster. To create one, run
# `supctl cluster join-token` in that cluster. You do not need this setting if you use
# `supd join TOKEN`. Prefer a separate file (absolute path, mode 0600). If you put the
# token here, keep this file private. The token is not needed after the node has joined.
token_file: ""
token: ""

# How a new cluster assigns addresses to members. With none, members use the host's
# address. With loopback, each member gets an address in 127.64.0.0/10, and all nodes
# must run on the same host. To assign addresses from the hosts' own network, run
# `supctl cluster address-pool` after the cluster has formed.
address_plan: none

# The DNS domain of a new cluster.
zone: cluster.local

# This node's labels, used for placement.
# labels: {disk: ssd, rack: r1}
labels: {}

# lease is how long this node's members can rely on the leader's last response, and
# heartbeat is how often the node renews the lease, at least once a second. The lease must be at least
# 3 heartbeats plus 2s. Use the same values on all nodes. Fenced members (see onNodeLoss)
# begin to stop when a third of the lease remains, and are killed 1s before it expires.
lease: 10s
heartbeat: 500ms

# voter_spread is the node label across which voters are spread, so that losing one rack
# costs as few votes as possible. voter_replace_after is how long a voter must be lost
# before a healthy node replaces it. The leader's values apply, so use the same values
# on all nodes.
voter_spread: rack
voter_replace_after: 1m

# What starts supd-keeper, the parent process of all members. With supd, the daemon starts
# a keeper whenever none is running. The installed systemd units use the value systemd.
keeper_managed: supd

# The path of the keeper binary. Default: supd-keeper in the same directory as supd,
# or else in PATH.
# keeper_binary: /usr/local/bin/supd-keeper
keeper_binary: ""

# How long a released directory stays in the trash. During this time, you can restore
# it with `supctl volume undo-release`. A member's logs stay for the same time after
# the member and its volumes have left this node.
trash_keep: 24h

# Limit each volume on this node to its size, from its member's next start. This requires
# XFS or ext4 with project quotas. See guides/enforce-sizes.md in the manual.
enforce_sizes: false

# Start members even if this node lacks the cgroup controller for one of their CPU, memory,
# PID or I/O limits. That limit is then not enforced, and `supctl apply` warns about it.
# By default, such members wait with the reason NeedsCgroup. `supd dev` enables this.
optional_limits: false

# Settings for the hosts from which sets with `images = "Pull"` get their images. Each host can
# have `mirrors` (tried first, in order), a `ca_file` with additional CAs, and `plain_http`:
#   {docker.io: {mirrors: [mirror.example.com]}, mirror.example.com: {ca_file: /etc/supd/ca.pem}}
registries:

# Scheduled snapshots of the cluster state, in the format of `supctl cluster snapshot save`.
# Each voter writes its own snapshots, at staggered times.
# - snapshot_every is the interval. 0s disables scheduled snapshots.
# - snapshot_dir is an absolute path. Default: the snapshots directory in data_dir.
# - snapshot_keep is the number of snapshots that each node keeps.
# A node removes only its own snapshots of this cluster, so nodes can share a directory
# on another disk.
snapshot_every: 24h
# snapshot_dir: /srv/supd-snapshots
snapshot_dir: ""
snapshot_keep: 7

# The maximum log size per process, at least 64Ki. The limit applies once to the current
# run, and once to the five previous runs combined. The oldest lines are deleted first.
# After supd restarts, a new value also applies to processes that are already running.
log_max: 32Mi

# The daemon's own log, written to standard error. The level is debug, info, warn or
# error. The format is text or json.
log_level: info
log_format: text
