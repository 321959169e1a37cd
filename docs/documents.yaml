# Published LVS and DPVS guides, and the labs that reproduce them. `labs` maps each lab to the guide's original commands.
# scripts/record-documents.mjs records the labs' output in docs/documents/. The manual has a page for each guide.
- name: dpvs-tutorial
  title: DPVS tutorial
  about: The DPVS tutorial (doc/tutorial.md in its repository) sets up every forwarding mode with dpip and ipvsadm.
  labs:
    fnat-two-arm: |
      dpip addr add 10.0.0.100/32 dev dpdk1
      dpip route add 10.0.0.0/16 dev dpdk1
      dpip route add 192.168.100.0/24 dev dpdk0
      ipvsadm -A -t 10.0.0.100:80 -s rr
      ipvsadm -a -t 10.0.0.100:80 -r 192.168.100.2 -b
      ipvsadm -a -t 10.0.0.100:80 -r 192.168.100.3 -b
      ipvsadm --add-laddr -z 192.168.100.200 -t 10.0.0.100:80 -F dpdk0
      client$ curl 10.0.0.100
      Your ip:port : 10.0.0.48:37177
    fnat-ospf: |
      dpip route add 192.168.100.0/24 dev dpdk0
      ipvsadm -A -t 123.1.2.3:80 -s rr
      ipvsadm -a -t 123.1.2.3:80 -r 192.168.100.2 -b
      ipvsadm -a -t 123.1.2.3:80 -r 192.168.100.3 -b
      ipvsadm --add-laddr -z 192.168.100.200 -t 123.1.2.3:80 -F dpdk0
      ipvsadm --add-laddr -z 192.168.100.201 -t 123.1.2.3:80 -F dpdk0
      dpip route add 172.10.0.2/32 dev dpdk1 scope kni_host
      ip addr add 172.10.0.2/30 dev dpdk1.kni
      ip addr add 123.1.2.3/32 dev dpdk1.kni
      # ospfd.conf
      network 172.10.0.0/30 area 0.0.0.0
      network 123.1.2.3/32 area 0.0.0.0
    fnat-keepalived: |
      # keepalived.conf
      vrrp_instance VI_1 {
          state MASTER
          virtual_router_id 123
          priority 100
          advert_int 1
          virtual_ipaddress { 192.168.100.254 }
      }
      virtual_server group 192.168.100.254-80 {
          delay_loop 3
          lb_algo rr
          lb_kind FNAT
          real_server 192.168.100.2 80 { weight 100 }
          real_server 192.168.100.3 80 { weight 100 }
      }
      client$ curl 192.168.100.254
      Your ip:port : 192.168.100.146:42394
    dr-one-arm: |
      dpip addr add 192.168.100.1/24 dev dpdk0
      dpip addr add 192.168.100.254/32 dev dpdk0
      ipvsadm -A -t 192.168.100.254:80 -s rr
      ipvsadm -a -t 192.168.100.254:80 -r 192.168.100.2 -g
      ipvsadm -a -t 192.168.100.254:80 -r 192.168.100.3 -g
      rs$ ip addr add 192.168.100.254/32 dev lo
      rs$ sysctl -w net.ipv4.conf.lo.arp_ignore=1
      client$ curl 192.168.100.254
      Your ip:port : 192.168.100.46:13862
    dr-two-arm: |
      ipvsadm -A -t 10.0.0.100:80 -s rr
      ipvsadm -a -t 10.0.0.100:80 -r 192.168.100.2 -g
      ipvsadm -a -t 10.0.0.100:80 -r 192.168.100.3 -g
    tun-one-arm: |
      dpip addr add 10.140.16.48/20 dev dpdk0
      dpip route add default via 10.140.31.254 src 10.140.16.48 dev dpdk0
      ipvsadm -A -t 10.140.31.48:80 -s rr
      ipvsadm -a -t 10.140.31.48:80 -r 10.140.18.33 -i
      ipvsadm -a -t 10.140.31.48:80 -r 10.40.84.170 -i
      dpip addr add 10.140.31.48/32 dev dpdk0
      rs$ ifconfig tunl0 10.140.31.48 netmask 255.255.255.255 broadcast 10.140.31.48 up
      rs$ sysctl -w net.ipv4.conf.tunl0.arp_ignore=1
      rs$ sysctl -w net.ipv4.conf.tunl0.rp_filter=2
    nat-one-arm: |
      dpip addr add 192.168.0.66/24 dev bond0
      dpip addr add 10.140.31.48/20 dev bond0
      ipvsadm -A -t 192.168.0.89:80 -s rr
      ipvsadm -a -t 192.168.0.89:80 -r 10.140.18.33 -m
      ipvsadm -a -t 192.168.0.89:80 -r 10.140.18.34 -m
      dpip addr add 192.168.0.89/32 dev bond0
      rs$ ip route add 192.168.0.0/24 via 10.140.31.48 dev eth0
    snat: |
      dpip addr add 123.1.2.3/24 dev dpdk1 sapool
      dpip addr add 192.168.100.1/24 dev dpdk0
      dpip route add default via 123.1.2.1 dev dpdk1
      MATCH0='proto=tcp,src-range=192.168.100.0-192.168.100.254,oif=dpdk1'
      MATCH1='proto=icmp,src-range=192.168.100.0-192.168.100.254,oif=dpdk1'
      ipvsadm -A -s rr -H $MATCH0
      ipvsadm -a -H $MATCH0 -r 123.1.2.3:0 -w 100 -J
      ipvsadm -A -s rr -H $MATCH1
      ipvsadm -a -H $MATCH1 -r 123.1.2.3:0 -w 100 -J
      host$ ip route add default via 192.168.100.1 dev eth0
    snat-gre: |
      dpip tunnel add gre1 mode gre local 1.1.1.1 remote 2.2.2.2 dev dpdk0
    vlan: |
      dpip vlan add dpdk0.100 link dpdk0 proto 802.1q id 100
      dpip vlan add link dpdk0 proto 802.1q id 101
      dpip vlan add link dpdk1 id 102
      dpip vlan add link bond1 id 103
    udp-uoa: |
      rs$ insmod uoa
      rs$ cat /proc/net/uoa_stats
