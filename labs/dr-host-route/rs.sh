# Configures this host as a direct-routing real server: rs.sh start|stop.
# It accepts packets for the VIP, but neither answers ARP for the VIP nor uses it in ARP requests.
set -eu

VIP=10.0.0.100

# arp ARP_IGNORE ARP_ANNOUNCE
arp() {
    for link in all lo; do
        sysctl -q -w "net.ipv4.conf.$link.arp_ignore=$1" "net.ipv4.conf.$link.arp_announce=$2"
    done
}

case ${1-} in
    start)
        # before adding the VIP, so that no ARP request for it is answered
        arp 1 2
        ip address replace "$VIP/32" dev lo label lo:1
        ;;
    stop)
        ip address delete "$VIP/32" dev lo
        arp 0 0
        ;;
    *)
        echo "usage: rs.sh start|stop" >&2
        exit 2
        ;;
esac
