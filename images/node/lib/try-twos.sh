#!/bin/sh
# Tests whether IPVS has the twos scheduler (Linux 5.12 and newer, CONFIG_IP_VS_TWOS).
set -eu
ipvsadm -A -t 127.0.0.1:1 -s twos
ipvsadm -D -t 127.0.0.1:1
