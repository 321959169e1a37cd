#!/bin/sh
# Tests whether nftables has the family arp, which arptables uses (CONFIG_NF_TABLES_ARP).
set -eu
arptables -A INPUT -d 192.0.2.1 -j DROP
arptables -D INPUT -d 192.0.2.1 -j DROP