- name: dpvs-fullnat
  title: DPVS fullnat mode management
  about: An article on two-arm Full-NAT, from a single NIC to bonds, IPv6, NAT64 and keepalived.
  labs:
    fnat-simple: |
      dpip addr add 10.0.96.204/32 dev dpdk2
      dpip route add 10.0.96.0/24 dev dpdk2
      dpip route add 192.168.229.0/24 dev dpdk0
      dpip route add default via 10.0.96.254 dev dpdk2
      ipvsadm -A -t 10.0.96.204:80 -s rr
      ipvsadm -a -t 10.0.96.204:80 -r 192.168.229.1 -b
      ipvsadm --add-laddr -z 192.168.229.204 -t 10.0.96.204:80 -F dpdk0
      $ curl 10.0.96.204
      Your IP and port is 172.16.0.1:62844
    fnat-bond: |
      # dpvs.conf
      <init> bonding bond1 {
          mode     4
          slave    dpdk0
          slave    dpdk1
          primary  dpdk0
      }
      <init> bonding bond2 {
          mode     4
          slave    dpdk2
          slave    dpdk3
          primary  dpdk2
      }
    fnat-bond-rr: |
      # dpvs.conf, as above, with
      mode     0
    fnat-ipv6: |
      dpip addr add 2001::201/128 dev bond2
      dpip route -6 add 2001::/64 dev bond2
      dpip route -6 add 2407::/64 dev bond1
      dpip route -6 add default via 2001::1 dev bond2
      ipvsadm -A -t [2001::201]:80 -s rr
      ipvsadm -a -t [2001::201]:80 -r [2407::1]:80 -b
      ipvsadm -a -t [2001::201]:80 -r [2407::2]:80 -b
      ipvsadm --add-laddr -z 2407::201 -t [2001::201]:80 -F bond1
      $ curl -6 "http://[2001::201]"
      Your IP and port is [2408::1]:38383
    fnat-nat64: |
      dpip addr add 2001::201/128 dev bond2
      dpip route -6 add 2001::/64 dev bond2
      dpip route add 192.168.229.0/23 dev bond1
      dpip route -6 add default via 2001::1 dev bond2
      ipvsadm -A -t [2001::201]:80 -s rr
      ipvsadm -a -t [2001::201]:80 -r 192.168.229.1:80 -b
      ipvsadm -a -t [2001::201]:80 -r 192.168.229.2:80 -b
      ipvsadm --add-laddr -z 192.168.229.201 -t [2001::201]:80 -F bond1
      $ curl -6 "http://[2001::201]"
      Your IP and port is 192.168.229.201:1035
    fnat-keepalived-two-arm: |
      dpip route add 10.0.96.0/24 dev bond2
      dpip route add 192.168.229.0/23 dev bond1
      dpip route add default via 10.0.96.254 dev bond2
      # keepalived.conf
      vrrp_instance VI_1 {
          state MASTER
          virtual_router_id 201
          priority 100
          advert_int 1
          virtual_ipaddress { 10.0.96.201 10.0.96.202 }
      }
    nat64-keepalived: |
      dpip route -6 add 2001::/64 dev bond2
      dpip route add 192.168.229.0/23 dev bond1
      dpip route -6 add default via 2001::1 dev bond2
