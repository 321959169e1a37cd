/** The warnings for faults of directors and servers that the files do not promise to survive, each with its cured twin. */
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import {
  renderInstance,
  renderPair,
  renderScript,
  renderTrackingPair,
  renderVirtualServer,
  TRACK_SCRIPT,
} from '../support/keepalived-configs.ts';
import { type Files, HAPROXY_CFG } from '../support/own-files.ts';
import { expectOutput, type Variant } from '../support/variant.ts';
import { defineWarningPair, replaceInFiles } from '../support/warning-pairs.ts';

const VIP = '10.40.0.100';
const SERVICE = renderVirtualServer();
const HTTP_GET = 'HTTP_GET {\n      url {\n        path /\n      }';
const SORRY_SERVER = 'sorry_server 10.40.0.23 80';

/** The step in which all servers stop has a longer title. */
const SERVER_STOP = 'on rs1 is stopped$';

const HAPROXY_WITH_TWO_SERVERS = `${HAPROXY_CFG}  server b 10.40.0.22:80 check\n`.replaceAll(
  ' check',
  ' check inter 500',
);

const NGINX_CONF = `events {}
http {
  upstream app { server 10.40.0.21; server 10.40.0.22; }
  server { listen 80; location / { proxy_pass http://app; } }
}
`;

const LDIRECTORD_CF = `checkinterval=1
checktimeout=1
virtual=${VIP}:80
\treal=10.40.0.21:80 gate
\treal=10.40.0.22:80 gate
\tscheduler=rr
\tchecktype=connect
`;

/** The proxy's configuration exists only while it runs, so lvslab knows its servers from the lab file alone. */
const UNREAD_PROXY: Files = {
  'lab.yaml': `lab: unread-proxy
segments: { lan: 10.40.0.0/24 }
nodes:
  client: { kind: client, lan: 10.40.0.9 }
  lb1: &director
    kind: director
    lan: 10.40.0.11
    packages: [haproxy]
    files: { /opt/start.sh: ./start.sh }
    programs:
      proxy: { command: /opt/start.sh, ready: tcp:80 }
  lb2: { <<: *director, lan: 10.40.0.12 }
  rs1: { kind: host, lan: 10.40.0.21, serve: [80/tcp] }
  rs2: { kind: host, lan: 10.40.0.22, serve: [80/tcp] }
services:
  web: { vip: ${VIP}, port: 80, servers: [rs1, rs2] }
vrrp:
  pair: { on: lan, id: 40, priorities: { lb1: 150, lb2: 100 }, addresses: [web] }
`,
  'start.sh': `#!/bin/sh
cat > /run/proxy <<END
${HAPROXY_WITH_TWO_SERVERS.replaceAll(' check inter 500', '')}END
exec haproxy -db -f /run/proxy
`,
};

/** Succeeds while any server responds. */
const SERVER_TRACKER = `#!/bin/sh
status=1
for server in 10.40.0.21 10.40.0.22; do ping -c 1 -W 0.2 $server && status=0; done
exit $status
`;

function renderLvsPair(service = SERVICE): Files {
  return renderPair((priority) => renderInstance(priority) + service);
}

/** Returns an edit that makes the instance of each director track a command. */
function trackCommand(command: string): (files: Files) => Files {
  return replaceInFiles('vrrp_instance FRONT {', `${renderScript(command)}$&\n  ${TRACK_SCRIPT}`);
}

const DIRECTOR_VARIANTS = [
  defineWarningPair({
    warning: 'single-director',
    files: { 'a.conf': SERVICE },
    step: '(after|when) lb1 is killed',
    check: 'fault.impact',
    cure: { editFiles: () => renderLvsPair(), check: 'failover.outage' },
  }),
  defineWarningPair({
    warning: 'isolated-director',
    files: renderLvsPair(),
    step: 'cut off from its servers',
    check: 'fault.impact',
    cure: {
      editFiles: (files) => ({
        ...trackCommand('/opt/servers.sh')(files),
        'servers.sh': SERVER_TRACKER,
      }),
      verdict: 'measured',
    },
  }),
  defineWarningPair({
    warning: 'untracked-link',
    files: renderLvsPair(
      `static_routes {\n  10.42.0.0/24 dev eth1\n}\n${renderVirtualServer('', VIP, ['10.41.0.21', '10.41.0.22'])}`,
    ),
    step: 'the link of lb1 on back is cut',
    check: 'fault.impact',
    cure: {
      editFiles: replaceInFiles('interface eth0', '$&\n  track_interface {\n    eth1\n  }'),
      check: 'failover.outage',
    },
  }),
  defineWarningPair({
    warning: 'untracked-hang',
    files: { ...renderTrackingPair('/usr/bin/killall -0 haproxy'), 'haproxy.cfg': HAPROXY_CFG },
    step: 'haproxy on lb1 hangs',
    check: 'fault.impact',
    cure: {
      editFiles: replaceInFiles('killall -0 haproxy', 'curl -fsS -m 1 http://127.0.0.1/'),
      check: 'fault.outage',
    },
  }),
  defineWarningPair({
    warning: 'untracked-program',
    files: { ...renderPair((priority) => renderInstance(priority)), 'ldirectord.cf': LDIRECTORD_CF },
    step: 'ldirectord on lb1 is stopped',
    check: 'fault.impact',
    cure: { editFiles: trackCommand('/usr/bin/pgrep ldirectord'), verdict: 'measured' },
  }),
];

