nft -f /etc/nftables.conf
# A node keeps /run when it restarts, and conntrackd does not start while its lock file exists.
rm -f /run/conntrackd.lock
# All directors share conntrackd.conf, so this route chooses the interface of its multicast group.
ip route replace 225.0.0.50 dev eth2