- name: lvs-scheduling
  title: Implement LVS scheduling and high availability
  about: A course answer that builds LVS-DR by hand with two scripts, then with keepalived.
  labs:
    dr-host-route: |
      [c3]# sh rs.sh start     # arp_ignore 1, arp_announce 2, 10.0.0.100/32 on lo:1
      [c4]# sh rs.sh start
      [c2]# sh vs.sh start
      ifconfig lo:1 10.0.0.100 netmask 255.255.255.255 up
      ipvsadm -A -t 10.0.0.100:80 -s rr
      ipvsadm -a -t 10.0.0.100:80 -r 10.1.1.244 -g -w 1
      ipvsadm -a -t 10.0.0.100:80 -r 10.1.1.245 -g -w 1
      [c1]# route add -host 10.0.0.100 dev eth0
      [c1]# curl 10.0.0.100
      rs2
      [c1]# curl 10.0.0.100
      rs1
    dr-keepalived: |
      # keepalived.conf
      vrrp_instance VI_1 {
          state MASTER
          interface bond0
          virtual_router_id 5
          priority 100
          advert_int 1
          virtual_ipaddress { 10.0.0.100/24 dev bond0 label bond0:0 }
      }
      virtual_server 10.0.0.100 80 {
          delay_loop 1
          lb_algo rr
          lb_kind DR
          real_server 10.1.1.244 80 { weight 1 }
          real_server 10.1.1.245 80 { weight 1 }
      }
- name: lvs-keepalived
  title: LVS and Keepalived by example
  about: An article in Chinese on DR, NAT and tunnels with keepalived, and on ARP flux.
  labs:
    dr-keepalived-persistent: |
      rs$ ip address add 222.33.180.62/32 dev lo:0
      net.ipv4.conf.all.arp_ignore = 1
      net.ipv4.conf.all.arp_announce = 2
      # keepalived.conf
      virtual_server 222.33.180.62 80 { lb_algo wrr; lb_kind DR; persistence_timeout 10 }
    arp-problem: |
      192.168.18.129$ ping 192.168.18.10
      arp reply 192.168.18.10 is-at 00:0c:29:b3:a2:5e
      arp reply 192.168.18.10 is-at 00:0c:29:b3:a2:54
      arp reply 192.168.18.10 is-at 00:0c:29:b3:a2:68
      sysctl -w net.ipv4.conf.all.arp_ignore=1
      sysctl -w net.ipv4.conf.all.arp_announce=2
      arp reply 192.168.18.10 is-at 00:0c:29:b3:a2:54
    nat-keepalived: |
      rs$ route add default gw 172.16.0.252
      # keepalived.conf
      vrrp_instance VI_2 { interface eth1; virtual_router_id 172; virtual_ipaddress { 172.16.0.252 } }
      vrrp_instance VI_1 { interface eth0; virtual_router_id 17; virtual_ipaddress { 222.33.180.62 } }
      virtual_server 222.33.180.62 80 { delay_loop 6; lb_algo wrr; lb_kind NAT; persistence_timeout 10 }
    tun-keepalived: |
      rs$ modprobe ipip
      rs$ ifconfig tunl0 222.33.180.62 broadcast 222.33.180.62 netmask 255.255.255.255 up
      rs$ route add -host 222.33.180.62 dev tunl0
      # keepalived.conf
      virtual_server 222.33.180.62 80 { delay_loop 6; lb_algo wrr; lb_kind TUN; persistence_timeout 10 }
- name: lvs-practice
  title: LVS practice
  about: Notes on a database behind LVS by NAT and through a tunnel, and on a container behind it.
  labs:
    nat-mysql: |
      # keepalived.conf
      vrrp_sync_group VG1 { group { VI_1 VI_GATEWAY } }
      vrrp_instance VI_1 { interface eth0; virtual_router_id 51; virtual_ipaddress { 172.17.42.200 } }
      vrrp_instance VI_GATEWAY { interface eth1; virtual_router_id 52; virtual_ipaddress { 172.18.42.200 } }
      virtual_server 172.17.42.200 3306 { delay_loop 6; lb_algo rr; lb_kind NAT; persistence_timeout 50 }
      rs$ ip route add default via 172.18.42.200 dev eth1
      # ipvsadm -l
      TCP  172.17.42.200:mysql rr persistent 50
        -> 172.18.42.121:mysql          Masq    1      1          0
    tun-mysql: |
      rs$ modprobe ipip     # tunl0 has 172.17.42.200/32
      net.ipv4.conf.tunl0.arp_ignore = 1
      net.ipv4.conf.tunl0.arp_announce = 2
      net.ipv4.conf.tunl0.rp_filter = 0
      # ipvsadm -l
      TCP  172.17.42.200:mysql rr persistent 50
        -> 172.17.42.120:mysql          Tunnel  1      0          0
    tun-docker: |
      iptables -t nat -A PREROUTING -d 172.17.42.200/32 -p tcp --dport 36000 -j DNAT --to-destination 172.18.0.2:22
      # keepalived.conf
      virtual_server 172.17.42.200 36000 { delay_loop 6; lb_algo rr; lb_kind TUN; persistence_timeout 50 }