const HEALTH_CHECK_VARIANTS = [
  defineWarningPair({
    warning: 'no-health-check',
    files: { 'a.conf': SERVICE.replaceAll(/ +TCP_CHECK \{[^}]*\}\n/g, '') },
    step: SERVER_STOP,
    check: 'fault.impact',
    cure: { editFiles: () => ({ 'a.conf': SERVICE }), check: 'fault.outage' },
  }),
  defineWarningPair({
    warning: 'unknown-health-check',
    files: UNREAD_PROXY,
    step: SERVER_STOP,
    check: 'fault.impact',
    cure: { editFiles: replaceInFiles(/server . \S+/g, '$& check inter 500'), verdict: 'measured' },
  }),
  defineWarningPair({
    warning: 'passive-health-check',
    files: { 'nginx.conf': NGINX_CONF },
    step: 'rs1 is killed',
    check: 'fault.impact',
    cure: { editFiles: replaceInFiles('proxy_pass', 'proxy_connect_timeout 200ms; $&') },
  }),
  defineWarningPair({
    warning: 'indirect-health-check',
    files: { 'a.conf': SERVICE.replaceAll('TCP_CHECK {', `${HTTP_GET}\n      connect_port 8080`) },
    // If the health check shares the service's port, lvslab closes that by stopping the server.
    step: '(port 80 of rs1 is closed|responder on rs1 is stopped)$',
    check: 'fault.impact',
    cure: { editFiles: replaceInFiles('connect_port 8080', 'connect_port 80'), check: 'fault.outage' },
  }),
  defineWarningPair({
    warning: 'hung-server',
    title: 'in keepalived',
    files: { 'a.conf': SERVICE },
    step: 'rs1 hangs',
    check: 'fault.impact',
    cure: { editFiles: replaceInFiles('TCP_CHECK {', HTTP_GET), check: 'fault.outage' },
  }),
  defineWarningPair({
    warning: 'hung-server',
    title: 'in HAProxy',
    files: { 'haproxy.cfg': HAPROXY_WITH_TWO_SERVERS },
    step: 'rs1 hangs',
    check: 'fault.impact',
    cure: { editFiles: replaceInFiles('bind :80', '$&\n  option httpchk'), verdict: 'measured' },
  }),
  defineWarningPair({
    warning: 'hung-server',
    title: 'in ldirectord',
    files: { 'ldirectord.cf': LDIRECTORD_CF },
    step: 'rs1 hangs',
    check: 'fault.impact',
    cure: {
      editFiles: replaceInFiles('checktype=connect', 'checktype=negotiate\n\tnegotiatetimeout=1'),
      check: 'fault.outage',
    },
  }),
  defineWarningPair({
    warning: 'hung-server',
    title: 'in nginx',
    files: { 'nginx.conf': NGINX_CONF },
    step: 'rs1 hangs',
    check: 'fault.impact',
    cure: { editFiles: replaceInFiles('proxy_pass', 'proxy_read_timeout 500ms; $&'), verdict: 'measured' },
  }),
];

const SPARE_SERVER_VARIANTS = [
  defineWarningPair({
    warning: 'last-server',
    files: { 'a.conf': renderVirtualServer('', VIP, ['10.40.0.21']) },
    step: SERVER_STOP,
    check: 'fault.impact',
    cure: { editFiles: () => ({ 'a.conf': SERVICE }), check: 'fault.outage' },
  }),
  defineWarningPair({
    warning: 'zero-weight-spare',
    files: { 'a.conf': SERVICE.replace('10.40.0.22 80 {', '$&\n    weight 0') },
    step: SERVER_STOP,
    check: 'fault.impact',
    cure: {
      editFiles: () => ({ 'a.conf': renderVirtualServer('sorry_server 10.40.0.22 80', VIP, ['10.40.0.21']) }),
      check: 'fault.outage',
    },
  }),
  defineWarningPair({
    warning: 'no-fallback-server',
    files: { 'a.conf': SERVICE },
    step: 'rs1 is stopped and responder on rs2 is stopped',
    check: 'fault.impact',
    cure: { editFiles: replaceInFiles('lb_kind DR', `$&\n  ${SORRY_SERVER}`), verdict: 'measured' },
  }),
];

/** The examples of docs/guides/harden.md. Their whole test would make too large a recording. */
const HARDENED_EXAMPLES = [
  ['hardened-lvs', 'sysctl.conf'],
  ['hardened-haproxy', 'haproxy.cfg'],
].map(
  ([name = '', file = '']): Variant => ({
    title: `the example ${name} passes a strict test`,
    live: true,
    write(folder) {
      cpSync(join('docs/examples', name), folder, { recursive: true });
      return ['lb1.conf', 'lb2.conf', file, '--strict'];
    },
    verify: expectOutput(0, /passed failover\.outage/),
  }),
);

export const WARNING_VARIANTS: readonly Variant[] = [
  ...DIRECTOR_VARIANTS,
  ...HEALTH_CHECK_VARIANTS,
  ...SPARE_SERVER_VARIANTS,
  ...HARDENED_EXAMPLES,
].flat();
