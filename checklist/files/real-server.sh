# Accepts packets for the VIP of the direct routing and tunnel services, without answering ARP for it.
sysctl -q net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.all.arp_announce=2
for device in all ipip1; do sysctl -q -e "net.ipv4.conf.$device.rp_filter=0"; done
ip addr add 10.0.0.101/32 dev lo
