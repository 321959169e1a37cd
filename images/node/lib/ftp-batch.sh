#!/bin/bash
# Usage: ftp-batch.sh VIP CONFIG...
# Runs one FTP transfer for each CONFIG, all in one curl process. A CONFIG has options in curl's config file syntax. The first
# line of output lists the source ports of the control connections.
set -eu
vip=$1
shift
# curl binds a passive data connection to the next free port of the same range, so each transfer gets two.
read -r -d '' -a ports <<< "$(request -r -n $((2 * $#)) "$vip" 1)" || true
control_ports=()
transfers=
for config; do
  control_port=${ports[2 * ${#control_ports[@]}]}
  control_ports+=("$control_port")
  transfers+="${transfers:+--next}
$config
--local-port $control_port-$((control_port + 1))
"
done
echo "${control_ports[*]}"
# Once reopened, stderr is buffered. curl would otherwise write its results there one byte at a time.
exec curl --disable --stderr /dev/stderr --silent --config - <<< "$transfers"
