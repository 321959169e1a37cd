// Clusters with a folder for each host, as the text of each file by its path.
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

/** A text of the form `-> PATH` is a symbolic link, and one that starts with `#!` is executable. */
export type Files = Readonly<Record<string, string | undefined>>;

export function writeFiles(folder: string, files: Files): string {
  for (const [name, text] of Object.entries(files)) {
    if (text === undefined) continue;
    const path = join(folder, name);
    mkdirSync(dirname(path), { recursive: true });
    if (text.startsWith('-> ')) symlinkSync(text.slice(3), path);
    else writeFileSync(path, text, { mode: text.startsWith('#!') ? 0o755 : 0o644 });
  }
  return folder;
}

const ARP_SYSCTLS = 'net.ipv4.conf.all.arp_ignore = 1\nnet.ipv4.conf.all.arp_announce = 2\n';

export function formatInterface(name: string, address: string, ...options: string[]): string {
  return `auto ${name}\niface ${name} inet static\n  ${[`address ${address}`, ...options].join('\n  ')}\n`;
}

function formatInstance(priority: number, extra = ''): string {
  return `vrrp_instance VI {
  interface ens3
  virtual_router_id 7
  priority ${priority}
  virtual_ipaddress {
    10.7.0.100/24
  }
${extra}}
`;
}

function formatService(...servers: string[]): string {
  const blocks = servers.map(
    (address) => `  real_server ${address} 80 {\n    TCP_CHECK {\n      connect_timeout 1\n    }\n  }\n`,
  );
  return `virtual_server 10.7.0.100 80 {\n  delay_loop 1\n  lb_algo rr\n  lb_kind DR\n  protocol TCP\n${blocks.join('')}}\n`;
}

/** Each host has its addresses in another format. */
export const DR_HOSTS: Files = {
  'lb1/etc/keepalived/keepalived.conf': `${formatInstance(100)}include conf.d/*.conf\n`,
  'lb1/etc/keepalived/conf.d/web.conf': formatService('10.7.0.21', '10.7.0.22'),
  'lb1/etc/netplan/10-lan.yaml':
    'network:\n  ethernets:\n    ens3: { addresses: [10.7.0.11/24], routes: [{ to: default, via: 10.7.0.1 }] }\n',
  'lb2/etc/keepalived/keepalived.conf': formatInstance(90) + formatService('10.7.0.21', '10.7.0.22'),
  'lb2/etc/systemd/network/lan.network': '[Match]\nName=ens3\n[Network]\nAddress=10.7.0.12/24\nGateway=10.7.0.1\n',
  'web1/etc/network/interfaces': `source interfaces.d/*\n${formatInterface('ens4', '10.7.0.21/24', 'gateway 10.7.0.1')}`,
  'web1/etc/network/interfaces.d/vip': formatInterface('lo:0', '10.7.0.100', 'netmask 255.255.255.255'),
  'web1/etc/sysctl.d/lvs.conf': `vm.swappiness = 1\n${ARP_SYSCTLS}`,
  'web2/etc/sysconfig/network-scripts/ifcfg-eth0': 'IPADDR="10.7.0.22"\nPREFIX=24\nGATEWAY=10.7.0.1\n',
  'web2/etc/sysctl.conf': ARP_SYSCTLS,
  'web2/etc/systemd/system/vip.service': '[Service]\nType=oneshot\nExecStart=/usr/local/sbin/vip 10.7.0.100\n',
  'web2/etc/systemd/system/multi-user.target.wants/vip.service': '-> /etc/systemd/system/vip.service',
  'web2/usr/local/sbin/vip': '#!/bin/sh\nip address add "$1" dev lo\n',
};

