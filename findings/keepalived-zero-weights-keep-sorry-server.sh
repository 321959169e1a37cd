#!/usr/bin/env bash
# Version: keepalived 2.3.3 (Debian's 1:2.3.3-1), Linux 7.2.7.
# Behaviour: if all real servers start with weight 0, the sorry server stays even after `misc_dynamic` has raised a weight.
#   keepalived lowers the quorum to 0, and then sets the hysteresis to one less, which wraps around.
# Guessed: the real server replaces the sorry server as soon as it has a weight, as it does if it starts with weight 1.
# Seen: the log says "setting hysteresis to 4294967295", and port 80 keeps the sorry server 192.0.2.2.
. "$(dirname "$0")/lib/director.bash"

seen=$(director << 'GUEST'
printf '#!/bin/sh\nexit 12\n' > /run/weight.sh
chmod 755 /run/weight.sh
start_keepalived < <(for weight in 0 1; do cat << CONF; done
virtual_server 198.51.100.1 8$weight {
  protocol TCP
  lvs_sched wrr
  lvs_method NAT
  delay_loop 1
  warmup 0
  sorry_server 192.0.2.2 80
  real_server 192.0.2.1 80 {
    weight $weight
    MISC_CHECK {
      misc_path /run/weight.sh
      misc_dynamic
    }
  }
}
CONF
)
until (($(grep -c 'Changing weight' log) == 2)); do sleep 0.2; done
sleep 3
grep -o 'setting hysteresis.*' log
ipvsadm-save -n | grep '^-a' | sort
GUEST
)
expect "$seen" << 'SEEN'
setting hysteresis to 4294967295
-a -t 198.51.100.1:80 -r 192.0.2.2:80 -m -w 1
-a -t 198.51.100.1:81 -r 192.0.2.1:80 -m -w 10
SEEN
