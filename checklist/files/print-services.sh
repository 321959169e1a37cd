#!/bin/sh
# Usage: print-services FIRST_PORT LAST_PORT
# Prints a keepalived service for each port of the VIP.
for port in $(seq "$1" "$2"); do
  cat << END
virtual_server 10.0.0.100 $port {
    delay_loop 5
    lb_algo rr
    lb_kind FNAT
    protocol TCP
    laddr_group_name lips
    real_server 10.0.0.21 80 {
        TCP_CHECK {
            connect_timeout 3
            retry 0
        }
    }
}
END
done
