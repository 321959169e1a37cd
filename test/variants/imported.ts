/** Imports configurations and tests them without edits. */

import { expect } from 'vitest';
import {
  renderDatabaseDirector,
  renderDmzRouterPair,
  renderInstance,
  renderManyServices,
  renderManyVips,
  renderPair,
  renderRouterPair,
  renderScript,
  renderTrackingPair,
  renderVirtualServer,
  TRACK_SCRIPT,
} from '../support/keepalived-configs.ts';
import { type Files, HAPROXY_CFG, importOwnFiles, writeOwnFiles } from '../support/own-files.ts';
import { expectOutput, type Variant } from '../support/variant.ts';

type Case = readonly [name: string, files: Files, stdout: RegExp];

const UNICAST = 'unicast_peer {\n    10.40.0.12/24\n  }\n  notify_master /opt/notify.sh\n  notify_stop /usr/bin/true';
const renderMail = (server: string) =>
  `global_defs {\n  smtp_server ${server}\n  smtp_alert\n  notification_email {\n    ops@example.org\n  }\n  notification_email_from lb@example.org\n  smtp_helo_name lb\n  script_user ops\n}\n`;
const SMTP_SERVICE = renderVirtualServer().replaceAll(' 80 ', ' 25 ').replaceAll('TCP_CHECK', 'SMTP_CHECK');
/** HTTP_GET needs two intervals to restore a real server. */
const SLOWLY_RECOVERING_SERVICE = renderVirtualServer('delay_loop 2')
  .replaceAll(' 80 ', ' 81 ')
  .replaceAll('TCP_CHECK {', 'HTTP_GET {\n      retry 0\n      url {\n        path /\n      }');

/** Each port has its own page at one path. Port 443 serves TLS and plain HTTP, and no service has the mail port. */
const MIXED_CHECKS = [
  ['10.40.0.100', 80, 'HTTP_GET {\nurl {\npath /status\nstatus_code 301\n}\n}'],
  ['10.40.0.100', 443, 'SSL_GET {\nurl {\npath /status\nstatus_code 200\n}\n}'],
  ['10.40.0.101', 443, 'SMTP_CHECK {\nconnect_port 587\n}'],
]
  .map(
    ([vip, port, check]) =>
      `virtual_server ${vip} ${port} {\ndelay_loop 1\nlb_kind DR\nprotocol TCP\nreal_server 10.40.0.21 ${port} {\n${check}\n}\n}\n`,
  )
  .join('');

/** Each backend has another kind of health check, and there are enough servers to share a node. */
const MANY_BACKENDS = `defaults\n  timeout connect 1s\n  timeout client 1m\n  timeout server 1m\n${[
  'option smtpchk',
  'option mysql-check user haproxy',
  'option pgsql-check user haproxy',
  'option ldap-check',
  'option tcp-check\n  tcp-check send info\\r\\n\n  tcp-check expect string role:master',
  'option httpchk /up\n  http-check expect status 401\n  default-server ssl verify required verifyhost a.test ca-file /etc/ca.pem send-proxy-v2',
  'mode http\n  option httpchk\n  default-server proto h2 check-proto h2',
]
  .map((check, i) => {
    const servers = [21, 41, 61].map((first) => `  server s${first} 10.40.0.${first + i}:80 check inter 500ms\n`);
    return `listen l${i}\n  bind :${8000 + i}\n  ${check}\n${servers.join('')}`;
  })
  .join('')}`;

/** Just enough services for the contracts to be sampled. */
const MANY_VIPS = renderManyVips(12);
const MANY_SERVICES = renderManyServices(21);
const MANY_LISTENERS = Array.from({ length: 20 }, (_, i) => i).reduce(
  (text, i) =>
    `${text}listen l${i}\n  bind :${8000 + i}\n  server a 10.40.0.${21 + i}:80 check\n  server b 10.40.0.${22 + i}:80 check\n`,
  HAPROXY_CFG,
);

/** With this prefix length, the master sends its health checks from the VIP. */
const renderIpv6Pair = (mode: string) =>
  renderPair(
    (p) =>
      renderInstance(p, '', 'FRONT', 'fd00:40::100/64') +
      renderVirtualServer(`lb_kind ${mode}`, 'fd00:40::100', ['fd00:40::21', 'fd00:40::22']),
  );

