# yaml-language-server: $schema=../../lab.schema.json
lab: nat-masquerade
source: IPVS NAT with connection tracking, and iptables MASQUERADE behind it, as kube-proxy and other cluster software set it up

segments: { wan: 10.21.0.0/24, lan: 10.20.0.0/24 }

nodes:
  client: { kind: client,     wan: 10.21.0.48 }
  # the script needs iptables, so lvslab selects a kernel that supports it
  lb:     { kind: director,   wan: 10.21.0.1, lan: 10.20.0.1, sysctls: { net.ipv4.vs.conntrack: 1 }, setup: ./masquerade.sh }
  # no route back to the client
  rs1:    { kind: realserver, lan: 10.20.0.2 }
  rs2:    { kind: realserver, lan: 10.20.0.3 }

services:
  web: { vip: 10.21.0.100, port: 80, mode: nat, masquerade: true, reals: { rs1: 1, rs2: 1 } }
