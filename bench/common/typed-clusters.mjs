// Clusters that are typed into blank nodes. Each has the nodes of a lab file on the segment `lan`, and the commands for each node in order.

const VIP = '192.168.100.100';
const blank = (kind, host, keys = {}) => ({ kind, lan: `192.168.100.${host}`, manual: true, ...keys });
const client = { kind: 'client', lan: '192.168.100.48' };

const formatServer = (host) => `real_server 192.168.100.${host} 80 {\nTCP_CHECK {\nconnect_timeout 3\n}\n}`;
const KEEPALIVED_CONF = `vrrp_instance web {
  interface eth0
  virtual_router_id 42
  @lb1 priority 200
  @lb2 priority 100
  virtual_ipaddress {
    ${VIP}/24
  }
}
virtual_server ${VIP} 80 {
  delay_loop 2
  lvs_sched rr
  lvs_method DR
  protocol TCP
  ${formatServer(2)}
  ${formatServer(3)}
}`;
const START_SERVER = `sysctl -q net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.all.arp_announce=2
  ip address add ${VIP}/32 dev lo; hostname > /var/www/html/index.html; systemctl start nginx`;
const START_KEEPALIVED = `echo '${KEEPALIVED_CONF}' > /etc/keepalived/keepalived.conf; systemctl start keepalived`;

const formatMember = (id) => `node {\nname: lb${id}\nnodeid: ${id}\nring0_addr: 192.168.100.1${id}\n}`;
const COROSYNC_CONF = `totem {
  version: 2
  cluster_name: web
  crypto_cipher: none
  crypto_hash: none
}
nodelist {
  ${formatMember(1)}
  ${formatMember(2)}
}
quorum {
  provider: corosync_votequorum
  two_node: 1
}`;
const START_PACEMAKER = `echo '${COROSYNC_CONF}' > /etc/corosync/corosync.conf; systemctl enable --now nginx corosync pacemaker`;
const ADD_RESOURCE = `timeout 120 sh -c 'until crmadmin --dc_lookup --quiet | grep -q lb; do sleep 1; done'
  crm_attribute --name stonith-enabled --update false
  cibadmin --create --scope resources --xml-text '<primitive id="vip" class="ocf" provider="heartbeat" type="IPaddr2">
    <instance_attributes id="options"><nvpair id="address" name="ip" value="${VIP}"/></instance_attributes></primitive>'
  timeout 120 sh -c 'until ip address | grep -q ${VIP}; do sleep 1; done'`;
const packages = ['pacemaker', 'pacemaker-cli-utils', 'pcs'];

export const TYPED_SEGMENTS = { lan: '192.168.100.0/24' };

export const TYPED_CLUSTERS = {
  keepalived: {
    nodes: {
      client,
      lb1: blank('director', 1),
      lb2: blank('director', 12),
      rs1: blank('realserver', 2),
      rs2: blank('realserver', 3),
    },
    commands: [
      ['rs1', START_SERVER],
      ['rs2', START_SERVER],
      ['lb1', START_KEEPALIVED],
      ['lb2', `${START_KEEPALIVED}; sleep 4`],
    ],
  },
  pacemaker: {
    nodes: { client, lb1: blank('director', 11, { packages }), lb2: blank('director', 12, { packages }) },
    commands: [
      ['lb1', START_PACEMAKER],
      ['lb2', START_PACEMAKER],
      ['lb1', ADD_RESOURCE],
    ],
  },
};