const renderAnycast = (policy = 'no bgp ebgp-requires-policy') =>
  `router bgp 64512\n ${policy}\n neighbor 10.41.0.1 remote-as 64513\n network 192.0.2.53/32\n`;
const MAIN_HAPROXY_CFG = `global\n  maxconn 100\n${HAPROXY_CFG}`;

/** It works in the lab, which has made the director the servers' gateway, so it is inconclusive. */
const ONE_PACKET_NAT: Case = [
  'ops-nat',
  { 'a.conf': renderVirtualServer('protocol UDP\n  lb_kind NAT\n  ops').replaceAll(' 80 ', ' 514 ') },
  /passed health\.removed/,
];

const WORKING: readonly Case[] = [
  [
    'bird',
    {
      'bird.conf':
        'protocol device {}\nprotocol direct { ipv4; }\nprotocol bgp {\n local as 64512;\n neighbor 10.41.0.1 as 64513;\n ipv4 { import none; export where net = 192.0.2.53/32; };\n}\n',
    },
    /passed bgp\.nexthops 192\.0\.2\.53/,
  ],
  [
    'bird1',
    {
      'bird.conf':
        'protocol device {}\nprotocol direct {}\nprotocol bgp {\n local as 64512;\n neighbor 10.41.0.1 as 64513;\n export where net = 192.0.2.53/32;\n}\n',
    },
    /passed bgp\.nexthops 192\.0\.2\.53[\s\S]*the directors run BIRD 1/,
  ],
  [
    'computed-rules',
    {
      'rules.conf':
        '#!/bin/bash\nIPVSADM=$(which ipvsadm)\nadd() {\n  $IPVSADM -at 10.40.0.100:80 \\\n    -r 10.40.0.$1\n}\ncase $1 in\nstart)\n  $IPVSADM -At 10.40.0.100:80 -s rr\n  for ((i = 21; i < 24; i++)); do add $i; done ;;\nstop) $IPVSADM -C ;;\nesac\n',
    },
    /rs3 ×/,
  ],
  [
    'quorum-script',
    {
      ...renderTrackingPair('/opt/check.sh'),
      'check.sh':
        '#!/bin/sh\nn=0\nfor i in 1 2 3; do ping -c 1 -W 0.2 10.40.0.$i && n=$((n + 1)); done\n[ $n -ge 2 ]\n',
    },
    /fails without 10\.40\.0\.1, 10\.40\.0\.2 and 10\.40\.0\.3/,
  ],
  [
    'anycast',
    { 'a.conf': renderAnycast(), 'b.conf': renderAnycast() },
    /passed bgp\.spread[\s\S]*passed failover\.nexthops/,
  ],
  ['namespace', renderPair((p) => `net_namespace front\n${renderInstance(p)}`), /the network namespace front, by/],
  ['namespace-lvs', { 'a.conf': `net_namespace front\n${renderVirtualServer()}` }, /passed health\.result/],
  ['port', renderTrackingPair('/usr/bin/nc -z localhost 5432', 'weight -60'), /program on port 5432, by a web server/],
  ['nopreempt', renderTrackingPair('/opt/gone.sh', '', 'nopreempt'), /fails on demand/],
  [
    'script',
    {
      ...renderTrackingPair('/etc/keepalived/check.sh'),
      'check.sh': '#!/bin/sh\n[ "$(systemctl is-active haproxy)" = active ] || systemctl stop keepalived\n',
    },
    /haproxy, by an idle process/,
  ],
  [
    'sigkill',
    {
      ...renderTrackingPair('/etc/keepalived/check.sh', 'weight -60'),
      'check.sh': '#!/bin/sh\npidof haproxy || kill -9 "$(cat /run/keepalived.pid)"\n',
    },
    /passed script\.works[\s\S]*haproxy on lb1 is restarted/,
  ],
  [
    'state-file',
    {
      ...renderTrackingPair('/etc/keepalived/check.sh'),
      'check.sh': '#!/bin/sh\nstate=$(cat /tmp/state)\n[ "$state" = FAULT ] && exit 1\npidof haproxy\n',
    },
    /passed script\.works/,
  ],
  [
    'arguments',
    {
      ...renderTrackingPair('/etc/keepalived/check.sh'),
      'check.sh': "#!/bin/sh\npgrep -f 'unbound -d' || exit 1\n[ -f /var/www/html/up.html ] || exit 1\n",
    },
    /unbound on lb1 is killed[\s\S]*lb1 loses \/var\/www\/html\/up\.html/,
  ],
  [
    'path',
    {
      ...renderTrackingPair('/etc/keepalived/check.sh'),
      'check.sh': "#!/bin/sh\nps -ef | grep nginx | grep -q '/usr/sbi[n]/'\n",
    },
    /nginx on lb1 is killed and cannot restart/,
  ],
  ['ping', renderTrackingPair('/usr/bin/ping -c1 192.0.2.1'), /the host 192\.0\.2\.1, by a node/],
  [
    'mail',
    { 'a.conf': renderMail('192.0.2.25') + renderInstance(100) + SMTP_SERVICE },
    /passed health\.[\s\S]*Subject: \[lb2\] VRRP Instance FRONT - Entering MASTER state/,
  ],
  ['mixed-checks', { 'a.conf': MIXED_CHECKS }, /passed health\.result[\s\S]*rs1 is killed/],
  [
    'many-services',
    MANY_SERVICES,
    /passed service\.servers alike services[\s\S]*the nodes of 20 servers that no step names[\s\S]*20 of 21 services/,
  ],
  [
    'database',
    {
      'a.conf': renderDatabaseDirector(100, '10.40.0.11', 'nopreempt'),
      'down.sh': '#!/bin/sh\nsystemctl stop keepalived\n',
    },
    /nginx on lb1 is killed[\s\S]*passed expect\.master/,
  ],
  [
    'sudo',
    {
      ...renderTrackingPair('/etc/keepalived/check.sh'),
      'check.sh': '#!/bin/sh\nsudo -n -u root pidof haproxy || sudo systemctl stop keepalived\n',
    },
    /sudo, by a script/,
  ],
  [
    'misc-check',
    {
      'a.conf': renderVirtualServer().replaceAll(
        /(\S+) 80 \{\s+TCP_CHECK \{[^}]+/g,
        '$1 80 {\n MISC_CHECK {\n misc_path "/opt/gone.sh $1"\n',
      ),
    },
    /passed health\.removed[\s\S]*passed health\.restored/,
  ],
  [
    'status-port',
    {
      'a.conf': renderVirtualServer('sorry_server 10.40.0.9 80').replaceAll(
        'TCP_CHECK {',
        'HTTP_GET {\nconnect_port 81\nurl {\npath /\n}',
      ),
    },
    /passed health\.removed[\s\S]*tcp80 responds, served only by sorry1/,
  ],
  [
    'no-vip',
    renderPair((p) => renderInstance(p, 'notify /opt/move.sh', 'FRONT', '')),
    /exit code 0: .*\/opt\/move\.sh INSTANCE FRONT MASTER/,
  ],
  [
    'fwmark',
    { 'a.conf': renderVirtualServer().replace('10.40.0.100 80', 'fwmark 3').replace('protocol TCP', '') },
    /a firewall rule marks/,
  ],
  [
    'local-node',
    { 'a.conf': renderVirtualServer('lb_kind NAT', '10.40.0.11', ['10.40.0.11']).replace('80', '8080') },
    /passed health\.removed/,
  ],
  [
    'shared-servers',
    { 'a.conf': renderVirtualServer('retry 2\n  delay_before_retry 2') + SLOWLY_RECOVERING_SERVICE },
    /passed health\.restored[\s\S]*passed fault\.table/,
  ],
  ['quorum', { 'a.conf': renderVirtualServer('quorum 2') }, /rs1 is stopped and responder on rs2 is stopped/],
  ['routers', renderDmzRouterPair(['FRONT', 'INSIDE', 'DMZ']), /the directors are routers/],
  [
    'single',
    {
      'a.conf':
        renderMail('mail.example.org') +
        renderInstance(100, UNICAST) +
        renderVirtualServer('sorry_server 10.40.0.9 80'),
    },
    /Assumed in[\s\S]*lb2 is a backup[\s\S]*Replaced by stand-ins[\s\S]*the mail server mail\.example\.org[\s\S]*Not tested in/,
  ],
  ['twos', { 'a.conf': renderVirtualServer('lb_algo twos') }, /passed scheduler\.twos/],
];

const BROKEN: readonly Case[] = [
  [
    'ipv6-nat',
    renderIpv6Pair('NAT'),
    /passed health\.check.*\n.*\n.*lb1 \(fd00:40::100\)[\s\S]*is still lb2, although lb1 is master[\s\S]*garp_master_refresh/,
  ],
  [
    'long-preempt-delay',
    { 'a.conf': renderInstance(100, 'preempt_delay 1800') },
    /Line 8\)[\s\S]*keepalived ignores "preempt_delay 1800"[\s\S]*preempts\s+without\s+a\s+delay/,
  ],
  [
    'host-name-as-vip',
    { 'a.conf': renderInstance(100, '', 'FRONT', 'vip.example.org') },
    /invalid IP vip\.example\.org/,
  ],
  [
    'anycast-policy',
    { 'a.conf': renderAnycast(), 'b.conf': renderAnycast('') },
    /FAILED bgp\.nexthops[\s\S]*On lb2, FRR has the route to 192.0.2.53, but does not announce it/,
  ],
  [
    'anycast-no-neighbour',
    { 'a.conf': renderAnycast(), 'b.conf': renderAnycast().replace(/ neighbor.*\n/, '') },
    /FAILED bgp\./,
  ],
  [
    'anycast-hold-time',
    { 'a.conf': `${renderAnycast()} timers bgp 1 3\n`, 'b.conf': renderAnycast() },
    /FAILED failover\.nexthops[\s\S]*lb2 lacks the BGP timers/,
  ],
  [
    'ecmp-second-proxy',
    { 'a.cfg': MAIN_HAPROXY_CFG, 'b.cfg': MAIN_HAPROXY_CFG.replace('  server', '  http-request deny\n  server') },
    /FAILED service\.responds/,
  ],
  [
    'many-services-backup',
    { ...MANY_SERVICES, 'b.conf': MANY_SERVICES['b.conf']?.replace('10.41.0.31 80', '10.41.0.35 80') ?? '' },
    /FAILED (files\.match|table\.servers) .*8009/,
  ],
  [
    'many-vips-firewall',
    { ...MANY_VIPS, 'rules.conf': '*filter\n-A INPUT -d 10.40.0.104/31 -p tcp -j DROP\nCOMMIT\n' },
    /FAILED service\.responds tcp80-6[\s\S]*rules\.conf:2/,
  ],
  [
    'many-vips-missing-server',
    { ...MANY_VIPS, 'b.conf': MANY_VIPS['b.conf']?.replace(/ {2}real_server 10\.40\.0\.29 .*?\n {2}\}\n/s, '') ?? '' },
    /has no real_server 10\.40\.0\.29:80[\s\S]*a\.conf:\d+ +real_server 10\.40\.0\.29 80 \{ +\(is missing on lb2\)/,
  ],
  [
    'many-listeners-backup',
    {
      ...renderTrackingPair('/usr/bin/pidof haproxy'),
      'a.cfg': MANY_LISTENERS,
      'b.cfg': MANY_LISTENERS.replace('b 10.40.0.31', 'b 10.40.0.35'),
    },
    /FAILED \S+ port8009[\s\S]*rs\d+, which is not one of its servers/,
  ],
  ['ids', { 'a.conf': renderInstance(150), 'b.conf': renderInstance(100, 'virtual_router_id 41') }, /FAILED vrrp\.id/],
  [
    'weight',
    renderTrackingPair('/usr/bin/pidof haproxy', 'weight -5'),
    /FAILED expect\.master[\s\S]*lowers the priority to 145, which is not below the 100 of lb2/,
  ],
  [
    'untracked',
    { ...renderTrackingPair('/usr/bin/pidof haproxy'), 'a.conf': renderInstance(150) },
    /FAILED expect\.master/,
  ],
  [
    'notify',
    { ...renderPair((p) => renderInstance(p, 'notify_master /opt/promote.sh')), 'promote.sh': 'touch /tmp/promoted\n' },
    /FAILED script\.works script \/opt\/promote\.sh[\s\S]*it has no #! line/,
  ],
  [
    'database-stays',
    {
      ...renderPair((p) => renderDatabaseDirector(p, `10.40.0.${p + 1}`)),
      'down.sh': '#!/bin/sh\npkill keepalive_d\n',
    },
    /nginx on lb1 is killed[\s\S]*FAILED expect\.master/,
  ],
  ['pipe', renderTrackingPair('/usr/bin/netstat -ltn | grep :5432'), /FAILED (script\.works|expect\.master)/],
  [
    'shell-syntax',
    renderTrackingPair('/usr/bin/[ -e /etc/keepalived/down ] && exit 1 || exit 0'),
    /FAILED script\.works[\s\S]*it succeeds in a shell/,
  ],
  [
    'late-script',
    renderPair((p) => renderInstance(p, TRACK_SCRIPT) + renderScript('/usr/bin/pidof nginx')),
    /FAILED configuration\.clean[\s\S]*track script alive not found/,
  ],
  [
    'hmac',
    renderPair((p) => renderInstance(p, 'auth_hmac {\n  }')),
    /auth_hmac exists in keepalived 2\.4\.0 and newer/,
  ],
  [
    'unmanaged',
    renderPair((p) => renderInstance(p) + renderVirtualServer('', '10.40.0.101')),
    /FAILED arp\.\w+ 10\.40\.0\.101/,
  ],
  [
    'nat-sorry',
    { 'a.conf': renderVirtualServer('lb_kind NAT\n  sorry_server 127.0.0.1 80') },
    /FAILED expect\.responds/,
  ],
  [
    'tunl0',
    renderPair((p) => renderInstance(p, '', 'FRONT', '10.40.0.100 dev tunl0') + renderVirtualServer('lb_kind TUN')),
    /FAILED failover\.garp/,
  ],
  [
    'stranded',
    renderRouterPair(
      renderVirtualServer('', '10.40.0.100', ['10.41.0.21']) + renderVirtualServer('', '10.41.0.1', ['10.41.0.22']),
    ),
    /FAILED expect\.responds tcp80\s/,
  ],
  ['ipv6-dr', renderIpv6Pair('DR'), /FAILED health\.|lb1 changed the weight of rs1 in tcp80 from 1 to none/],
  ['unsynced', renderDmzRouterPair(['FRONT', 'INSIDE']), /link of lb1 on front is cut[\s\S]*FAILED run client/],
  [
    'unsynced-nat',
    renderRouterPair(renderVirtualServer('lb_kind NAT', '10.40.0.100', ['10.41.0.21'])),
    /On lb1, INSIDE has not failed over with FRONT/,
  ],
  [
    'overwritten-mark',
    {
      'a.conf': renderVirtualServer().replace('10.40.0.100 80', 'fwmark 3'),
      'rules.conf':
        '*mangle\n-A PREROUTING -d 10.40.0.100 -p tcp --dport 80 -j MARK --set-mark 3\n-A PREROUTING -p tcp -j MARK --set-mark 32\nCOMMIT\n',
    },
    /FAILED service\.responds/,
  ],
  [
    'announcing-server',
    { 'a.conf': renderInstance(100) + renderVirtualServer(), 'sysctl.conf': 'net.ipv4.conf.all.arp_ignore = 1\n' },
    /On rs1 and rs2, net\.ipv4\.conf\.all\.arp_announce is 0/,
  ],
  [
    'strict',
    renderPair((p) => `global_defs {\n  vrrp_strict\n}\n${renderInstance(p)}`),
    /FAILED service\.\w+ vip1[\s\S]*because of vrrp_strict/,
  ],
];

