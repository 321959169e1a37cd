# the host's own SSH server, which the health check connects to
dropbear -R -p 172.17.42.40:22

# Forward the VIP's port to the container.
iptables -t nat -A PREROUTING -d 172.17.42.200/32 -p tcp --dport 36000 -j DNAT --to-destination 172.18.0.2:22
