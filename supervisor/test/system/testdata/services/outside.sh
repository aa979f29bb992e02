#!/bin/sh
# outside.sh prepares the host outside the cluster. It gets a second address, which the services do not allow, and the network
# namespace "container", whose connections it masquerades as Docker does.
set -eu

ip address add 10.77.0.10/24 dev eth0

ip netns add container
ip link add docker0 up type veth peer name eth0 netns container
ip address add 172.17.0.1/24 dev docker0
ip -n container address add 172.17.0.2/24 dev eth0
ip -n container link set eth0 up
ip -n container route add default via 172.17.0.1

sysctl -q net.ipv4.ip_forward=1
nft 'add table ip nat
  add chain ip nat postrouting { type nat hook postrouting priority 100; }
  add rule ip nat postrouting ip saddr 172.17.0.0/24 masquerade'

# Like a router, the host keeps what it has learned by ARP for minutes.
sysctl -q net.ipv4.neigh.eth0.base_reachable_time_ms=600000