/** Importing the first needs an engine, and the recordings of the others would take megabytes. */
const LIVE = ['computed-rules', 'many-backends', 'many-services', 'mixed-checks'];

/** By exit code. */
const OUTCOMES: Readonly<Record<number, string>> = { 0: 'passes', 1: 'fails', 3: 'is inconclusive' };

function toVariant([name, files, expected]: Case, expectedCode: number): Variant {
  return {
    title: `${name} ${OUTCOMES[expectedCode]}`,
    live: LIVE.includes(name),
    write: async (folder) => [await importOwnFiles(folder, writeOwnFiles(folder, files)), '--bail'],
    verify: ({ code, stdout }) =>
      expect([code, stdout], stdout).toEqual([expectedCode, expect.stringMatching(expected)]),
  };
}

/** Files that keepalived or the firewall reads otherwise than it seems, each with the step that shows it. */
const MISLEADING: readonly (readonly [...Case, step: string])[] = [
  [
    'semicolon-after-vip',
    { 'a.conf': renderInstance(100, '', 'FRONT', '10.40.0.100/24;') + renderVirtualServer() },
    /Line 6\)[\s\S]*remove\s+the\s+semicolon/,
    'forwards traffic',
  ],
  [
    'computed-mark',
    {
      'a.conf': renderInstance(100) + renderVirtualServer().replace('10.40.0.100 80', 'fwmark 80'),
      'rules.conf':
        'table ip marks {\n chain in {\n  type filter hook prerouting priority mangle;\n  tcp dport 80 meta mark set tcp dport\n }\n}\n',
    },
    /PASSED/,
    'forwards traffic',
  ],
  [
    'automatic-mark',
    {
      'a.conf': `global_defs {\n  nftables_ipvs\n}\nvirtual_server_group sites {\n  10.40.0.100 80\n}\n${renderVirtualServer().replace('10.40.0.100 80', 'group sites')}`,
    },
    /PASSED/,
    'reload',
  ],
  [
    'servers-on-one-host',
    {
      'a.conf': renderVirtualServer('lb_kind NAT', '10.40.0.100', ['10.41.0.21', '10.41.0.21'])
        .replace('10.41.0.21 80 ', '10.41.0.21 8001 ')
        .replace('10.41.0.21 80 ', '10.41.0.21 8002 ')
        .replaceAll('TCP_CHECK {', 'HTTP_GET {\n      url {\n        path /\n      }'),
    },
    /PASSED/,
    'port-8001',
  ],
];

