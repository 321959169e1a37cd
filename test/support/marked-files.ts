// Clusters with a marker in every kind of file that a lab can read. A report shows configuration files with their credentials
// masked, so there the marker is a credential. In any other file, it is in an ordinary line.

import { DR_HOSTS, type Files, PROXY_HOSTS } from './host-folders.ts';

/** Each marker goes on with the kind of its file. They are too short to be masked as tokens. */
export const MARKER = /Zq7x\w*/g;

export interface MarkedCluster {
  readonly files: Files;
  /** The arguments of `lab test`. */
  readonly args: readonly string[];
}

const script = (kind: string) => `#!/bin/sh\n: Zq7x${kind}\n`;
const pem = (label: string, kind: string) => `-----BEGIN ${label}-----\nZq7x${kind}\n-----END ${label}-----\n`;

const INSTANCE = `vrrp_instance VI {
  interface eth0
  virtual_router_id 7
  priority 100
  include auth.conf
  virtual_ipaddress {
    10.4.0.100/24
  }
  track_script {
    alive
  }
  notify_master "/etc/keepalived/notify.sh Zq7xNotifyArg"
}
vrrp_script alive {
  script "/etc/keepalived/alive.sh Zq7xTrackArg"
}
`;

const SERVICE = `virtual_server 10.4.0.100 80 {
  delay_loop 1
  lb_algo rr
  lb_kind DR
  protocol TCP
  quorum_up "/etc/keepalived/notify.sh Zq7xQuorumArg"
  real_server 10.4.0.21 80 {
    MISC_CHECK {
      misc_path "/etc/keepalived/check.sh Zq7xCheckArg"
    }
  }
}
`;

const KEEPALIVED_FILES: Files = {
  'keepalived.conf': `# password: Zq7xComment\n${INSTANCE}${SERVICE}`,
  'auth.conf': 'authentication {\n  auth_type PASS\n  auth_pass Zq7xIncl\n}\n',
  'alive.sh': script('Tracker'),
  'notify.sh': script('Notify'),
  'check.sh': script('Check'),
};

const LDIRECTORD_CF = `checktimeout=1
checkinterval=2
virtual=10.4.0.100:80
\treal=10.4.0.21:80 gate
\tservice=http
\trequest="index.html"
\tlogin="monitor"
\tpasswd="Zq7xLdirectord"
\tscheduler=rr
\tprotocol=tcp
\tchecktype=negotiate
`;

const HAPROXY_CFG = `defaults
  mode http
  timeout connect 1s
  timeout client 1m
  timeout server 1m
userlist admins
  user admin insecure-password Zq7xHaproxy
listen web
  bind 10.4.0.100:80
  stats auth admin:Zq7xStats
  http-request deny if { hdr(x-tenant) -f /etc/haproxy/tenants.lst }
  server a 10.4.0.21:80 check
`;

const NGINX_CONF = `events {}
http {
  server {
    listen 10.4.0.100:80;
    location /admin {
      auth_basic admin;
      auth_basic_user_file /etc/nginx/htpasswd;
      proxy_set_header X-Origin Zq7xNginx;
      proxy_pass http://10.4.0.21;
    }
    location / { proxy_pass http://10.4.0.21; }
  }
}
`;

const RULES_SCRIPT = `#!/bin/sh
DB_PASSWORD=Zq7xRules
ipvsadm -A -t 10.4.0.100:80 -s rr
ipvsadm -a -t 10.4.0.100:80 -r 10.4.0.21 -g
`;

const FIREWALL =
  '# secret: Zq7xFirewall\ntable inet filter {\n  chain input {\n    type filter hook input priority 0;\n    tcp dport 23 drop\n  }\n}\n';

const FRR_CONF = `router bgp 65001
 neighbor 10.4.0.1 remote-as 65000
 neighbor 10.4.0.1 password Zq7xFrr
 neighbor 10.4.0.1 description reset with Zq7xFrr
 address-family ipv4 unicast
  network 10.9.0.100/32
`;

const BIRD_CONF = `router id 10.4.0.11;
protocol device {}
protocol static { ipv4; route 10.9.0.100/32 blackhole; }
protocol bgp up {
  local as 65001;
  neighbor 10.4.0.1 as 65000;
  password "Zq7xBird";
  ipv4 { import none; export all; };
}
`;

