#!/bin/sh
# Usage: ftp-batch.sh VIP CONFIG...
# Runs one FTP transfer for each CONFIG in one curl process, which stops at the first failure. A CONFIG has options in curl's
# config file syntax. The first line of output lists the source ports of the control connections.
set -eu
vip=$1
shift
# curl binds a passive data connection to a port of the same range, so each transfer gets two.
ports=$(request -r -n $((2 * $#)) "$vip" 1)
transfers='' control_ports='' is_data_port=''
for port in $ports; do
  if [ -n "$is_data_port" ]; then
    is_data_port=
    continue
  fi
  transfers="${transfers:+$transfers
--next}
$1
--local-port $port-$((port + 1))"
  control_ports="${control_ports:+$control_ports }$port" is_data_port=1
  shift
done
echo "$control_ports"
# Once reopened, stderr is buffered. curl would otherwise write its results there one byte at a time.
curl --disable --stderr /dev/stderr --silent --fail-early --config - << END
$transfers
END