function toStepVariant([name, files, expected, step]: (typeof MISLEADING)[number], expectedCode = 0): Variant {
  const variant = toVariant([name, files, expected], expectedCode);
  return { ...variant, write: async (folder) => [...(await variant.write(folder)), '--grep', step] };
}

/** A single routing file that needs a route from its machine. It gets a second director. */
const LEARNED_ROUTE: (typeof MISLEADING)[number] = [
  'bird-link-local',
  {
    'bird.conf': `router id 10.41.0.11;
protocol device {}
protocol direct { disabled; ipv4; }
protocol kernel { learn; scan time 2; ipv4 { import all; }; }
protocol bgp {
  local fe80::53 as 64512;
  neighbor fe80::1%eth0 as 64513;
  hold time 3;
  ipv4 { extended next hop; import none; export where net = 192.0.2.53/32; };
}
`,
  },
  /passed failover\.nexthops[\s\S]*the lab's route to 192\.0\.2\.53/,
  'when lb1 is killed',
];

const BABEL_FILE: (typeof MISLEADING)[number] = [
  'babel',
  {
    'bird.conf': `router id 10.41.0.11;
protocol device {}
protocol direct { ipv4; }
protocol babel {
  ipv4 { export where net = 192.0.2.53/32; };
  interface "wg*" { hello interval 500 ms; };
}
`,
  },
  /passed failover\.nexthops[\s\S]*Babel uses only one next hop/,
  'when lb1 is killed',
];

