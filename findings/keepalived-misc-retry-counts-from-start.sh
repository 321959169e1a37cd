#!/usr/bin/env bash
# Version: keepalived 2.3.3 (Debian's 1:2.3.3-1), Linux 7.2.7.
# Behaviour: MISC_CHECK counts delay_before_retry from the start of the failed script, not from its failure. A slow script
#   is retried with a shorter pause, or none. keepalived.conf(5) describes the value as a delay after the failure.
# Guessed: a script that fails after 6 s is retried 8 s later, so its runs start 14 s apart.
# Seen: the runs start 8 s apart.
. "$(dirname "$0")/lib/director.bash"

seen=$(director << 'GUEST'
# The first run succeeds, because keepalived does not retry a first check.
cat > /check << 'SCRIPT'
#!/bin/bash
echo $EPOCHSECONDS >> /run/starts
(($(wc -l < /run/starts) == 1)) || { sleep 6; exit 1; }
SCRIPT
chmod +x /check
touch /run/starts
start_keepalived << 'CONF'
virtual_server 198.51.100.1 80 {
  protocol TCP
  lvs_sched rr
  lvs_method NAT
  delay_loop 2
  real_server 192.0.2.1 80 {
    MISC_CHECK {
      misc_path /check
      misc_timeout 30
      retry 1
      delay_before_retry 8
    }
  }
}
CONF
until (($(wc -l < /run/starts) >= 3)); do sleep 1; done
mapfile -t starts < /run/starts
if ((starts[2] - starts[1] < 12)); then echo 'counted from the start'; else echo 'counted from the failure'; fi
GUEST
)
expect "$seen" << 'SEEN'
counted from the start
SEEN