export const NAT_HOSTS: Files = {
  'lb/etc/network/interfaces':
    formatInterface('eth0', '10.7.0.11/24', 'gateway 10.7.0.1') + formatInterface('eth1', '10.7.1.1/24'),
  'lb/etc/hosts': '127.0.1.1 lb\n10.7.1.22 web2\n',
  'lb/etc/sysctl.d/forward.conf': 'net.ipv4.ip_forward = 1\n',
  'lb/etc/nftables.conf':
    'table inet filter {\n  chain input {\n    type filter hook input priority 0;\n    tcp dport 23 drop\n  }\n}\n',
  'lb/etc/rc.local': `#!/bin/sh -e
modprobe ip_vs
ip address add 10.7.0.100/32 dev eth0
ipvsadm -A -t 10.7.0.100:80 -s rr
ipvsadm -a -t 10.7.0.100:80 -r 10.7.1.21 -m
ipvsadm -a -t 10.7.0.100:80 -r 10.7.1.22 -m
`,
  'web1/etc/NetworkManager/system-connections/lan.nmconnection':
    '[connection]\ninterface-name=eth0\n[ipv4]\naddress1=10.7.1.21/24,10.7.1.1\n',
  'web2/etc/rc.local': '#!/bin/sh -e\nGW=10.7.1.1\nip route add default via $GW\n',
};

function forEachDirector(getFiles: (number: number) => Files): Files {
  const entries = [1, 2].flatMap((n) => Object.entries(getFiles(n)).map(([path, text]) => [`lb${n}/${path}`, text]));
  return Object.fromEntries(entries);
}

/** Both machines are directors and servers. A backup must not balance the packets that the master sends it. */
export const TWO_ROLE_HOSTS = forEachDirector((n) => ({
  'etc/keepalived/keepalived.conf': `global_defs {\n  lvs_sync_daemon ens3 VI\n}\n${formatInstance(110 - 10 * n)}${formatService('10.7.0.11', '10.7.0.12')}`,
  'etc/network/interfaces': formatInterface('ens3', `10.7.0.1${n}/24`) + formatInterface('lo:0', '10.7.0.100/32'),
  'etc/sysctl.conf': `${ARP_SYSCTLS}net.ipv4.vs.backup_only = 1\n`,
}));

export const PROXY_HOSTS: Files = {
  ...forEachDirector((n) => ({
    'etc/keepalived/keepalived.conf': `vrrp_script alive {\n  script /usr/local/bin/alive.sh\n}\n${formatInstance(110 - 10 * n, '  track_script {\n    alive\n  }\n')}`,
    'usr/local/bin/alive.sh': '#!/bin/sh\npidof haproxy\n',
    'etc/hosts': '10.7.0.11 lb1\n10.7.0.12 lb2\n10.7.0.21 web1\n10.7.0.22 web2\n',
    'etc/sysctl.conf': 'net.ipv4.ip_nonlocal_bind = 1\n',
    'etc/haproxy/haproxy.cfg': `defaults
  mode http
  timeout connect 1s
  timeout client 30s
  timeout server 30s
listen web
  bind 10.7.0.100:80
  server web1 web1:80 check
  server web2 web2:80 check
`,
  })),
  'web1/etc/nginx/sites-available/shop': 'server {\n  listen 80;\n  root /var/www/shop;\n}\n',
  'web1/etc/nginx/sites-enabled/shop': '-> ../sites-available/shop',
  'web1/var/www/shop/index.html': 'shop\n',
};

/** A pair without a service. Its firewall admits VRRP, and what `rules` accept. */
export function buildFirewallHosts(...rules: readonly string[]): Files {
  const accepted = ['iif lo', 'ct state established,related', 'ip protocol vrrp', ...rules];
  const lines = ['type filter hook input priority 0; policy drop;', ...accepted.map((rule) => `${rule} accept`)];
  return forEachDirector((n) => ({
    'etc/keepalived/keepalived.conf': formatInstance(110 - 10 * n),
    'etc/network/interfaces': formatInterface('ens3', `10.7.0.1${n}/24`),
    'etc/nftables.conf': `table inet host {\n  chain input {\n    ${lines.join('\n    ')}\n  }\n}\n`,
  }));
}

/** A proxy with one interface that has these options, and a server in another network. */
export function buildRemoteServerHosts(...options: readonly string[]): Files {
  return {
    'lb/etc/network/interfaces': formatInterface('ens3', '10.7.0.11/24', ...options),
    'lb/etc/haproxy/haproxy.cfg': `defaults
  mode http
  timeout connect 1s
  timeout client 30s
  timeout server 30s
listen web
  bind 10.7.0.11:80
  server far 10.8.0.21:80 check
`,
  };
}