/** Files that need Quagga's defaults, with which they cannot pass. */
const QUAGGA_FILES: (typeof MISLEADING)[number] = [
  'quagga',
  {
    'bgpd.conf': `bgp multiple-instance\n${renderAnycast('timers bgp 1 3')}ip as-path access-list own permit ^$\nend\n`,
    'zebra.conf': 'log trap debugging\ninterface eth1\n ip address 10.41.0.2/30\n',
  },
  /passed failover\.nexthops[\s\S]*Quagga/,
  'when lb1 is killed',
];

/** FRR runs without a statement that it refuses, and so serves the VIP. */
const SKIPPED_FRR_STATEMENT: (typeof MISLEADING)[number] = [
  'frr-skips-statement',
  { 'frr.conf': renderAnycast('no bgp ebgp-requires-policy\n neighbor 10.41.0.9 timers 1 3') },
  /passed service\.responds[\s\S]*FRR\s+skips\s+line\s+\d+:\s+neighbor\s+10\.41\.0\.9/,
  'responds correctly',
];

/** The firewall blocks one of two services. The failover is measured with the other. */
const ONE_FAILING_SERVICE: Variant = {
  title: 'one failing service does not stop the faults',
  write: (folder) => [
    ...writeOwnFiles(folder, {
      'a.conf': renderInstance(150) + renderVirtualServer() + renderVirtualServer().replaceAll(' 80 ', ' 81 '),
      'iptables.conf': '*filter\n-A INPUT -p tcp --dport 81 -j REJECT\nCOMMIT\n',
    }),
    '--grep',
    'when lb1 is killed',
  ],
  verify: ({ code, output }) => {
    expect(output).toMatch(/failed service\.responds tcp81[\s\S]*blocked fault\.ready tcp81/);
    expect(output).toMatch(/passed failover\.outage tcp80/);
    expect(code).toBe(1);
  },
};