const ROUTED_SERVICE = SERVICE.replace('10.4.0.100', '10.9.0.100').replace(/.*quorum_up.*\n/, '');

const LAB_FILE = `lab: marked
segments: { lan: 10.4.0.0/24 }
nodes:
  client: { kind: client, lan: 10.4.0.2 }
  lb:
    kind: director
    lan: 10.4.0.11
    setup: ./setup.sh
    environment: { REGION: Zq7xEnvironment }
    files: { /etc/ssl/site.key: ./site.key, /etc/ssl/site.crt: ./site.crt }
  rs: { kind: realserver, lan: 10.4.0.21, pages: { /private: { file: ./page.html } } }
services:
  web: { vip: 10.4.0.100, port: 80, mode: dr, reals: { rs: 1 } }
`;

const LAB_FILES: Files = {
  'lab.yaml': LAB_FILE,
  'setup.sh': script('Setup'),
  'site.key': pem('PRIVATE KEY', 'Key'),
  'site.crt': pem('CERTIFICATE', 'Certificate'),
  'page.html': 'Zq7xPage\n',
};

const BLANK_LAB_FILE = `lab: marked
segments: { lan: 10.4.0.0/24 }
nodes:
  client: { kind: client, lan: 10.4.0.2 }
  lb: { kind: director, lan: 10.4.0.11, manual: true, restore: ./restore.sh }
`;

const UNIT_FILES: Files = {
  'lb1/etc/systemd/system/agent.service':
    '[Service]\nType=oneshot\nEnvironment=REGION=Zq7xUnit\nEnvironmentFile=/etc/default/agent\nExecStart=/usr/local/bin/agent\n',
  'lb1/etc/systemd/system/multi-user.target.wants/agent.service': '-> /etc/systemd/system/agent.service',
  'lb1/etc/default/agent': 'ZONE=Zq7xDefaults\n',
  'lb1/usr/local/bin/agent': script('Agent'),
  'lb1/etc/rc.local': script('RcLocal'),
  'lb1/etc/shadow': 'root:Zq7xShadow:1::::::\n',
  'lb1/etc/ssl/private/site.key': pem('PRIVATE KEY', 'HostKey'),
};

export const MARKED_CLUSTERS = {
  keepalived: { files: { ...KEEPALIVED_FILES, 'nftables.conf': FIREWALL }, args: ['keepalived.conf', 'nftables.conf'] },
  ldirectord: { files: { 'ldirectord.cf': LDIRECTORD_CF }, args: ['ldirectord.cf'] },
  haproxy: { files: { 'haproxy.cfg': HAPROXY_CFG, 'tenants.lst': 'Zq7xList\n' }, args: ['haproxy.cfg'] },
  nginx: { files: { 'nginx.conf': NGINX_CONF, htpasswd: 'admin:{PLAIN}Zq7xUsers\n' }, args: ['nginx.conf'] },
  ipvsadm: { files: { 'rules.sh': RULES_SCRIPT }, args: ['rules.sh'] },
  frr: {
    files: { 'keepalived.conf': ROUTED_SERVICE, 'check.sh': script('Check'), 'frr.conf': FRR_CONF },
    args: ['keepalived.conf', 'frr.conf'],
  },
  bird: {
    files: { 'keepalived.conf': ROUTED_SERVICE, 'check.sh': script('Check'), 'bird.conf': BIRD_CONF },
    args: ['keepalived.conf', 'bird.conf'],
  },
  'lab file': { files: LAB_FILES, args: ['.'] },
  dpvs: {
    files: {
      ...LAB_FILES,
      'lab.yaml': LAB_FILE.replace('setup: ./setup.sh', 'driver: dpvs\n    dpvs_conf: ./dpvs.conf'),
      'dpvs.conf': '! password: Zq7xDpvs\nglobal_defs {\n  log_level WARNING\n}\n',
    },
    args: ['.'],
  },
  'saved node': { files: { 'lab.yaml': BLANK_LAB_FILE, 'restore.sh': script('Restore') }, args: ['.'] },
  hosts: { files: { ...DR_HOSTS, ...UNIT_FILES }, args: ['.'] },
  'proxy hosts': {
    files: { ...PROXY_HOSTS, ...UNIT_FILES, 'web1/var/www/shop/private.html': 'Zq7xWebRoot\n' },
    args: ['.'],
  },
} satisfies Record<string, MarkedCluster>;