/** The lab's authority takes the place of the one that a backend names, so it cannot pass. */
const POOLED_BACKENDS: Case = [
  'many-backends',
  { 'haproxy.cfg': MANY_BACKENDS },
  /responder on rs1 is stopped[\s\S]*the nodes of \d+ servers that no step names/,
];

const ALIKE_PAIR = renderManyServices(9);
/** No text of the files has the port. */
const COMPUTED_RULE = 'iptables -A INPUT -p tcp --dport $((8000 + 3)) -m length --length 1000: -j DROP';
const withNotifyScript = (text = '') => text.replace('priority', 'notify_master /etc/keepalived/limit.sh\n  priority');

const COMPUTED_RULE_VARIANTS: readonly Variant[] = [
  {
    title: 'a rule that a script computes for one alike service is tested in a second attempt',
    live: true,
    write: (folder) => [
      ...writeOwnFiles(folder, {
        'a.conf': withNotifyScript(ALIKE_PAIR['a.conf']),
        'b.conf': withNotifyScript(ALIKE_PAIR['b.conf']),
        'limit.sh': `#!/bin/sh\n${COMPUTED_RULE}\n`,
      }),
      '--bail',
    ],
    verify: expectOutput(1, /get\s+their\s+own\s+tests/, /FAILED service\.integrity tcp8003/),
  },
  {
    title: 'a route for one alike service of a running lab is inconclusive',
    fails: ['service.alike'],
    write: async (folder) => [
      await importOwnFiles(folder, writeOwnFiles(folder, ALIKE_PAIR)),
      '--grep',
      'other services',
    ],
    changes: [['lb1', 'ip', 'route', 'add', '10.41.0.24', 'dev', 'eth1', 'mtu', '1400']],
    verify: ({ code, output }) => {
      expect(output).toMatch(/inconclusive service\.alike .*tcp8002, tcp8003, but "10\.41\.0\.24 .*mtu 1400" on lb1/);
      expect(code).toBe(3);
    },
  },
];

/** By its diagnosis, the requests of the first contract have been freed. */
const SECOND_CONTRACT_FAILS: Variant = {
  title: 'a failure in a later contract gets its diagnosis',
  live: true,
  write: (folder) => {
    const other = (priority: number) => renderVirtualServer().replaceAll(' 80 ', priority > 100 ? ' 81 ' : ' 82 ');
    const files = renderPair((priority) => renderInstance(priority) + renderVirtualServer() + other(priority));
    return [...writeOwnFiles(folder, files), '--grep', 'correctly'];
  },
  verify: ({ code, output }) => {
    expect(output).toMatch(/failed table\.services/);
    expect(code).toBe(1);
  },
};

export const IMPORTED_VARIANTS = [
  ...COMPUTED_RULE_VARIANTS,
  SECOND_CONTRACT_FAILS,
  toVariant(POOLED_BACKENDS, 3),
  toVariant(ONE_PACKET_NAT, 3),
  ONE_FAILING_SERVICE,
  toStepVariant(LEARNED_ROUTE),
  toStepVariant(BABEL_FILE),
  toStepVariant(QUAGGA_FILES, 3),
  toStepVariant(SKIPPED_FRR_STATEMENT, 1),
  ...MISLEADING.map((c) => toStepVariant(c)),
  ...WORKING.map((c) => toVariant(c, 0)),
  ...BROKEN.map((c) => toVariant(c, 1)),
];
